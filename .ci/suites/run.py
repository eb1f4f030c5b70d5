#!/usr/bin/python3
"""Runs CPython's and Go's own tests on Linux and in the simulator: `run.py PROGRAM [SUITE...]`.

Of the tests that pass on Linux, 98 % must pass in the simulator. Each other test must have asked for a feature that
the run names as absent, or must be listed in `limits.txt`.

It needs root. The tests on Linux have namespaces of their own, with only loopback. SUITES_WORK names a folder that
keeps the Go binaries and the results on Linux for the next run.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterable
from dataclasses import asdict, dataclass, field
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path

HERE = Path(__file__).resolve().parent
LEAST_SHARE = 0.98
SUITES = {
    "CPython": """test_os test_posix test_socket test_select test_selectors test_poll test_epoll test_threading
        test_subprocess test_signal test_mmap test_fcntl test_shutil test_tempfile test_time test_resource test_pty
        test_asyncio.test_streams test_asyncio.test_sock_lowlevel test_asyncio.test_subprocess
        test_asyncio.test_unix_events test_asyncio.test_sendfile test_ssl test_multiprocessing_fork""".split(),
    "Go": "os os/exec os/signal net net/http syscall time sync".split(),
}
PACKAGES = ["python3", "libpython3.11-testsuite", "netbase", "tzdata", "unzip", "zip"]
ENV = {"PATH": "/usr/bin:/bin", "HOME": "/root", "LANG": "C.UTF-8", "GOMAXPROCS": "2"}
# Of those that a Docker container has.
CAPABILITIES = "chown dac_override fowner fsetid kill setgid setuid setpcap net_bind_service sys_chroot setfcap".split()
ISOLATE = """
    ip link set lo up
    echo nameserver 127.0.0.1 >"$TMPDIR/resolv.conf"
    mount --bind "$TMPDIR/resolv.conf" /etc/resolv.conf
    mount -t tmpfs none /dev/shm
    mount -t tmpfs none /run
    mount -t tmpfs -o ro none /sys/fs/cgroup
    "$@"
    exit
"""
# Runtimes make these calls in any test, and do without them. So they explain no failure.
PROBES = re.compile(r"`prctl`|protocol 262")


@dataclass
class Result:
    verdict: str = "ends the run"
    text: list[str] = field(default_factory=list)
    refused: list[str] = field(default_factory=list)


def parse(lines: Iterable[str]) -> dict[str, Result]:
    """Reads the driver's output, or a trace that has it."""
    results = {}
    current = Result()

    for line in lines:
        if found := re.search(r"@@ start (.*)", line):
            current = results[found[1]] = Result()
        elif found := re.search(r"@@ text (.*)", line):
            current.text.append(found[1])
        elif found := re.search(r"@@ end (\w+)", line):
            current.verdict = found[1]
        elif (found := re.search(r"\sunsupported\W+(`.*)", line)) and not PROBES.search(line):
            current.refused.append(found[1])
    return results


@cache
def go_root() -> Path:
    return Path(subprocess.check_output(["go", "env", "GOROOT"], text=True).strip())


@dataclass
class Suite:
    name: str
    work: Path

    def file(self, suffix: str) -> Path:
        return self.work / f"{self.name.replace('/', '_')}.{suffix}"

    def save(self, suffix: str, results: dict[str, Result]) -> None:
        self.file(suffix).write_text(json.dumps(results, default=asdict, indent=1))

    def arguments(self) -> list[str]:
        """Returns the driver's arguments. Builds a Go suite if necessary."""
        if self.name in SUITES["CPython"]:
            return ["python", self.name]

        binary = self.work / "bin" / self.file("test").name
        if not binary.exists():
            for folder in [self.name, "testdata"]:
                shutil.copytree(go_root() / "src" / folder, self.work / "src" / folder, dirs_exist_ok=True)
            env = {**os.environ, "CGO_ENABLED": "0", "GOTOOLCHAIN": "local"}
            subprocess.check_call(["go", "test", "-c", "-vet=off", "-o", binary, self.name], cwd=self.work, env=env)
        return ["go", str(binary), str(self.work / "src" / self.name)]

    def passing_on_linux(self) -> list[str]:
        if not self.file("linux.json").exists():
            command = ["unshare", "-nmuipf", "--kill-child", "--mount-proc", "sh", "-ec", ISOLATE, "sh"]
            command += ["setpriv", "--inh-caps=-all", "--bounding-set=" + ",+".join(["-all", *CAPABILITIES])]
            command += ["python3", str(HERE / "driver.py"), "all", *self.arguments()]
            with tempfile.TemporaryDirectory() as folder:
                os.chmod(folder, 0o1777)
                output = subprocess.check_output(command, env={**ENV, "TMPDIR": folder}, stdin=subprocess.DEVNULL)
            self.save("linux.json", parse(output.decode(errors="replace").splitlines()))

        results = json.loads(self.file("linux.json").read_text())
        return [name for name, result in results.items() if result["verdict"] == "pass"]

    def scenario(self, names: list[str]) -> dict[str, object]:
        arguments = self.arguments()
        paths = ["/etc/passwd", "/etc/group"]
        if self.name in SUITES["Go"]:
            paths += [*arguments[1:], str(self.work / "src/testdata"), *map(str, go_root().glob("lib/time"))]

        command = ["python3", "/suite/driver.py", "/suite/names", *arguments]
        return {
            "name": "suite",
            "image": {"packages": PACKAGES, "paths": paths},
            "files": {"/suite/driver.py": {"from": str(HERE / "driver.py")}, "/suite/names": "\n".join(names)},
            "env": {**ENV, "TMPDIR": "/tmp"},
            "servers": [{"hosts": ["idle"], "command": ["sleep", "100000"]}],
            "for": "1ms",
            "checks": [{"hosts": ["box"], "within": "24h", "command": command}],
        }

    def simulate(self, program: str, names: list[str]) -> dict[str, Result]:
        results: dict[str, Result] = {}

        # After a test that ends the run, another run takes the tests that are left.
        while left := [name for name in names if name not in results]:
            self.file("yaml").write_text(json.dumps(self.scenario(left)))
            self.file("trace").write_text("")
            command = [program, "run", str(self.file("yaml")), "--timeout", "50m", "--trace", str(self.file("trace"))]
            ran = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

            with self.file("trace").open(errors="replace") as trace:
                new = parse(trace)
            self.file("trace").unlink()
            if not new:
                sys.exit(f"error: {self.name} does not start:\n{ran.stdout}")

            if ran.returncode != 0:
                last = list(new.values())[-1]
                last.verdict = Result.verdict
                last.text += ran.stdout.splitlines()[:6]
            results |= new

        self.save("simulated.json", results)
        return results


def explain(name: str, result: Result) -> str | None:
    """Says why a test does not pass. `limits.txt` has headings, each followed by indented patterns of tests."""
    limit = None
    for line in (HERE / "limits.txt").read_text().splitlines():
        if not line.startswith(" "):
            limit = line
        elif fnmatchcase(name, line.strip()):
            return limit

    if result.refused:
        return "refused " + "; ".join(sorted(set(result.refused)))
    return None


def judge(language: str, suites: list[Suite], program: str) -> bool:
    passed = 0
    total = 0
    unexplained = 0

    for suite in suites:
        names = suite.passing_on_linux()
        if not names:
            sys.exit(f"error: no test of {suite.name} passes on Linux")
        total += len(names)

        for name, result in suite.simulate(program, names).items():
            if result.verdict == "pass":
                passed += 1
            elif reason := explain(name, result):
                print(f"{suite.name}: {name}: {reason}", flush=True)
            else:
                unexplained += 1
                print(f"{suite.name}: {name}: UNEXPLAINED {result.verdict}", *result.text, sep="\n    ", flush=True)

    print(f"{language}: {passed} of {total} pass ({passed / total:.1%}); {unexplained} unexplained", flush=True)
    is_whole = len(suites) == len(SUITES[language])
    return unexplained == 0 and (passed >= LEAST_SHARE * total or not is_whole)


def main() -> int:
    known = SUITES["CPython"] + SUITES["Go"]
    wanted = sys.argv[2:] or known
    if len(sys.argv) < 2 or not set(wanted) <= set(known):
        sys.exit(f"{__doc__}\nSuites: {' '.join(known)}")

    code = 0
    with tempfile.TemporaryDirectory() as folder:
        # Some tests start their binary as another user.
        os.chmod(folder, 0o755)
        work = Path(os.environ.get("SUITES_WORK", folder)).resolve()
        work.mkdir(parents=True, exist_ok=True)

        for language, names in SUITES.items():
            suites = [Suite(name, work) for name in names if name in wanted]
            if suites and not judge(language, suites, sys.argv[1]):
                code = 1
    return code


if __name__ == "__main__":
    sys.exit(main())
