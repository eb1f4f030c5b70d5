#!/usr/bin/env python3
"""CPU time and client operations of the built-in storms on several builds: benches/storms.py FIRST SEEDS STORMGLASS...

Each build runs its own version of each storm. The builds take turns on each seed.
"""

import json
import os
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path


def run(build: str, storm: str, seed: int, folder: str) -> tuple[float, int]:
    """Returns the CPU seconds of one storm, and the reads and writes that its clients made."""
    command = [build, "run", storm, "--seed", str(seed), "--format", "json", "--quiet"]
    # Outside a checkout, a build runs the storms that it was built with.
    child = subprocess.Popen(command, stdout=subprocess.PIPE, cwd=folder)
    assert child.stdout
    counters: dict[str, int] = json.load(child.stdout)["counters"]
    _, _, usage = os.wait4(child.pid, 0)
    calls = sum(counters.get(f"clients.{kind}.calls", 0) for kind in ("read", "write"))
    return usage.ru_utime + usage.ru_stime, calls


def main() -> None:
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    first, count = map(int, sys.argv[1:3])
    builds = [os.path.abspath(build) for build in sys.argv[3:]]
    storms = sorted(path.stem for path in Path("scenarios/storms").glob("*.yaml"))
    work = [(storm, seed) for seed in range(first, first + count) for storm in storms]
    with tempfile.TemporaryDirectory() as folder, ThreadPoolExecutor(os.cpu_count()) as pool:
        rows = list(pool.map(lambda one: [run(build, one[0], one[1], folder) for build in builds], work))
    totals = [(sum(one[0] for one in runs), sum(one[1] for one in runs)) for runs in zip(*rows, strict=True)]
    for build, (seconds, calls) in zip(builds, totals, strict=True):
        print(
            f"{build}: {len(work)} storms, {seconds:.0f} CPU s ({seconds / totals[0][0]:.2f} of the first build), "
            f"{calls} client operations ({calls / totals[0][1]:.2f})"
        )


if __name__ == "__main__":
    main()
