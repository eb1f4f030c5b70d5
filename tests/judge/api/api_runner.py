"""`api_runner.py STYLE` runs all tests, and reports in the style of a well-known tool. It starts much faster."""

import os
import sys
import time

from api_client import read_cases, run_case

# A test's name, its seconds, and its error.
Result = tuple[str, float, Exception | None]


def escape(text: object) -> str:
    return str(text).replace("&", "&amp;").replace("<", "&lt;").replace('"', "&quot;")


def write_report(path: str, xml: str) -> None:
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w") as file:
        file.write(f'<?xml version="1.0" encoding="UTF-8"?>\n{xml}\n')


def report_as_surefire(results: list[Result]) -> None:
    """Each class has a file, and an error differs from a failure."""
    for name, seconds, error in results:
        tag = "failure" if isinstance(error, AssertionError) else "error"
        problem = f'<{tag} message="{escape(error)}" type="{type(error).__name__}"><![CDATA[{error}]]></{tag}>'
        case = f'<testcase name="works" classname="shop.{name}" time="{seconds:.3f}">{problem if error else ""}'
        suite = f'<testsuite name="shop.{name}" tests="1">{case}</testcase></testsuite>'
        write_report(f"/tmp/surefire-reports/TEST-shop.{name}.xml", suite)
    print(f"Tests run: {len(results)}, Failures: {sum(error is not None for _, _, error in results)}")


def report_as_jest(results: list[Result]) -> None:
    """A failure has a text, and no attributes."""
    cases = ""
    for name, seconds, error in results:
        title = "shop " + name.replace("_", " ")
        problem = f"<failure>Error: {escape(error)}\n    at Object.test (api.test.js:12:5)</failure>" if error else ""
        cases += f'<testcase classname="{title}" name="{title}" time="{seconds:.3f}">\n{problem}</testcase>\n'
    write_report("/tmp/junit.xml", f'<testsuites><testsuite name="shop">{cases}</testsuite></testsuites>')


def report_as_gotestsum(results: list[Result]) -> None:
    """All failures have the same message, and come before the tests that have passed."""
    cases = ""
    for name, seconds, error in sorted(results, key=lambda result: result[2] is None):
        problem = f'<failure message="Failed" type="">api_test.go:31: {escape(error)}</failure>' if error else ""
        cases += f'<testcase classname="shop/api" name="Test_{name}" time="{seconds:.6f}">{problem}</testcase>'
    write_report("/tmp/out/unit.xml", f'<testsuites><testsuite name="shop/api">{cases}</testsuite></testsuites>')


def report_as_tap(results: list[Result]) -> None:
    print(f"1..{len(results)}")
    for number, (name, _, error) in enumerate(results, 1):
        print(f"not ok {number} - {name}\n# {error}" if error else f"ok {number} - {name}")


REPORTS = {
    "surefire": report_as_surefire,
    "jest": report_as_jest,
    "gotestsum": report_as_gotestsum,
    "tap": report_as_tap,
}


def main(style: str) -> int:
    results: list[Result] = []
    for name, steps in read_cases().items():
        began = time.monotonic()
        try:
            run_case(steps)
            results.append((name, time.monotonic() - began, None))
        except (AssertionError, OSError) as error:
            # A plain script stops at its first failure, and has only its exit code.
            if style == "script":
                return 1
            results.append((name, time.monotonic() - began, error))

    if style != "script":
        REPORTS[style](results)
    return int(any(error for _, _, error in results))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
