"""The process of the service: its start, its HTTP server, its limits, and what it does with an error."""

import os
import signal
import socket
import sys
import threading
import time

import shop_settings as settings
from shop_routes import Answer, Shop
from shop_settings import BUG, witness

PID_FILE = "/state/shop.pid"
RATE_WINDOW_SECONDS = 10
WATCHDOG_SECONDS = 22


def die(error: BaseException) -> None:
    """Ends the process from any thread, as an uncaught error of the main thread does."""
    sys.excepthook(type(error), error, error.__traceback__)
    os._exit(1)


def make_programming_error(error: object) -> None:
    """The type checker finds two of these bugs, as it should."""
    witness()
    latencies: list[float] = []
    if BUG == "type-error-in-handler":
        print("the store has failed: " + error)  # type: ignore[operator]
    elif BUG == "division-by-zero-in-handler":
        print("mean latency since the error:", sum(latencies) / len(latencies))
    elif BUG == "assertion-in-handler":
        assert latencies, "a call has ended without a measurement"
    else:
        logger.warning(error)  # type: ignore[name-defined]  # noqa: F821


class Service:
    def __init__(self) -> None:
        self.in_flight = 0
        self.leaked = 0
        self.window_began = 0.0
        self.window_requests = 0
        self.failed_at: float | None = None

        while True:
            try:
                self.shop = Shop()
                return
            except OSError as error:
                self.handle_error(error)
                time.sleep(1)

    def handle_error(self, error: OSError) -> None:
        self.failed_at = time.monotonic()
        try:
            if BUG.endswith("-in-handler"):
                make_programming_error(error)
            if settings.ON_ERROR == "wrap":
                raise RuntimeError(settings.ERROR_TEXT.replace("%s", "giving up")) from error
        except Exception as fatal:
            die(fatal)

        if settings.ON_ERROR == "raise":
            die(error)
        if settings.ERROR_TEXT:
            print(settings.ERROR_TEXT.replace("%s", str(error)), file=sys.stderr, flush=True)
        if settings.ON_ERROR == "trace":
            sys.excepthook(type(error), error, error.__traceback__)
        if BUG == "exit-code-0-prevents-restart":
            witness()
            os._exit(0)
        if settings.ON_ERROR == "exit":
            os._exit(settings.EXIT_CODE)

    def is_over_rate_limit(self) -> bool:
        if time.monotonic() > self.window_began + RATE_WINDOW_SECONDS:
            self.window_began = time.monotonic()
            self.window_requests = 0
        self.window_requests += 1
        return self.window_requests > settings.RATE_LIMIT

    def route(self, method: str, path: str) -> Answer:
        if path == "/":
            return 200, "shop"
        if self.is_over_rate_limit():
            return 429, "slow down"
        if self.in_flight + self.leaked >= settings.MAX_IN_FLIGHT:
            if self.leaked >= settings.MAX_IN_FLIGHT:
                witness()
            return 429, "too many requests at once"

        _, resource, name = path.split("/")
        self.in_flight += 1
        try:
            answer: Answer = getattr(self.shop, f"{method.lower()}_{resource}")(name)
            return answer
        except OSError as error:
            if BUG == "in-flight-count-leaks":
                self.leaked += 1
            self.handle_error(error)
            return settings.ERROR_STATUS, "try again later"
        finally:
            self.in_flight -= 1

    def answer(self, link: socket.socket) -> None:
        with link:
            try:
                link.settimeout(5)
                head = link.recv(4096).decode()
                if not head:
                    return
                method, path = head.split()[:2]
                settings.request.id = head.partition("x-request-id: ")[2].partition("\r")[0] or "none"
                status, text = self.route(method, path)
                headers = f"connection: close\r\ncontent-length: {len(text)}"
                link.sendall(f"HTTP/1.1 {status} Shop\r\n{headers}\r\n\r\n{text}".encode())
            except OSError:
                # The client has gone, and nobody is left to tell.
                return

    def serve(self) -> None:
        listener = socket.create_server(("", 8000))
        while True:
            link, _ = listener.accept()
            threading.Thread(target=self.answer, args=(link,), daemon=True).start()

    def tick(self) -> None:
        if BUG == "watchdog-is-not-reset" and self.failed_at and time.monotonic() > self.failed_at + WATCHDOG_SECONDS:
            witness()
            print(settings.ERROR_TEXT.replace("%s", "connection timed out"), file=sys.stderr, flush=True)
            os._exit(settings.EXIT_CODE)

        try:
            self.shop.work()
        except OSError as error:
            self.handle_error(error)


def shut_down(number: int, frame: object) -> None:
    if BUG == "name-error-at-shutdown":
        make_programming_error("shutting down")
    os.remove(PID_FILE)
    os._exit(0)


def main() -> None:
    if BUG == "stale-pid-file" and os.path.exists(PID_FILE):
        witness()
        sys.exit("another instance is running")
    with open(PID_FILE, "w") as file:
        file.write(str(os.getpid()))
    signal.signal(signal.SIGTERM, shut_down)

    service = Service()
    threading.Thread(target=service.serve, daemon=True).start()
    while settings.HAS_WORKER:
        time.sleep(1)
        service.tick()
    signal.pause()


if __name__ == "__main__":
    main()
