"""The API tests of shop.py. Its arguments name the tests to run. With the argument `junit`, it writes a report."""

import contextlib
import os
import sys
import tempfile
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection


def status_of(method: str, path: str) -> int:
    connection = HTTPConnection("localhost", 8080, timeout=3)
    connection.request(method, path)
    return connection.getresponse().status


def visit() -> None:
    assert status_of("GET", "/visits") == 200


def visit_patiently() -> None:
    while True:
        with contextlib.suppress(OSError):
            return visit()
        time.sleep(0.5)


def rest() -> None:
    time.sleep(40)


def read_count() -> None:
    connection = HTTPConnection("localhost", 8080, timeout=3)
    connection.request("GET", "/visits")
    assert connection.getresponse().read() != b"none", "no count"


def refuse_guest() -> None:
    assert status_of("GET", "/salaries") == 403


def forget_user() -> None:
    """It does not look at the answer to its deletion, so a user that is still there is no bug."""
    status_of("POST", "/users/eve")
    time.sleep(1)
    with contextlib.suppress(OSError):
        status_of("DELETE", "/users/eve")
    time.sleep(2)
    assert status_of("GET", "/users/eve") == 404


def sign_up() -> None:
    """It cannot run twice."""
    assert status_of("POST", "/users/ada") == 201


def sign_up_and_leave() -> None:
    """It fails for good once it has been interrupted between its two requests."""
    assert status_of("POST", "/users/bob") == 201, "the name is taken"
    time.sleep(3)
    assert status_of("DELETE", "/users/bob") == 200


def write_new_note() -> None:
    path = f"/{uuid.uuid4()}"
    connection = HTTPConnection("localhost", 8080, timeout=3)
    connection.request("PUT", path, "text")
    assert connection.getresponse().status == 200 and status_of("GET", path) == 200


def visit_in_time() -> None:
    """Its time runs from before its first request. Another thread makes that request, and a child reads the clock."""
    with ThreadPoolExecutor() as pool:
        deadline = time.monotonic() + 4
        pool.submit(visit).result(timeout=4)

    if os.fork() == 0:
        os._exit(time.monotonic() > deadline)
    assert os.wait()[1] == 0


def visit_until_deadline() -> None:
    """By the wall clock, an old copy would have no time left for its check."""
    deadline = time.time() + 1
    status_of("GET", "/")
    if time.time() < deadline:
        visit()


def visit_once_for_each_start() -> None:
    """A copy would find the mark of an earlier pass. No rule sees that, since the mark is an empty folder."""
    with contextlib.suppress(OSError):
        os.rmdir("/tmp/mark")
    status_of("GET", "/")
    with contextlib.suppress(AssertionError, OSError):
        visit()
        os.mkdir("/tmp/mark")
    assert os.path.exists("/tmp/mark")


def sign_up_in_folder() -> None:
    """A copy would miss its folder, and leave the user behind."""
    with tempfile.TemporaryDirectory() as folder:
        assert status_of("POST", "/users/joe") == 201
        os.listdir(folder)
        assert status_of("DELETE", "/users/joe") == 200


def find_missing_note() -> None:
    """It always fails."""
    assert status_of("GET", "/missing") == 200


def add() -> None:
    assert sum([1, 1]) == 2


cases = ""
has_failed = False
readers = (visit, read_count, refuse_guest, visit_in_time, visit_until_deadline, visit_once_for_each_start)
writers = (forget_user, sign_up, sign_up_and_leave, sign_up_in_folder, write_new_note)
for test in (rest, visit_patiently, *readers, *writers, find_missing_note, add):
    if test.__name__ not in sys.argv:
        continue

    failure = ""
    try:
        test()
    except (AssertionError, OSError) as error:
        print(f"{test.__name__} has failed: {error!r}")
        failure = f'<failure message="{type(error).__name__}: {error}"/>'
        has_failed = True
    cases += f'<testcase name="{test.__name__}">{failure}</testcase>'

if "junit" in sys.argv:
    with open("report.xml", "w") as report:
        report.write(f"<testsuite>{cases}</testsuite>")
sys.exit(has_failed)
