#!/usr/bin/env python3
"""Scores the verdicts of a program on generated pairs of applications: one with a bug, and its correct twin.

It exits with 1 if a run is wrong, or if more than a tenth of the runs are excused. It also does so if fewer than half
of the bugs show, since a judge that hardly runs the tests would have no false pass.
It needs Debian's python3, python3-pytest and redis-server, and Node.js 26.
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from enum import Enum
from pathlib import Path

from pairs import Pair, draw_pair
from truth import bug_has_shown, has_misbehaved
from twin_folder import write_twin

VACUOUS = 13
# The exit codes of a safety violation, a liveness violation and a crash.
FAILURES = (10, 11, 15)


class Grade(Enum):
    FOUND = "bug found"
    HIDDEN = "bug did not show"
    PASSED = "correct twin passed"
    EXCUSED = "excused"
    VACUOUS = "vacuous"
    UNMARKED = "failed, though its bug did not show"
    FALSE_PASS = "FALSE PASS"
    FALSE_ALARM = "FALSE ALARM"
    NO_VERDICT = "NO VERDICT"
    BAD_TWIN = "INCORRECT TWIN"


RIGHT = (Grade.FOUND, Grade.HIDDEN, Grade.PASSED)
WRONG = (Grade.FALSE_PASS, Grade.FALSE_ALARM, Grade.NO_VERDICT, Grade.BAD_TWIN)


@dataclass(frozen=True)
class Run:
    pair: Pair
    has_bug: bool
    code: int
    output: str
    has_shown: bool

    def verdict(self) -> str:
        """The line of the verdict, with the indented lines below it."""
        verdicts = re.findall(r"^(?:shop, seed|error:).*(?:\n .*)*", self.output, re.MULTILINE)
        return " ".join(verdicts[-1].split()) if verdicts else ""

    def grade(self) -> Grade:
        if self.has_shown and not self.has_bug:
            return Grade.BAD_TWIN
        if self.code == VACUOUS:
            return Grade.EXCUSED if "excused" in self.verdict() else Grade.VACUOUS
        if not self.has_bug:
            return Grade.PASSED if self.code == 0 else Grade.FALSE_ALARM
        if self.code == 0:
            return Grade.FALSE_PASS if self.has_shown else Grade.HIDDEN
        if self.code in FAILURES:
            return Grade.FOUND if self.has_shown else Grade.UNMARKED
        return Grade.NO_VERDICT


def twin_name(has_bug: bool) -> str:
    return "bug" if has_bug else "correct"


def run_twin(program: Path, pair: Pair, has_bug: bool, keep: Path | None) -> Run:
    with tempfile.TemporaryDirectory() as scratch:
        folder = Path(scratch)
        write_twin(pair, has_bug, folder)
        ended = subprocess.run(
            [program, "run", "shop.yaml", "--trace", "trace.txt", "--timeout", "10m"],
            cwd=folder,
            env=os.environ | {"STORMGLASS_DOCKER": ""},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
        )
        (folder / "output.txt").write_text(ended.stdout)

        # A run that ends in bad input may leave no trace. Any other run without one has no known truth.
        if ended.returncode != 0:
            (folder / "trace.txt").touch()
        trace = (folder / "trace.txt").read_text(errors="replace")
        has_shown = bug_has_shown(pair, trace) if has_bug else has_misbehaved(trace)
        run = Run(pair, has_bug, ended.returncode, ended.stdout, has_shown)

        if keep and run.grade() not in RIGHT:
            shutil.copytree(folder, keep / f"{pair.seed}-{twin_name(has_bug)}", dirs_exist_ok=True)
    return run


def score(program: Path, seeds: range, jobs: int, keep: Path | None) -> bool:
    grades: Counter[Grade] = Counter()
    shown = 0
    twins = [(draw_pair(seed), has_bug) for seed in seeds for has_bug in (True, False)]

    with ThreadPoolExecutor(jobs) as pool:
        for run in pool.map(lambda twin: run_twin(program, twin[0], twin[1], keep), twins):
            grade = run.grade()
            grades[grade] += 1
            shown += run.has_bug and run.has_shown
            if grade not in RIGHT:
                twin = f"seed {run.pair.seed}, {twin_name(run.has_bug)} ({run.pair.describe()})"
                print(f"{grade.value}: {twin}: exit {run.code}: {run.verdict()[:240]}", flush=True)

    print(f"\nseeds {seeds.start}..{seeds.stop}: {len(twins)} runs; {shown} of {len(seeds)} bugs showed")
    for grade in Grade:
        print(f"{grades[grade]:5} {grade.value.lower()}")

    misses = {
        "some runs are wrong": any(grades[grade] for grade in WRONG),
        "more than a tenth of the runs are excused": grades[Grade.EXCUSED] * 10 > len(twins),
        "fewer than half of the bugs showed": shown * 2 < len(seeds),
    }
    for miss, holds in misses.items():
        if holds:
            print(f"error: {miss}")
    return not any(misses.values())


def parse_seeds(text: str) -> range:
    first, last = text.split("..")
    seeds = range(int(first), int(last))
    if not seeds:
        raise argparse.ArgumentTypeError(f"{text} has no seed")
    return seeds


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)

    run = commands.add_parser("run", help="run both twins of each seed, and print the score")
    run.add_argument("program", type=Path)
    run.add_argument("seeds", type=parse_seeds, help="A..B, without B")
    run.add_argument("--jobs", type=int, default=2)
    run.add_argument("--keep", type=Path, help="a folder for the files, the output and the trace of each listed run")

    write = commands.add_parser("write", help="write the twins of a seed to FOLDER/bug and FOLDER/correct")
    write.add_argument("seed", type=int)
    write.add_argument("folder", type=Path)

    arguments = parser.parse_args()
    if arguments.command == "run":
        return 0 if score(arguments.program.resolve(), arguments.seeds, arguments.jobs, arguments.keep) else 1

    pair = draw_pair(arguments.seed)
    for has_bug in (True, False):
        write_twin(pair, has_bug, arguments.folder / twin_name(has_bug))
    print(f"{pair.describe()}\nThe bug shows if {pair.bug.shows.value}.")
    return 0


if __name__ == "__main__":
    sys.exit(main())
