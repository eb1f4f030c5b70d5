#!/usr/bin/env python3
"""Records real Alluxio in the cases of tests/recordings/, and prints the table of docs/results/recordings.md.

benches/alluxio.py PROGRAM [--upstream DIR --place live|simulated [CASE...]]
"""

import argparse
import itertools
import json
import operator
import statistics
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

FOLDER = Path(__file__).parent.parent / "tests/recordings/alluxio-2.9"
RECORDINGS = FOLDER / "recordings.tsv"
FAILURES = 10
# Seconds; no case waits as long between two failures.
HANG = 600
# Its stalls depend on whether clients ask the old or the new leader first, so three runs make a row for each order.
BY_ORDER = "long-isolation"


class Recording(NamedTuple):
    """The stalls are in seconds, one for each fault."""

    case: str
    place: str
    verdict: str
    lost: str
    reads: str
    writes: str

    def cell(self) -> str:
        medians = (statistics.median(map(float, stalls.split())) for stalls in (self.reads, self.writes))
        lost = "" if self.lost == "none" else f", loses {self.lost}"
        return " / ".join(f"{median:.0f}" for median in medians) + lost


def stalls(outcome: dict[str, Any]) -> list[tuple[str, str]]:
    """Of reads and of writes, for each failure up to the first hang, which hides the later ones."""
    rows = next(table["rows"] for table in outcome["tables"] if table["title"] == "longest stalls")
    found = []
    # Of several faults that make one of the ten failures, the last has its stalls.
    for row in rows[len(rows) // FAILURES - 1 :: len(rows) // FAILURES]:
        found.append((row[2].removesuffix(" s"), row[3].removesuffix(" s")))
        if max(map(float, found[-1])) > HANG:
            break
    return found


def of_outcomes(place: str, outcomes: Iterator[dict[str, Any]]) -> Recording:
    """Takes as many runs as ten failures need."""
    taken, found = [], list[tuple[str, str]]()
    while len(found) < FAILURES:
        taken.append(next(outcomes))
        found += stalls(taken[-1])
    reads, writes = (" ".join(column) for column in zip(*found[:FAILURES], strict=True))
    verdict = " ".join(dict.fromkeys(own["verdict"] for own in taken))
    lost = " ".join(dict.fromkeys(loss["kind"] for own in taken for loss in own["coverage"]["losses"])) or "none"
    return Recording(taken[0]["scenario"], place, verdict, lost, reads, writes)


def by_order(place: str, outcomes: Iterator[dict[str, Any]]) -> Iterator[Recording]:
    taken = list(itertools.islice(outcomes, 3))
    whole = [of_outcomes(place, iter([own])) for own in taken]
    verdict = " ".join(dict.fromkeys(own.verdict for own in whole))
    lost = " ".join(dict.fromkeys(own.lost for own in whole))
    faults = [pair for own in taken for pair in zip(own["failovers"], stalls(own), strict=True)]
    for first, order in (("new", operator.gt), ("old", operator.lt)):
        found = [stall for failover, stall in faults if order(failover["old_leader"], failover["new_leader"])]
        reads, writes = (" ".join(column) for column in zip(*found, strict=True))
        yield Recording(f"{BY_ORDER}, {first} leader first", place, verdict, lost, reads, writes)


def run(program: str, case: str, place: str, flags: list[str]) -> list[Recording]:
    command = [program, "run", str(FOLDER / f"{case}.yaml"), "--format", "json", "--quiet", *flags, "--seed"]
    runs = (subprocess.run([*command, str(seed)], stdout=subprocess.PIPE, check=False) for seed in range(FAILURES))
    outcomes = (json.loads(own.stdout) for own in runs)
    return list(by_order(place, outcomes)) if case == BY_ORDER else [of_outcomes(place, outcomes)]


def load() -> dict[tuple[str, str], Recording]:
    recordings = (Recording(*line.split("\t")) for line in RECORDINGS.read_text().splitlines()[1:])
    return {(own.case, own.place): own for own in recordings}


def save(recording: Recording) -> None:
    recordings = load() | {(recording.case, recording.place): recording}
    RECORDINGS.write_text("".join("\t".join(line) + "\n" for line in [Recording._fields, *sorted(recordings.values())]))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--upstream", help="record the cases on this Alluxio, in place of printing the table")
    parser.add_argument("--place", choices=["live", "simulated"], default="live")
    parser.add_argument("cases", nargs="*")
    arguments = parser.parse_intermixed_args()
    for case in arguments.cases or sorted(path.stem for path in FOLDER.glob("*.yaml")):
        if arguments.upstream:
            engine = "live" if arguments.place == "live" else "glass"
            flags = ["--upstream", arguments.upstream, "--engine", engine]
            for recording in run(arguments.program, case, arguments.place, flags):
                save(recording)
            continue
        for model in run(arguments.program, case, "model", []):
            real = [load().get((model.case, place)) for place in ("live", "simulated")]
            cells = [own.cell() if own else "" for own in [model, *real]]
            print(f"| `{case}`{model.case.removeprefix(case)} | {' | '.join(cells)} |", flush=True)


if __name__ == "__main__":
    main()
