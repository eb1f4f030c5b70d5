"""The client of the examples: `wait` for the first write, make `load` during the faults, and `check` after them."""

import json
import os
import random
import sys
import time
from collections.abc import Callable

PAUSE = 0.05
# Operations without an answer make a register hard to check, so the keys change.
SECONDS_PER_KEY = 3
HISTORY = open(os.environ["STORMGLASS_HISTORY"], "a", buffering=1)


class Refused(Exception):
    """The operation had no effect, and never will."""


class Store:
    """A set of numbers."""

    def add(self, value: int) -> None:
        raise NotImplementedError

    def values(self) -> list[int]:
        raise NotImplementedError

    def reset(self) -> None:
        """Called after an error."""


class Registers(Store):
    """A store that also promises linearizable registers."""

    def read(self, key: str) -> int | None:
        raise NotImplementedError

    def write(self, key: str, value: int) -> None:
        raise NotImplementedError

    def cas(self, key: str, old: int, new: int) -> None:
        raise NotImplementedError


def attempt(store: Store, f: str, key: str, value: object, call: Callable[[], object]) -> bool:
    """Carries out an operation, and reports its start and its end."""
    print(json.dumps({"type": "invoke", "f": f, "key": key, "value": value}), file=HISTORY)
    try:
        end = {"type": "ok", "value": call()}
    except Refused:
        end = {"type": "fail"}
    except Exception as error:
        print(f"{f} failed: {error!r}"[:160], flush=True)
        store.reset()
        end = {"type": "info"}
    print(json.dumps(end), file=HISTORY)
    return end["type"] == "ok"


def add(store: Store) -> bool:
    value = random.getrandbits(48)
    return attempt(store, "add", "set", value, lambda: store.add(value))


def use_register(store: Registers, key: str, known: dict[str, int]) -> None:
    def read() -> int | None:
        value = store.read(key)
        known[key] = value or 0
        return value

    old, new = known.get(key, 0), random.randrange(1, 1_000_000)
    match random.choice(["read", "read", "write", "cas"]):
        case "read":
            attempt(store, "read", key, None, read)
        case "write":
            attempt(store, "write", key, new, lambda: store.write(key, new))
        case "cas":
            attempt(store, "cas", key, [old, new], lambda: store.cas(key, old, new))


def load(store: Store) -> None:
    began, known = time.monotonic(), dict[str, int]()
    while (elapsed := time.monotonic() - began) < float(os.environ["STORMGLASS_SECONDS"]):
        if isinstance(store, Registers) and random.random() < 0.5:
            use_register(store, f"r{elapsed // SECONDS_PER_KEY:.0f}", known)
        else:
            add(store)
        time.sleep(PAUSE)


def check(store: Store) -> bool:
    if isinstance(store, Registers):
        written = attempt(store, "write", "last", 1, lambda: store.write("last", 1))
        if not written or not attempt(store, "read", "last", None, lambda: store.read("last")):
            return False
    return attempt(store, "list", "set", None, store.values)


def main(store: Store) -> None:
    mode = sys.argv[1]
    if mode == "load":
        return load(store)
    # A member that has just committed a write is up to date.
    while not add(store) or mode == "check" and not check(store):
        time.sleep(0.25)
