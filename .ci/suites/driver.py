"""Runs the tests of one suite, each in a process of its own. The same file runs on Linux and in the simulator.

    driver.py NAMES python MODULE
    driver.py NAMES go BINARY SOURCES

NAMES is a file with one test on each line, or `all`. Each line of the output begins with `@@`.
"""

import importlib
import os
import re
import signal
import sys
import time
import unittest
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

OTHER_SOCKETS = "VSOCK|CANTest|ISOTP|J1939|RDSTest|TIPC|Bluetooth|QIPCRTR|KernelCrypto|SCTP|UDPLITE"
OTHER_HOSTS = "NetworkedTests|External|Google|Gmail"
CHANGE_THE_MACHINE = "clock_settime|sethostname|UseCgroupFD"
HEAVY = "LargeFile|LargeMmapTests|StressTest|test_above_fd_setsize|^TestSplice$"
LEFT_OUT = re.compile("|".join([OTHER_SOCKETS, OTHER_HOSTS, CHANGE_THE_MACHINE, HEAVY]))

SECONDS_PER_TEST = 60
# A Python test exits with these codes, so that a stray `exit(0)` is no pass.
PASSED = 40
SKIPPED = 42


class Child(NamedTuple):
    code: int | None  # None if it did not end.
    output: str


class Result(NamedTuple):
    verdict: str
    output: str


def say(line: str) -> None:
    os.write(1, f"@@ {line}\n".encode("ascii", "replace"))


def wait_for(pid: int) -> int | None:
    deadline = time.monotonic() + SECONDS_PER_TEST
    pause = 0.002

    while time.monotonic() < deadline:
        time.sleep(pause)
        pause = min(pause * 1.5, 0.25)
        ended, status = os.waitpid(pid, os.WNOHANG)
        if ended:
            return os.waitstatus_to_exitcode(status)

    os.kill(pid, signal.SIGKILL)
    os.waitpid(pid, 0)
    return None


def in_a_child(work: Callable[[], int]) -> Child:
    log = Path(os.environ["TMPDIR"], "driver.out")
    pid = os.fork()
    if pid == 0:
        try:
            os.setpgid(0, 0)
            with log.open("a") as file:
                os.dup2(file.fileno(), 1)
                os.dup2(file.fileno(), 2)
            os._exit(work())
        finally:
            os._exit(1)

    code = wait_for(pid)
    with suppress(OSError):
        os.killpg(pid, signal.SIGKILL)

    output = log.read_text(errors="replace")
    log.unlink()
    return Child(code, output)


def cases(suite: unittest.TestSuite) -> Iterator[unittest.TestCase]:
    for member in suite:
        if isinstance(member, unittest.TestSuite):
            yield from cases(member)
        else:
            yield member


def run_python(case: unittest.TestCase) -> Result:
    def work() -> int:
        result = unittest.TestResult()
        # Only a suite runs the fixtures of the class and the module.
        unittest.TestSuite([case]).run(result)
        for _, text in result.errors + result.failures + result.skipped:
            os.write(1, f"{text}\n".encode("ascii", "replace"))

        if not result.wasSuccessful():
            return 1
        return SKIPPED if result.skipped else PASSED

    child = in_a_child(work)
    verdicts = {None: "hang", PASSED: "pass", SKIPPED: "skip"}
    return Result(verdicts.get(child.code, "fail"), child.output)


def python_tests(module: str) -> dict[str, Callable[[], Result]]:
    support: Any = importlib.import_module("test.support")
    support.use_resources = []
    support.verbose = 0
    os.chdir(os.environ["TMPDIR"])

    suite = unittest.defaultTestLoader.loadTestsFromModule(importlib.import_module(f"test.{module}"))
    return {case.id(): partial(run_python, case) for case in cases(suite)}


def execute(*command: str) -> Child:
    return in_a_child(lambda: os.execv(command[0], command))


def run_go(binary: str, name: str) -> Result:
    child = execute(binary, "-test.short", "-test.v", "-test.run", f"^{name}$")
    if child.code == 0 and f"--- SKIP: {name} " in child.output:
        return Result("skip", child.output)

    verdicts = {None: "hang", 0: "pass"}
    return Result(verdicts.get(child.code, "fail"), child.output)


def go_tests(binary: str, sources: str) -> dict[str, Callable[[], Result]]:
    os.chdir(sources)
    names = execute(binary, "-test.list", "^Test").output.split()
    return {name: partial(run_go, binary, name) for name in names if name.startswith("Test")}


def main(selection: str, language: str, *suite: str) -> None:
    # A shell ignores these signals for what it starts in the background.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.signal(signal.SIGQUIT, signal.SIG_DFL)
    signal.signal(signal.SIGHUP, signal.SIG_DFL)

    tests = python_tests(*suite) if language == "python" else go_tests(*suite)
    if selection == "all":
        names = [name for name in tests if not LEFT_OUT.search(name)]
    else:
        names = Path(selection).read_text().splitlines()

    for name in names:
        say(f"start {name}")
        result = tests[name]() if name in tests else Result("skip", "it is not defined here")
        if result.verdict != "pass":
            lines = [line for line in result.output.splitlines() if not re.match(r"\s*(=== |--- PASS|[\^~]*$)", line)]
            for line in lines[-16:]:
                say(f"text {line[:240]}")
        say(f"end {result.verdict}")


if __name__ == "__main__":
    main(*sys.argv[1:])
