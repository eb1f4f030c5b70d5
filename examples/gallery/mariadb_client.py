"""MariaDB, through PyMySQL."""

import sys
from typing import Any

import pymysql  # type: ignore[import-untyped]
import workload


def execute(statement: str) -> Any:
    try:
        connection = pymysql.connect(host="db", database="test", autocommit=True, connect_timeout=2, read_timeout=2)
    except pymysql.Error as error:
        raise workload.Refused from error

    with connection, connection.cursor() as cursor:
        cursor.execute(statement)
        return cursor.fetchall()


class MariaDb(workload.Store):
    def add(self, value: int) -> None:
        if sys.argv[1] == "wait":
            execute("CREATE TABLE IF NOT EXISTS numbers (value BIGINT PRIMARY KEY)")
        execute(f"INSERT INTO numbers VALUES ({value})")

    def values(self) -> list[int]:
        return [value for (value,) in execute("SELECT value FROM numbers")]


workload.main(MariaDb())
