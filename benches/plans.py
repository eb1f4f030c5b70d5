#!/usr/bin/env python3
"""CPU time of the same plans on several builds: benches/plans.py SEEDS BASELINE STORMGLASS...

The baseline writes the plans of the first SEEDS seeds of each built-in storm. The builds take turns on each plan.
"""

import os
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path


def cpu(*command):
    child = subprocess.Popen(command, stdout=subprocess.DEVNULL)
    _, status, usage = os.wait4(child.pid, 0)
    assert os.waitstatus_to_exitcode(status) not in (2, 15), command
    return usage.ru_utime + usage.ru_stime


def times(storm, seed):
    plan = Path(folder, f"{storm.stem}-{seed}.yaml")
    # It writes the plan before it runs it.
    with subprocess.Popen([builds[0], "run", storm, "--seed", str(seed), "--write-plan", plan], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as writer:
        writer.stderr.readline()
        writer.kill()
    return [cpu(build, "run", plan, "--quiet") for build in builds]


seeds, *builds = sys.argv[1:] if len(sys.argv) > 3 else sys.exit(__doc__)
with tempfile.TemporaryDirectory() as folder, ThreadPoolExecutor(os.cpu_count()) as pool:
    rows = list(pool.map(lambda plan: times(*plan), [(storm, seed) for seed in range(int(seeds)) for storm in Path("scenarios/storms").glob("*.yaml")]))
for n, build in enumerate(builds):
    total, ratios = sum(row[n] for row in rows), sorted(row[0] / row[n] for row in rows)
    print(f"{build}: {len(rows)} plans in {total:.0f} CPU s; {sum(row[0] for row in rows) / total:.2f} times as fast ({ratios[0]:.2f} to {ratios[-1]:.2f})")
