"""What the service does with its store: the endpoints and the background worker, with their bugs."""

import os
import threading
import time

import shop_settings as settings
from shop_settings import BUG, witness
from shop_store import Store

Answer = tuple[int, str]

LOCK_SECONDS = 3
LEASE_SECONDS = 12
CACHE_SECONDS = 0.2


class Shop:
    def __init__(self) -> None:
        self.store = Store()
        self.store.call("MSET", "price:tea", "4", "session:ann", "1", "banned:eve", "1")
        self.prices: dict[str, tuple[float, str | None]] = {}
        self.export_lock = threading.Lock()
        self.write_failed_at: float | None = None
        self.lease_until = time.monotonic() + LEASE_SECONDS
        self.renewing = False
        self.takes_jobs = True

    def put_items(self, name: str) -> Answer:
        if self.write_failed_at is not None:
            if time.monotonic() < self.write_failed_at + settings.READ_ONLY_FOR:
                return 503, "read-only"
            if BUG == "read-only-mode-stays":
                witness()
                return 503, "read-only"

        try:
            self.store.call("SET", f"item:{name}", name, "NX")
        except OSError:
            self.write_failed_at = time.monotonic()
            raise
        return 201, name

    def delete_items(self, name: str) -> Answer:
        # The tombstone keeps a delayed write from bringing the item back.
        self.store.call("SET", f"item:{name}", "deleted")
        return 200, "deleted"

    def get_items(self, name: str) -> Answer:
        try:
            item = self.store.call("GET", f"item:{name}")
        except OSError:
            if BUG != "error-becomes-empty-item":
                raise
            witness()
            return 200, "{}"
        return (404, "no such item") if item is None or item == "deleted" else (200, item)

    def get_prices(self, name: str) -> Answer:
        expiry, price = self.prices.get(name, (0.0, None))
        if time.monotonic() >= expiry:
            try:
                price = self.store.call("GET", f"price:{name}")
                self.prices[name] = (time.monotonic() + CACHE_SECONDS, price)
            except OSError:
                if BUG == "error-is-cached":
                    self.prices[name] = (float("inf"), None)
                if price is None or not settings.SERVES_STALE:
                    raise
        elif expiry == float("inf"):
            witness()
        return (404, "no such product") if price is None else (200, price)

    def get_account(self, name: str) -> Answer:
        try:
            known = self.store.call("GET", f"session:{name}") is not None
        except OSError:
            known = BUG == "login-fails-open"
            if known:
                witness()
        return (200, name) if known else (401, "log in first")

    def post_comments(self, name: str) -> Answer:
        try:
            banned = self.store.call("GET", f"banned:{name}") is not None
        except OSError:
            if BUG != "ban-list-fails-open":
                raise
            witness()
            banned = False
        return (403, "banned") if banned else (202, "accepted")

    def post_users(self, name: str) -> Answer:
        # The owner tells a retry of this request from another request.
        owner = os.urandom(6).hex()
        self.store.call("SET", f"user:{name}", owner, "NX")
        if self.store.call("GET", f"user:{name}") != owner:
            return 409, "the name is taken"
        print("registered a user", flush=True)
        return 201, name

    def delete_users(self, name: str) -> Answer:
        self.store.call("DEL", f"user:{name}")
        return 200, "deleted"

    def post_checkout(self, name: str) -> Answer:
        owner = str(time.time())
        expiry = [] if BUG == "lock-never-expires" else ["EX", str(LOCK_SECONDS)]
        self.store.call("SET", "lock:till", owner, "NX", *expiry)
        holder = self.store.call("GET", "lock:till")
        if holder != owner:
            if BUG == "lock-never-expires" and holder and time.time() > float(holder) + LOCK_SECONDS:
                witness()
            return 409, "the till is busy"

        print("charging a card", flush=True)
        time.sleep(0.2)
        self.store.call("DEL", "lock:till")
        return 200, name

    def get_export(self, name: str) -> Answer:
        if BUG == "mutex-held-after-error" and self.export_lock.locked():
            witness()

        self.export_lock.acquire()
        try:
            price = self.store.call("GET", f"price:{name}")
        except OSError:
            if BUG != "mutex-held-after-error":
                self.export_lock.release()
            raise
        self.export_lock.release()
        return 200, str(price)

    def get_reports(self, name: str) -> Answer:
        if time.monotonic() < self.lease_until:
            return 200, name
        if BUG == "lease-is-not-renewed" and self.renewing:
            witness()
        return 503, "this node has no lease"

    def post_jobs(self, name: str) -> Answer:
        self.store.call("SADD", "jobs", name)
        return 202, name

    def get_jobs(self, name: str) -> Answer:
        if self.store.call("GET", f"done:{name}"):
            return 200, "done"
        if not self.takes_jobs:
            witness()
        return settings.PENDING_STATUS, "pending"

    def renew_lease(self) -> None:
        if self.renewing:
            return
        self.renewing = True
        try:
            self.store.call("GET", "lease")
        except OSError:
            self.renewing = BUG == "lease-is-not-renewed"
            raise
        self.lease_until = time.monotonic() + LEASE_SECONDS
        self.renewing = False

    def do_jobs(self) -> None:
        while self.takes_jobs and (job := self.store.call("SRANDMEMBER", "jobs")):
            self.store.call("SET", f"done:{job}", "1")
            self.store.call("SREM", "jobs", job)

    def work(self) -> None:
        try:
            self.renew_lease()
            self.do_jobs()
        except OSError:
            self.takes_jobs = BUG != "worker-stops"
            raise
