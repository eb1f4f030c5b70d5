"""The test of the service for pytest."""

import json
from urllib.request import urlopen


def test_visit_is_counted() -> None:
    with urlopen("http://web:8000/visits", timeout=5) as answer:
        assert json.load(answer)["visits"] > 0
