"""ZooKeeper through kazoo. Its reads may be stale, so only the set is checked."""

import logging
import os
from typing import Any

import workload
from kazoo.client import KazooClient  # type: ignore[import-not-found]

TIMEOUT = 2
logging.disable(logging.WARNING)


class ZooKeeper(workload.Store):
    def __init__(self) -> None:
        self.session: Any = None

    def connect(self) -> Any:
        if self.session is None:
            self.session = KazooClient(",".join(os.environ["MEMBERS"].split()), timeout=2 * TIMEOUT)
            try:
                self.session.start(TIMEOUT)
            except Exception as error:
                self.session = None
                raise workload.Refused from error
        return self.session

    def reset(self) -> None:
        self.session.stop()
        self.session.close()
        self.session = None

    def add(self, value: int) -> None:
        self.connect().create_async(f"/{value}").get(timeout=TIMEOUT)

    def values(self) -> list[int]:
        return [int(name) for name in self.connect().get_children_async("/").get(timeout=TIMEOUT) if name.isdigit()]


workload.main(ZooKeeper())
