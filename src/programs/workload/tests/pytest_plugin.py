"""Lets Stormglass take a few tests of a large suite, and see when each test runs. See `plugin.rs`.

It runs in the images of users, so it needs no more than Python 3.7.
"""

from __future__ import annotations

import gc
import os
from _socket import socket
from typing import Any

CHOICE = "/tmp/stormglass-chosen-tests"
MARK = ("127.0.0.1", 47)
LARGE_SUITE = 30


def mark() -> None:
    """Nobody listens there. The simulator sees the attempt."""
    own = socket()
    own.connect_ex(MARK)
    own.close()


class Marks:
    def pytest_runtest_logfinish(self) -> None:
        mark()


def pytest_runtestloop(session: Any) -> None:
    # Python would otherwise visit all modules whenever it collects garbage, and again when it exits.
    gc.freeze()

    is_worker_of_xdist = hasattr(session.config, "workerinput")
    if is_worker_of_xdist or len(session.items) < LARGE_SUITE:
        return

    # The command is suspended here at the latest, so each copy reads the choice itself.
    mark()
    session.config.pluginmanager.register(Marks())

    if os.path.exists(CHOICE):
        with open(CHOICE) as file:
            chosen = {int(word) for word in file.read().split()}
        session.items[:] = [item for place, item in enumerate(session.items) if place in chosen]
        session.testscollected = len(session.items)
