"""A service on top of Redis. Its arguments are habits and bugs of real applications."""

import contextlib
import itertools
import os
import select
import socket
import sys
import threading
import time
import traceback
from http.server import BaseHTTPRequestHandler, HTTPServer

BUGS = sys.argv[1:]
TIMEOUT_SECONDS = 1

database = socket.gethostbyname("db") if "caches-address" in BUGS else "db"
first_connection = socket.create_connection((database, 6379), TIMEOUT_SECONDS)
calls = itertools.count()
leaked: list[socket.socket] = []
outages: list[float] = []


def ask(connection: socket.socket, command: str) -> str:
    connection.sendall(f"{command}\r\n".encode())
    lines = connection.recv(65536).decode().split()
    if not lines or lines[0].startswith("-"):
        raise ConnectionError("the database has not answered")
    return lines[-1]


def primary_of_sentinel() -> str:
    with socket.create_connection(("sentinel", 26379), TIMEOUT_SECONDS) as connection:
        connection.sendall(b"SENTINEL get-master-addr-by-name shop\r\n")
        return connection.recv(65536).decode().split()[2]


def call_once(command: str) -> str:
    is_first_of_pool = next(calls) % 2 == 0
    if "never-reconnects" in BUGS or ("keeps-half-of-pool" in BUGS and is_first_of_pool):
        return ask(first_connection, command)

    host = primary_of_sentinel() if "follows-sentinel" in BUGS else database
    with socket.create_connection((host, 6379), TIMEOUT_SECONDS) as connection:
        return ask(connection, command)


def call(command: str) -> str:
    try:
        return call_once(command)
    except OSError:
        if "retries" not in BUGS:
            raise
        return call_once(command)


def call_or(command: str, default: str) -> str:
    try:
        return call(command)
    except OSError:
        return default


def count_visit() -> str:
    """With a slow circuit breaker, one error stops the calls for 25 s."""
    if outages and time.monotonic() < outages[-1] + 25 and "breaks-circuit" in BUGS:
        raise ConnectionError("the circuit is open")
    if outages and outages[-1] > outages[0] + 120 and "loses-patience" in BUGS:
        raise ConnectionError("the retries are used up")
    try:
        return call_or("INCR visits", "none") if "guesses" in BUGS else call("INCR visits")
    except OSError:
        outages.append(time.monotonic())
        raise


def leak_after_outage() -> None:
    first_connection.settimeout(None)
    first_connection.recv(1)
    time.sleep(2)
    for _ in range(30):
        leaked.append(socket.create_connection((database, 6379)))


class PoolIsClosed(Exception):
    pass


def give_up_with_database() -> None:
    """The main thread ends with an error that names no network."""
    first_connection.settimeout(None)
    first_connection.recv(1)
    if "divides" in BUGS:
        print(1 // len(outages))
    raise PoolIsClosed("all members are away")


def poll_until_error() -> None:
    """The main thread ends when a connection does."""
    try:
        while True:
            ask(first_connection, "PING")
            time.sleep(0.5)
    except OSError:
        if "divides" in BUGS:
            print(1 // len(leaked))
        raise


def exit_beside_idle_connection() -> None:
    """It only listens on its connection, as an event loop does, and ends for a reason of its own."""
    select.select([first_connection], [], [], 12)
    if not os.path.exists("/tmp/once"):
        os.mkdir("/tmp/once")
        os._exit(1)


def exit_with_database() -> None:
    first_connection.settimeout(None)
    try:
        ask(first_connection, "BLPOP jobs 0")
    except OSError:
        traceback.print_exc()
        os._exit(1)


class Shop(BaseHTTPRequestHandler):
    def log_message(self, format: str, *args: object) -> None:
        pass

    def answer(self, status: int, text: str = "") -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    def do_GET(self) -> None:
        if self.path == "/":
            self.answer(200, '<a href="/visits">visits</a>')
        elif self.path == "/visits":
            self.answer(200, count_visit())
        elif self.path == "/salaries":
            command = "SISMEMBER admins guest"
            is_admin = call_or(command, ":1") if "fails-open" in BUGS else call(command)
            self.answer(200 if is_admin == ":1" else 403)
        else:
            value = call(f"GET {self.path}")
            self.answer(404 if value == "$-1" else 200, value)

    def do_PUT(self) -> None:
        value = self.rfile.read(int(self.headers["Content-Length"])).decode()
        if "drops-writes" in BUGS:
            with contextlib.suppress(OSError):
                ask(first_connection, f"APPEND {self.path} {value}")
        else:
            call(f"APPEND {self.path} {value}")
        self.answer(200)

    def do_POST(self) -> None:
        is_new = call(f"SETNX {self.path} 1") == ":1"
        self.answer(201 if is_new else 409)

    def do_DELETE(self) -> None:
        call(f"DEL {self.path}")
        self.answer(200)


if "migrates" in BUGS:
    time.sleep(70)
if "leaks" in BUGS:
    threading.Thread(target=leak_after_outage, daemon=True).start()
if "expires" in BUGS:
    threading.Thread(target=exit_beside_idle_connection, daemon=True).start()
if "exits" in BUGS:
    threading.Thread(target=exit_with_database, daemon=True).start()
server = HTTPServer(("0.0.0.0", 80), Shop)
if "gives-up" in BUGS:
    threading.Thread(target=server.serve_forever, daemon=True).start()
    give_up_with_database()
if "exits-on-error" in BUGS:
    threading.Thread(target=server.serve_forever, daemon=True).start()
    poll_until_error()
server.serve_forever()
