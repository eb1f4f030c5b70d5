"""The service's client of Redis: a pool, retries and a circuit breaker, with the bugs that those can have."""

import socket
import threading
import time

import shop_settings as settings
from shop_settings import BUG, witness

HOST = "db"
DATABASE = "2"


class Connection:
    def __init__(self, address: str, selects: bool) -> None:
        self.link = socket.socket()
        self.link.settimeout(settings.STORE_TIMEOUT)
        self.link.connect((address, 6379))
        self.received = b""
        self.unanswered = 0
        self.broken = False
        self.selects = selects
        if selects:
            self.call("SELECT", DATABASE)

    def read_line(self) -> str:
        while b"\r\n" not in self.received:
            more = self.link.recv(4096)
            if not more:
                raise ConnectionResetError("the server has closed the connection")
            self.received += more
        line, _, self.received = self.received.partition(b"\r\n")
        return line.decode()

    def call(self, *words: str) -> str | None:
        if self.broken or self.unanswered or not self.selects:
            witness()

        self.unanswered += 1
        self.link.sendall((f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)).encode())
        line = self.read_line()
        self.unanswered -= 1

        if line.startswith("-"):
            raise OSError(line[1:])
        if line == "$-1":
            return None
        return self.read_line() if line.startswith("$") else line[1:]


class Pool:
    """With the size 0, each call has a connection of its own."""

    def __init__(self) -> None:
        self.address = socket.gethostbyname(HOST) if BUG == "address-resolved-once" else HOST
        self.idle = [Connection(self.address, selects=True) for _ in range(settings.POOL_SIZE)]
        self.slots = threading.Semaphore(settings.POOL_SIZE or 100)
        self.leaked_slots = 0

    def take(self) -> Connection:
        if self.idle:
            return self.idle.pop(0 if settings.POOL_ORDER == "fifo" else -1)
        if BUG == "address-resolved-once":
            witness()
        return Connection(self.address, selects=BUG != "reconnect-forgets-select")

    def give_back(self, connection: Connection) -> None:
        if settings.POOL_SIZE:
            self.idle.append(connection)
        else:
            connection.link.close()

    def discard(self, connection: Connection, error: OSError) -> None:
        if BUG == "late-reply-stays-in-pool" and isinstance(error, TimeoutError):
            self.give_back(connection)
            return
        if BUG == "dead-connection-stays-in-pool":
            connection.broken = True
            self.give_back(connection)
            return

        connection.link.close()
        while settings.POOL_DROPS == "all" and self.idle:
            self.idle.pop().link.close()

    def call(self, *words: str) -> str | None:
        if not self.slots.acquire(timeout=settings.STORE_TIMEOUT):
            if self.leaked_slots == settings.POOL_SIZE:
                witness()
            raise OSError("no free connection")

        connection = None
        try:
            connection = self.take()
            reply = connection.call(*words)
        except OSError as error:
            if connection:
                self.discard(connection, error)
            if BUG == "pool-slot-leaks":
                self.leaked_slots += 1
            else:
                self.slots.release()
            raise

        self.give_back(connection)
        self.slots.release()
        return reply


class Store:
    def __init__(self) -> None:
        self.pool = Pool()
        self.failed_at: float | None = None
        self.open_until = 0.0

    def refuse_while_open(self) -> None:
        now = time.monotonic()
        if self.failed_at is None or now >= self.open_until:
            return
        if now > self.failed_at + settings.COOL_DOWN:
            witness()
        if BUG == "refusals-keep-breaker-open":
            self.open_until = now + settings.COOL_DOWN
        raise OSError("the circuit is open")

    def call(self, *words: str) -> str | None:
        """All commands of the service are idempotent, so each can be sent again."""
        self.refuse_while_open()

        for attempt in range(settings.RETRIES):
            try:
                return self.pool.call(*words)
            except OSError:
                time.sleep(0.1 * 2**attempt)

        try:
            return self.pool.call(*words)
        except OSError:
            self.failed_at = time.monotonic()
            self.open_until = self.failed_at + settings.COOL_DOWN * (1000 if BUG == "cool-down-in-wrong-unit" else 1)
            raise
