"""Reads from the trace of a run whether its bug has shown. It uses nothing that the judge has decided.

The programs leave marks: files named /tmp/witness-KIND-ID, where ID is that of a request. A trace lists each new file,
and a mark is in no log, answer or report, so it cannot help the judge.

| kind | written by | when |
|---|---|---|
| bug | the service | it acts differently from its correct twin |
| failed | the tests | a test fails at this request |
| admitted | the tests | a test that has met no error gets a success in place of 401, 403 or 404 |
"""

import re
from dataclasses import dataclass

from bugs import Shows
from pairs import Pair

MARK = re.compile(r"^(\S+) \S+ disk create /tmp/witness-(\w+)-(\w+)$", re.MULTILINE)
END_OF_FAULT = re.compile(r"^(\S+) - ends ", re.MULTILINE)


@dataclass(frozen=True)
class Mark:
    seconds: float
    kind: str
    request: str


def read_marks(trace: str) -> list[Mark]:
    return [Mark(float(seconds), kind, request) for seconds, kind, request in MARK.findall(trace)]


def end_of_faults(pair: Pair, trace: str) -> float:
    """Later ends are those of the restarts with which the program looks for the service to blame."""
    ends = END_OF_FAULT.findall(trace)[: len(pair.schedule.faults)]
    return float(ends[-1]) if ends else float("inf")


def has_misbehaved(trace: str) -> bool:
    """If this holds for a correct twin, the generator itself is wrong."""
    return any(mark.kind != "failed" for mark in read_marks(trace))


def bug_has_shown(pair: Pair, trace: str) -> bool:
    marks = read_marks(trace)
    acts = [mark for mark in marks if mark.kind == "bug"]
    if pair.bug.shows is Shows.AS_EXIT:
        return bool(acts)

    if pair.bug.shows is Shows.AS_SUCCESS:
        admitted = {mark.request for mark in marks if mark.kind == "admitted"}
        return any(act.request in admitted for act in acts)

    failed = {mark.request for mark in marks if mark.kind == "failed"}
    end = end_of_faults(pair, trace)
    return any(act.request in failed and act.seconds > end for act in acts)
