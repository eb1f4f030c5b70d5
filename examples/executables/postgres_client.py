"""PostgreSQL's primary, through psycopg2."""

import sys
from typing import Any

import psycopg2  # type: ignore[import-untyped]
import workload

# A statement has no timeout on the client's side, so TCP must notice a server that has lost its power.
ADDRESS = "host=primary user=postgres connect_timeout=2 tcp_user_timeout=2000 keepalives_idle=1 keepalives_interval=1"


class Postgres(workload.Store):
    connection: Any = None

    def execute(self, statement: str) -> Any:
        if self.connection is None:
            try:
                self.connection = psycopg2.connect(ADDRESS)
            except psycopg2.OperationalError as error:
                raise workload.Refused from error
            self.connection.autocommit = True

        cursor = self.connection.cursor()
        cursor.execute(statement)
        return cursor

    def reset(self) -> None:
        self.connection = None

    def add(self, value: int) -> None:
        if sys.argv[1] == "wait":
            self.execute("CREATE TABLE IF NOT EXISTS numbers (value bigint PRIMARY KEY)")
        self.execute(f"INSERT INTO numbers VALUES ({value})")

    def values(self) -> list[int]:
        return [value for (value,) in self.execute("SELECT value FROM numbers")]


workload.main(Postgres())
