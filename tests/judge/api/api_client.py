"""Runs one test of cases.txt, and marks the request at which it fails. api.test.js does the same in Node.js.

A line of cases.txt has a test's name, a method, a path, the expected status, and perhaps the expected text.
`{id}` is new in each run of a test. The method POLL repeats a GET until the status is the expected one.
This file starts with each pass, so it imports only what is built into Python.
"""

import _socket
import os
import time

HOST, PORT = os.environ["API"].split(":")
RETRIES = int(os.environ["API_RETRIES"])
TIMEOUT_SECONDS = 5
POLLS = 8


def read_cases() -> dict[str, list[list[str]]]:
    cases: dict[str, list[list[str]]] = {}
    with open("/api/cases.txt") as file:
        for line in file:
            name, *step = line.split()
            cases.setdefault(name, []).append(step)
    return cases


class Session:
    def __init__(self) -> None:
        self.request_id = ""
        self.met_error = False

    def witness(self, what: str) -> None:
        with open(f"/tmp/witness-{what}-{self.request_id}", "w") as file:
            file.write("1")

    def send_once(self, method: str, path: str) -> tuple[int, str]:
        self.request_id = os.urandom(6).hex()
        headers = f"host: {HOST}\r\nconnection: close\r\nx-request-id: {self.request_id}\r\ncontent-length: 0"
        received = b""
        link = _socket.socket()
        try:
            link.settimeout(TIMEOUT_SECONDS)
            link.connect((HOST.encode(), int(PORT)))
            link.sendall(f"{method} {path} HTTP/1.1\r\n{headers}\r\n\r\n".encode())
            while more := link.recv(4096):
                received += more
        finally:
            link.close()

        if not received:
            raise ConnectionError("the server has closed the connection without an answer")
        return int(received.split()[1]), received.partition(b"\r\n\r\n")[2].decode()

    def send(self, method: str, path: str) -> tuple[int, str]:
        for _ in range(0 if method == "POST" else RETRIES):
            try:
                status, text = self.send_once(method, path)
                if status < 500:
                    return status, text
            except OSError as error:
                print(f"# retrying {method}: {error}")
            self.met_error = True
            time.sleep(0.3)
        return self.send_once(method, path)

    def check(self, method: str, path: str, expected_status: int, expected_text: str | None) -> None:
        status, text = self.send("GET" if method == "POLL" else method, path)
        for _ in range(POLLS if method == "POLL" else 0):
            if text != "pending":
                break
            time.sleep(0.5)
            status, text = self.send("GET", path)

        if expected_status in (401, 403, 404) and status < 300 and not self.met_error:
            self.witness("admitted")
        assert status == expected_status, f"{method} {path}: expected {expected_status}, got {status} {text}"
        assert expected_text in (None, text), f"{method} {path}: expected {expected_text}, got {text}"


def run_case(steps: list[list[str]]) -> None:
    session = Session()
    unique = os.urandom(4).hex()
    try:
        for step in steps:
            method, path, status, *text = (word.replace("{id}", unique) for word in step)
            session.check(method, path, int(status), text[0] if text else None)
    except (AssertionError, OSError):
        session.witness("failed")
        raise
