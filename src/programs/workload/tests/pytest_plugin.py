"""Lets Stormglass take a few tests of a large suite, and see when each test runs. See `plugin.rs`.

It runs in the images of users, so it needs no more than Python 3.7.
"""

from __future__ import annotations

import gc
import json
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


def name_in_report(item: Any) -> str:
    path, bracket, parameters = str(item.nodeid).partition("[")
    file, *names = path.split("::")
    module = file[: -len(".py")] if file.endswith(".py") else file
    return ".".join([module.replace("/", "."), *names]) + bracket + parameters


def chosen_of(items: list[Any]) -> list[Any]:
    """The order of the tests may differ at each start, so a place counts only for a name that is gone."""
    with open(CHOICE, encoding="utf-8") as file:
        choice = json.load(file)

    places = {name_in_report(item): place for place, item in enumerate(items)}
    chosen = {places.get(test["name"], test["place"]) for test in choice}
    return [item for place, item in enumerate(items) if place in chosen]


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
        session.items[:] = chosen_of(session.items)
        session.testscollected = len(session.items)
