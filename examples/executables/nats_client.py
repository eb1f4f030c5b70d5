"""A JetStream stream as a set, over the text protocol of NATS."""

import base64
import json
import os
import random
import socket
import sys
from typing import Any

import workload

TIMEOUT = 1
STREAM = {"name": "numbers", "subjects": ["numbers"], "storage": "file", "num_replicas": 3}
NO_SUCH_MESSAGE = 10037


class Connection:
    def __init__(self) -> None:
        member = random.choice(os.environ["MEMBERS"].split())
        self.socket = socket.create_connection((member, 4222), TIMEOUT)
        self.lines = self.socket.makefile()

        # An inbox of its own keeps late answers away from the next connection.
        self.inbox = f"inbox.{random.getrandbits(64)}"
        self.send('CONNECT {"verbose": false}', f"SUB {self.inbox} 1")

    def send(self, *lines: str) -> None:
        self.socket.sendall("".join(f"{line}\r\n" for line in lines).encode())

    def request(self, subject: str, body: str) -> Any:
        self.send(f"PUB {subject} {self.inbox} {len(body)}", body)

        for line in self.lines:
            if line.startswith("PING"):
                self.send("PONG")
            elif line.startswith("MSG"):
                return json.loads(self.lines.readline())
        raise EOFError


class JetStream(workload.Store):
    connection: Connection | None = None

    def request(self, subject: str, body: object) -> Any:
        self.connection = self.connection or Connection()
        answer = self.connection.request(subject, json.dumps(body))

        if "error" in answer and answer["error"].get("err_code") != NO_SUCH_MESSAGE:
            raise RuntimeError(answer["error"])
        return answer

    def reset(self) -> None:
        self.connection = None

    def add(self, value: int) -> None:
        if sys.argv[1] == "wait":
            self.request("$JS.API.STREAM.CREATE.numbers", STREAM)
        self.request("numbers", value)

    def values(self) -> list[int]:
        last = self.request("$JS.API.STREAM.INFO.numbers", {})["state"]["last_seq"]

        found = []
        for sequence in range(1, last + 1):
            answer = self.request("$JS.API.STREAM.MSG.GET.numbers", {"seq": sequence})
            if "message" in answer:
                found.append(int(base64.b64decode(answer["message"]["data"])))
        return found


workload.main(JetStream())
