"""A service for notes. Its argument says where it keeps them, and what it uses the Redis on `db` for."""

import socket
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

HABIT = sys.argv[1]
notes: dict[str, str] = {}


def ask(command: str) -> str:
    with socket.create_connection(("db", 6379), 2) as connection:
        connection.sendall(f"{command}\r\n".encode())
        return connection.recv(65536).decode().split()[-1]


class Notes(BaseHTTPRequestHandler):
    def log_message(self, format: str, *args: object) -> None:
        pass

    def answer(self, status: int, text: str = "") -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    def do_PUT(self) -> None:
        note = self.rfile.read(int(self.headers["Content-Length"])).decode()
        notes[self.path] = note

        if HABIT == "stores":
            ask(f"SET {self.path} {note}")
        elif HABIT == "counts":
            ask("INCR requests")
        self.answer(200)

    def do_GET(self) -> None:
        note = ask(f"GET {self.path}") if HABIT == "stores" else notes.get(self.path, "$-1")
        if note == "$-1":
            self.answer(404)
        else:
            self.answer(200, note)


ThreadingHTTPServer(("", 80), Notes).serve_forever()
