#!/usr/bin/env python3
"""The CPU seconds of the main features, on a small and on a large input.

    benches/features.py PROGRAM [ROW...]

A ROW selects the rows whose name has that text. The application needs Debian's redis-server, python3-redis and
python3-pytest. The rows of `cargo test` build this checkout first, which is not timed.
"""

import json
import os
import shlex
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

CHECKOUT = Path(__file__).resolve().parent.parent
MANIFESTS = CHECKOUT / "scenarios/manifests"
FEW_TESTS = 2
MANY_TESTS = 80
# A storm may end in an expected unavailability, or in a loss that its scenario accepts.
ENDS_OF_STORM = (0, 12, 20)

# With the argument `forgetful`, it does not load its script again after a restart of Redis.
SERVICE = """
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

import redis

db = redis.Redis("db", socket_timeout=2)
count = db.register_script("return redis.call('incr', KEYS[1])")
digest = db.script_load(count.script)


class Counter(BaseHTTPRequestHandler):
    def do_POST(self):
        value = db.evalsha(digest, 1, self.path) if "forgetful" in sys.argv else count([self.path])
        self.send_response(200)
        self.end_headers()
        self.wfile.write(str(value).encode())


HTTPServer(("", 8000), Counter).serve_forever()
"""
TESTS = """
from urllib.request import urlopen

import pytest


def add(counter):
    return int(urlopen(f"http://localhost:8000/{counter}", b"", timeout=5).read())


@pytest.mark.parametrize("counter", range(COUNT))
def test_a_counter_rises(counter):
    assert add(counter) < add(counter)
"""


@dataclass(frozen=True)
class Row:
    """Its commands are the arguments of the program, or begin with `cargo`."""

    name: str
    small: str
    large: str
    # Any other exit code means that the feature has not done its work.
    codes: tuple[int, ...] = (0,)


def of_application(feature: str, command: str, codes: tuple[int, ...] = (0,)) -> Row:
    return Row(f"application: {feature}", command.replace("SIZE", "few"), command.replace("SIZE", "many"), codes)


ROWS = [
    Row("cache: run", "run goosefs-leader-crash --seed 31", "run jindo-storm-on-kubernetes --seed 31", ENDS_OF_STORM),
    Row(
        "cache: run --report",
        "run goosefs-leader-crash --seed 31 --report run.html",
        "run jindo-storm-on-kubernetes --seed 31 --report run.html",
        ENDS_OF_STORM,
    ),
    Row("cache: check", "check goosefs-leader-crash --seed 31", "check jindo-storm-on-kubernetes --seed 31"),
    Row(
        "cache: hunt of 4 storms",
        "hunt tachyon-storm --seeds 31..35 --jobs 1",
        "hunt jindo-storm-on-kubernetes --seeds 31..35 --jobs 1",
    ),
    Row(
        "cache: assess",
        f"assess {MANIFESTS}/goosefs/dataset.yaml {MANIFESTS}/goosefs/runtime.yaml --seeds 0..1 --only leader-killed",
        f"assess {MANIFESTS}/goosefs/dataset.yaml {MANIFESTS}/goosefs/runtime.yaml --seeds 0..1",
    ),
    Row(
        "cache: shrink",
        "shrink goosefs-leader-crash.yaml --jobs 1 --out small.yaml --for 1h",
        "shrink goosefs-leader-pod-deleted.yaml --jobs 1 --out small.yaml --for 1h",
    ),
    Row(
        "cache: shell",
        "shell goosefs-leader-crash --seed 31 --at 30s -c 'goosefs fs masterInfo'",
        "shell jindo-storm-on-kubernetes --seed 31 --at 120s -c 'kubectl get pods'",
    ),
    of_application("new", "new shop --from SIZE/compose-correct.yaml --tests 'python3 -m pytest tests'"),
    of_application("run", "run SIZE/correct.yaml --seed 31"),
    of_application("check", "check SIZE/correct.yaml --seed 31"),
    of_application("hunt of 4 storms", "hunt SIZE/correct.yaml --seeds 32..36 --jobs 1"),
    of_application("enumerate", "enumerate SIZE/correct.yaml --seed 31 --shard 1/2 --jobs 1"),
    of_application("run that fails", "run SIZE/forgetful.yaml", codes=(11,)),
    of_application("shrink", "shrink SIZE/forgetful.yaml --jobs 1 --out small.yaml --for 1h"),
    of_application("explain", "explain SIZE/forgetful.yaml --jobs 1 --runs 2"),
    of_application("script", "script SIZE/forgetful.yaml --out shop.py"),
    of_application("shell", "shell SIZE/forgetful.yaml --at end --host db -c 'redis-cli ping'"),
    Row("cargo test: scenario files", "cargo test --package cache-failover", "cargo test --test scenarios"),
    Row("cargo test: Rust services", "cargo test --package openraft-log", "cargo test --package replicated-kv"),
]


def write_application(folder: Path, tests: int) -> None:
    for path, text in {"app/counter.py": SERVICE, "tests/test_counter.py": TESTS.replace("COUNT", str(tests))}.items():
        (folder / path).parent.mkdir(parents=True)
        (folder / path).write_text(text)

    restart = [
        {"freeze": {"target": "db", "for": "2s"}},
        {"wait": "8s"},
        {"terminate": {"target": "db", "for": "1s"}},
        {"wait": "8s"},
        {"partition": {"from": "web", "to": "db", "for": "2s"}},
    ]
    variants: dict[str, dict[str, object]] = {"correct": {"storm": {}}, "forgetful": {"steps": restart}}

    for name, faults in variants.items():
        web = {"image": "web", "command": f"python3 /app/counter.py {name}", "volumes": ["./app:/app:ro"]}
        db = {"image": "redis", "command": "redis-server --appendonly yes --protected-mode no"}
        services = {"web": {**web, "restart": "always"}, "db": {**db, "restart": "always"}}
        (folder / f"compose-{name}.yaml").write_text(json.dumps({"services": services}))

        scenario = {
            "name": name,
            "compose": f"compose-{name}.yaml",
            "images": {
                "redis": {"packages": ["redis-server"], "workdir": "/data"},
                "web": {"packages": ["python3", "python3-redis", "python3-pytest"]},
            },
            "filesystem": "ext4",
            "write_back": True,
            "dependencies": ["db"],
            "tests": {"command": "python3 -m pytest tests", "service": "web", "copy": ["tests"]},
            "for": "30s",
        }
        (folder / f"{name}.yaml").write_text(json.dumps(scenario | faults))


def write_failing_caches(folder: Path) -> None:
    """Each is a built-in scenario, with a last step that fails."""
    for name in ("goosefs-leader-crash.yaml", "goosefs-leader-pod-deleted.yaml"):
        text = (CHECKOUT / "scenarios" / name).read_text().replace("- manifests/", f"- {MANIFESTS}/")
        (folder / name).write_text(text + "  - expect: {output: {contains: [nothing prints this]}}\n")


def cpu_seconds(program: str, command: str, codes: tuple[int, ...], folder: Path) -> float:
    words = shlex.split(command)
    if words[0] == "cargo":
        folder = CHECKOUT
        subprocess.run([*words, "--quiet", "--no-run"], cwd=folder, check=True)
    else:
        words.insert(0, program)

    with tempfile.TemporaryFile() as output:
        variables = os.environ | {"STORMGLASS_DOCKER": ""}
        child = subprocess.Popen(words, cwd=folder, env=variables, stdout=output, stderr=output)
        _, status, used = os.wait4(child.pid, 0)
        child.returncode = os.waitstatus_to_exitcode(status)

        if child.returncode not in codes:
            output.seek(0)
            sys.exit(f"error: `{command}` has exited with {child.returncode}\n{output.read().decode()[-2000:]}")
    return used.ru_utime + used.ru_stime


def main(program: str, *names: str) -> None:
    print(f"{'feature':32} {'small':>8} {'large':>8}")

    for row in ROWS:
        if names and not any(name in row.name for name in names):
            continue

        times = []
        for command in (row.small, row.large):
            # In a folder of its own, a hunt resumes no earlier one.
            with tempfile.TemporaryDirectory() as scratch:
                write_application(Path(scratch, "few"), FEW_TESTS)
                write_application(Path(scratch, "many"), MANY_TESTS)
                write_failing_caches(Path(scratch))
                times.append(cpu_seconds(os.path.abspath(program), command, row.codes, Path(scratch)))
        print(f"{row.name:32} {times[0]:8.1f} {times[1]:8.1f}", flush=True)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(*sys.argv[1:])
