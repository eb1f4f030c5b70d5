"""A large suite for shop.py. Only its last ten tests use the database."""

import os
from typing import Any
from urllib.request import Request, urlopen

CART = "http://localhost:8080/cart"

visited: list[int] = []


def pytest_generate_tests(metafunc: Any) -> None:
    metafunc.parametrize("number", range(50 if metafunc.function is test_front_page else 10))


def test_front_page(number: int) -> None:
    visited.append(number)
    if "HAS_QUOTA" in os.environ and number == 0:
        urlopen(Request(CART, method="DELETE"), timeout=3)
    assert urlopen("http://localhost:8080/", timeout=3).status == 200


def test_visit(number: int) -> None:
    if "NEEDS_FIRST_TEST" in os.environ:
        assert 0 in visited
    assert urlopen("http://localhost:8080/visits", timeout=3).status == 200

    if "HAS_QUOTA" in os.environ and number == 5:
        assert urlopen(Request(CART, b"1", method="PUT"), timeout=3).status == 200
        assert len(urlopen(CART, timeout=3).read()) <= 3
