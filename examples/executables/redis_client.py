"""Redis, with the master that a Sentinel names. The client keeps that master until it gets an error."""

import os
import random
import socket
from typing import Any, BinaryIO

import workload

TIMEOUT = 1


def parse(reply: BinaryIO) -> Any:
    line = reply.readline().decode().rstrip()
    match line[:1]:
        case "*":
            return [parse(reply) for _ in range(int(line[1:]))]
        case "$":
            return reply.read(int(line[1:]) + 2).decode().rstrip()
        case "+" | ":":
            return line[1:]
    raise RuntimeError(line)


def ask(host: str, port: int, command: str) -> Any:
    with socket.create_connection((host, port), TIMEOUT) as connection:
        connection.sendall(f"{command}\r\n".encode())
        return parse(connection.makefile("rb"))


class Redis(workload.Store):
    master: str | None = None

    def ask(self, command: str) -> Any:
        sentinel = random.choice(os.environ["SENTINELS"].split())
        self.master = self.master or ask(sentinel, 26379, "SENTINEL get-master-addr-by-name main")[0]
        return ask(self.master, 6379, command)

    def reset(self) -> None:
        self.master = None

    def add(self, value: int) -> None:
        self.ask(f"SADD set {value}")

    def values(self) -> list[int]:
        return [int(value) for value in self.ask("SMEMBERS set")]


workload.main(Redis())
