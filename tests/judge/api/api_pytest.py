"""Gives pytest one function for each test of cases.txt."""

from collections.abc import Callable

from api_client import read_cases, run_case


def make_test(steps: list[list[str]]) -> Callable[[], None]:
    def test() -> None:
        run_case(steps)

    return test


for name, steps in read_cases().items():
    globals()[f"test_{name}"] = make_test(steps)
