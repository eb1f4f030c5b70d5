#!/usr/bin/env python3
"""CPU seconds that a hunt needs to find a planted bug, from an empty corpus.

  benches/hunt.py RESULTS.jsonl tuning|reported|BUG,... NAME=STORMGLASS [NAME=STORMGLASS ...]

Each build hunts each bug three times, on one core, with `--corpus` if it has that option and its NAME is not `plain`.
TRIALS and CAP, in CPU seconds, override the defaults. A failure is a find if its plan file fails alone with
the bug and passes without it. The time of a trial is that of the hunt before the failing run, of that plan, and of its control run. A trial
that reaches the cap counts as the cap. The first build is the baseline. The same command resumes: RESULTS has one line for each trial.
"""

import json
import math
import os
import random
import re
import resource
import signal
import statistics
import subprocess
import sys
import tempfile
from concurrent.futures import ProcessPoolExecutor, as_completed
from pathlib import Path

CAP = int(os.environ.get("CAP", 300))
TRIALS = int(os.environ.get("TRIALS", 3))
# Of the bugs in docs/results/planted-bugs.md, those that the storms of cefd1c3 are slow to find.
BUGS = """finished-pod-keeps-disk files-renumbered half-install-taken-for-whole deposed-writer append-repeated late-pin
kubelet-forgets-containers installed-unsaved unsynced-block snapshot-ahead retry-as-new block-name-unsynced block-names-trusted
vote-not-durable unverified-block election-node-stays""".split()
random.Random(1).shuffle(BUGS)
HALVES = {"tuning": BUGS[:8], "reported": BUGS[8:]}


def cpu(pid):
    """Of a process and of its children that have ended."""
    return sum(map(int, Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:15])) / os.sysconf("SC_CLK_TCK")


def replay(program, plan, text):
    """Whether the plan ends as it declares, and its CPU seconds."""
    plan.write_text(text)
    spent = lambda: sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    before = spent()
    ran = subprocess.run([program, "run", plan, "--quiet", "--format", "junit"], capture_output=True, text=True)
    assert "<testcase" in ran.stdout, ran.stderr
    return not re.search("<(failure|error)", ran.stdout), spent() - before


def confirm(program, folder):
    """CPU seconds of the plan and its control run; None if the bug is not the cause."""
    plan = folder / f"{folder.name}.yaml"
    # The saved plan expects its violation; a storm does not.
    text = re.sub(r"(?m)^verdict:.*\n(?: .*\n)*", "verdict: by_budget\n", plan.read_text())
    passed, first = replay(program, plan, text)
    clean, second = replay(program, plan, re.sub(r"(?m)^planted:.*\n", "", text))
    return first + second if clean and not passed else None


def trial(name, program, bug, number):
    learns = name != "plain" and "--corpus" in subprocess.check_output([program, "hunt", "--help"], text=True)
    with tempfile.TemporaryDirectory() as folder:
        # Naming the storms leaves the regression scenarios out.
        command = [program, "hunt", "scenarios/storms", "--plant", bug, "--for", "1h", "--jobs", "1", "--format", "json", "--quiet"]
        command += ["--seed-base", str(100_000 * (number + 1) + 1000 * sum(bug.encode())), "--failures", f"{folder}/found"]
        hunt = subprocess.Popen(command + learns * ["--corpus", f"{folder}/corpus"], stdout=subprocess.PIPE, text=True)
        spent, found, runs = 0, None, 0
        try:
            for runs, run in enumerate(map(json.loads, hunt.stdout), 1):
                if run.get("failure") and run["verdict"] != "over_budget":
                    hunt.send_signal(signal.SIGSTOP)
                    if (last := confirm(program, Path(folder, "found", run["failure"]))) is not None:
                        spent, found = spent + last, run
                        break
                    hunt.send_signal(signal.SIGCONT)
                if (spent := cpu(hunt.pid)) >= CAP:
                    break
        finally:
            hunt.terminate()
            hunt.send_signal(signal.SIGCONT)
            hunt.communicate()
    assert found or spent >= CAP, f"{' '.join(command)} ended early"
    found = found["failure"] if spent < CAP else None
    return {"build": name, "bug": bug, "trial": number, "seconds": round(min(spent, CAP), 2), "runs": runs, "found": found}


def main(results, which, *builds):
    builds, bugs = dict(build.split("=", 1) for build in builds), HALVES.get(which) or which.split(",")
    Path(results).touch()
    done = {(row["build"], row["bug"], row["trial"]): row for row in map(json.loads, Path(results).read_text().splitlines())}
    due = [(name, builds[name], bug, n) for n in range(TRIALS) for bug in bugs for name in builds if (name, bug, n) not in done]
    with ProcessPoolExecutor(int(os.environ.get("JOBS", os.cpu_count()))) as pool, open(results, "a", buffering=1) as log:
        for task in as_completed([pool.submit(trial, *one) for one in due]):
            row = task.result()
            done[row["build"], row["bug"], row["trial"]] = row
            print(json.dumps(row), file=log)

    rows = lambda name, bug: [done[name, bug, n] for n in range(TRIALS)]
    logs = lambda name, bug: [math.log(row["seconds"]) for row in rows(name, bug)]
    cell = lambda name, bug: ", ".join(f"{row['seconds']:.0f}" if row["found"] else "missed" for row in rows(name, bug))
    print("| bug |", " | ".join(builds), "|\n|---|" + "---|" * len(builds))
    for bug in bugs:
        print(f"| `{bug}` |", " | ".join(cell(name, bug) for name in builds), "|")
    means = {name: statistics.mean(value for bug in bugs for value in logs(name, bug)) for name in builds}
    print("| geometric mean |", " | ".join(f"{math.exp(mean):.1f}" for mean in means.values()), "|")
    baseline, *others = builds
    for name in others if TRIALS > 1 else []:
        # The standard error from the spread between the trials of each bug.
        error = math.sqrt(sum(statistics.variance(logs(one, bug)) for one in (baseline, name) for bug in bugs) / TRIALS) / len(bugs)
        low, ratio, high = (math.exp(means[baseline] - means[name] + side * 2 * error) for side in (-1, 0, 1))
        print(f"\n{baseline} / {name}: {ratio:.2f} ({low:.2f} to {high:.2f}, two standard errors)")


if __name__ == "__main__":
    main(*sys.argv[1:]) if len(sys.argv) > 3 else sys.exit(__doc__)
