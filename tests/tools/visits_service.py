"""Counts visits in Redis. With RECONNECTS=no, it keeps its first connection even after that has broken."""

import os
import socket
from http.server import BaseHTTPRequestHandler, HTTPServer

connection: socket.socket | None = None


def count_visit() -> int:
    global connection
    try:
        connection = connection or socket.create_connection(("db", 6379), timeout=2)
        connection.sendall(b"INCR visits\r\n")
        reply = connection.recv(100)
        if not reply.startswith(b":"):
            raise ConnectionError(f"Redis has answered {reply!r}")
        return int(reply[1:])
    except OSError:
        if os.environ["RECONNECTS"] == "yes":
            connection = None
        raise


class Visits(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        # The probe of the port must not reach Redis, so that only the tests can find the bug.
        try:
            visits = count_visit() if self.path == "/visits" else 0
        except OSError as error:
            self.send_error(500, explain=str(error))
            return

        body = f'{{"visits": {visits}}}'.encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


HTTPServer(("", 8000), Visits).serve_forever()
