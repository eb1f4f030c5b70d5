"""The functions of the scripts for real Docker. A script gets only those that it uses; see library.rs."""

from __future__ import annotations

import argparse
import base64
import bisect
import contextlib
import http.client
import ipaddress
import json
import math
import os
import random
import re
import secrets
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse
from collections import Counter, deque
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

PROJECT = f"failure-{secrets.token_hex(4)}"
WORK = Path(tempfile.gettempdir(), PROJECT)
COMPOSE = ["docker", "compose", "-p", PROJECT, "-f", str(WORK / "compose.json")]
VERBOSE = "--verbose" in sys.argv
ENDING = threading.Event()
FIRST_ADDRESSES: dict[str, list[str]] = {}
CLIENT = "this machine"
RUNNER = "test-runner-1"
PASSES_IN_A_ROW = 3
MOST_INTERRUPTIONS = 100
MOST_PACKETS = 7000
SUITES: list[Tests] = []


class Inconclusive(Exception):
    """The script cannot tell whether the failure shows."""


def call(*command: str, check: bool = True) -> str:
    # In a session of its own, a command that undoes a fault outlives Ctrl-C.
    done = subprocess.run(command, capture_output=True, text=True, errors="replace", start_new_session=True)
    if check and done.returncode:
        raise Inconclusive(f"`{' '.join(command[:2])}` has failed: {done.stderr.strip()[-600:]}")
    return done.stdout


def as_root(*command: str, check: bool = True) -> str:
    if os.geteuid() and not shutil.which("sudo"):
        raise Inconclusive("it needs root, or `sudo`")
    return call(*(["sudo", "-n"] if os.geteuid() else []), *command, check=check)


def inspect(host: str) -> Any:
    return json.loads(call("docker", "inspect", f"{PROJECT}-{host}"))[0]


def is_running(host: str) -> bool:
    return bool(inspect(host)["State"]["Running"])


def secret(variable: str, masked: str) -> str:
    if variable not in os.environ:
        raise Inconclusive(f"set {variable} to this text, with its secret filled in: {masked}")
    return os.environ[variable]


def read_project(files: list[str], *options: str, variables: list[str] | None = None) -> Any:
    """Reads the compose files, and cuts every tie to the containers, ports, networks and data of this machine."""
    folders = [folder for folder in [Path.cwd(), *Path(__file__).resolve().parents] if (folder / files[0]).exists()]
    if not folders:
        raise Inconclusive(f"run it in the folder that has {files[0]}")
    if missing := set(variables or []) - set(os.environ):
        raise Inconclusive(f"the compose files need the variables {sorted(missing)}")
    os.chdir(folders[0])
    flags = [f"--file={file}" for file in files]
    project = json.loads(call("docker", "compose", *flags, *options, "config", "--format=json"))
    # A control reads the project again, so the options replace earlier ones.
    COMPOSE[6:] = [f"--project-directory={Path(files[0]).parent}", *options]

    for name, volume in project.get("volumes", {}).items():
        is_memory = volume.get("driver_opts", {}).get("type") == "tmpfs"
        project["volumes"][name] = {"driver_opts": volume["driver_opts"]} if is_memory else {}
    for name, network in project.get("networks", {}).items():
        project["networks"][name] = {"ipam": network.get("ipam", {}), "internal": network.get("internal", False)}

    for name, service in project["services"].items():
        isolate(name, service, project)
    copy_bind_mounts(project)
    for service in project["services"].values():
        for key in ["container_name", "ports", "external_links", "labels", "profiles", "pull_policy"]:
            service.pop(key, None)
    return project


def isolate(name: str, service: Any, project: Any) -> None:
    service.setdefault("image", f"{project['name']}-{name}")
    service.get("build", {}).pop("tags", None)
    service["logging"] = {"driver": "json-file"}

    # Compose leaves out an optional service whose profile is off, but keeps the references to it.
    for other in set(service.get("depends_on", {})) - set(project["services"]):
        del service["depends_on"][other]

    if "container_name" in service:
        for key, network in service.get("networks", {}).items():
            aliases = [*(network or {}).get("aliases", []), service["container_name"]]
            service["networks"][key] = {**(network or {}), "aliases": aliases}

    for other, its in project["services"].items():
        if service.get("network_mode") == f"container:{its.get('container_name')}":
            service["network_mode"] = f"service:{other}"
    shared = [service.get(key, "") for key in ["network_mode", "pid", "ipc"]] + service.get("volumes_from", [])
    if "devices" in service or any(own == "host" or own.startswith("container:") for own in shared):
        raise Inconclusive(f"`{name}` shares a device, a namespace or volumes with this machine")


def copy_bind_mounts(project: Any) -> None:
    """A bind mount that shares files with a writable one gets a copy, so that no fault hits your files."""
    mounts = [own for service in project["services"].values() for own in service.get("volumes", [])]
    binds = [(Path(own["source"].replace("$$", "$")).resolve(), own) for own in mounts if own["type"] == "bind"]
    writable = [source for source, mount in binds if not mount.get("read_only") or not source.exists()]

    for source, mount in sorted(binds, key=lambda bind: bind[0]):
        if source.exists() and not source.is_dir() and not source.is_file():
            if source != Path(os.devnull):
                raise Inconclusive(f"{source} is a socket or a device of this machine")
        elif any(source.is_relative_to(other) or other.is_relative_to(source) for other in writable):
            copy = WORK / "binds" / source.relative_to("/")
            if source.exists() and not copy.exists():
                copy.parent.mkdir(parents=True, exist_ok=True)
                call("cp", "-a", "--", str(source), str(copy))
            mount.update(source=str(copy).replace("$", "$$"), bind={"create_host_path": True})


def load_image(project: Any, archive: str, services: list[str]) -> None:
    """These services get an image that was not in Docker. Its archive lies beside this script."""
    loaded = call("docker", "load", "--quiet", "--input", str(Path(__file__).resolve().parent / archive))
    tag = f"{PROJECT}:{Path(archive).stem}"
    call("docker", "tag", loaded.split()[-1], tag)
    for service in services:
        project["services"][service].update(image=tag, pull_policy="never")
        project["services"][service].pop("build", None)


def hosts() -> list[str]:
    names = call("docker", "ps", "--all", f"--filter=label=com.docker.compose.project={PROJECT}", "--format={{.Names}}")
    return [name.removeprefix(f"{PROJECT}-") for name in names.split()]


def not_ready(jobs: list[str]) -> str | None:
    for host in hosts():
        state = inspect(host)["State"]
        status = state.get("Health", {}).get("Status", "healthy") if state["Status"] == "running" else state["Status"]
        if status != "healthy" and not (host in jobs and status == "exited" and state["ExitCode"] == 0):
            return f"`{host}` is {status}"
    return None


def lasting(problem: Callable[[], str | None], seconds: float) -> str | None:
    """The problem, unless it is gone twice in a row within this time."""
    deadline = time.monotonic() + seconds
    while True:
        found = problem() or problem()
        if not found or time.monotonic() > deadline:
            return found
        time.sleep(1)


def start(project: Any, within: float, jobs: list[str] | None = None) -> Callable[[], str | None]:
    """Returns the check that all containers are ready. A container that has exited with 0 by then is a job too."""
    print(f"starting the project {PROJECT}")
    (WORK / "compose.json").write_text(json.dumps({**project, "name": PROJECT}))
    call(*COMPOSE, "up", "--detach")

    require(lambda: next((f"`{job}` does not end" for job in jobs or [] if is_running(job)), None), within)
    require(lambda: not_ready(hosts()), within)
    FIRST_ADDRESSES.update({host: addresses(host) for host in hosts()})

    ended = [host for host in hosts() if not is_running(host)]
    return lambda: not_ready(ended)


def require(problem: Callable[[], str | None], seconds: float) -> None:
    if found := lasting(problem, seconds):
        raise Inconclusive(f"even without a fault, {found}")


def addresses(host: str, field: str = "IPAddress") -> list[str]:
    own = inspect(host)
    if own["HostConfig"]["NetworkMode"].startswith("container:"):
        own = json.loads(call("docker", "inspect", own["HostConfig"]["NetworkMode"].partition(":")[2]))[0]
    return [network[field] for network in own["NetworkSettings"]["Networks"].values() if network[field]]


def in_network(host: str, *command: str) -> str:
    """Runs a program of this machine in the network of a container. A container that is down has no network."""
    pid = inspect(host)["State"]["Pid"]
    try:
        return as_root("nsenter", f"--net=/proc/{pid}/ns/net", *command) if pid else ""
    except Inconclusive:
        if inspect(host)["State"]["Pid"] == pid:
            raise
        return ""


def listening_ports(host: str) -> list[int]:
    """Without those on a loopback address."""
    ports = set()
    for table in Path(f"/proc/{inspect(host)['State']['Pid']}/net").glob("tcp*"):
        with contextlib.suppress(OSError):
            for address, port in re.findall(r"(\w+):(\w{4}) 0+:0000 0A", table.read_text()):
                if not address.endswith(("00007F", "01000000")):
                    ports.add(int(port, 16))
    return sorted(ports)


def peers(host: str, peer: str | None) -> list[str]:
    """A container that is down has no address, and usually gets its old one back."""
    if peer is None:
        return ["0.0.0.0/0"]
    return addresses(host, "Gateway") if peer == CLIENT else addresses(peer) or FIRST_ADDRESSES[peer]


def firewall(host: str, rules: Callable[[], list[str]], seconds: float) -> None:
    """The rules hold in the network of this container only. A restart loses them, so they are then added again."""
    deadline = time.monotonic() + seconds
    added: list[str] | None = None
    while added is None or time.monotonic() < deadline and not ENDING.is_set():
        process = inspect(host)["State"]["Pid"]
        added = rules()
        for rule in added:
            in_network(host, "iptables", "-w", "-I", *rule.split())

        while time.monotonic() < deadline and not ENDING.wait(0.05):
            if inspect(host)["State"]["Pid"] != process or rules() != added:
                break
        for rule in added if inspect(host)["State"]["Pid"] == process else []:
            in_network(host, "iptables", "-w", "-D", *rule.split())


def partition(host: str, peer: str | None, seconds: float, way: str = "both", rule: str = "-j DROP") -> None:
    chains = {"in": ["INPUT ! -i lo -s"], "out": ["OUTPUT ! -o lo -d"]}
    starts = chains.get(way, chains["in"] + chains["out"])
    firewall(host, lambda: [f"{own} {address} {rule}" for own in starts for address in peers(host, peer)], seconds)


def in_turns(seconds: float, fault: Callable[[], None]) -> None:
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline and not ENDING.is_set():
        fault()


def break_dns(host: str, seconds: float, action: str) -> None:
    firewall(host, lambda: [f"OUTPUT -d 127.0.0.11 -j {action}"], seconds)


def reset_connections(host: str, peer: str | None, lose_answers_for: float = 0) -> None:
    """Each connection is closed at its server's end, so that its client gets a reset."""
    sides = [(host, peer)] + [(other, host) for other in hosts() if other != host and peer in (other, None)]
    ends = [(side, to, port) for side, other in sides for to in peers(side, other) for port in listening_ports(side)]

    def change_rules(action: str) -> None:
        for side, to, port in ends if lose_answers_for else []:
            answers = f"OUTPUT ! -o lo -d {to} -p tcp --sport {port} --tcp-flags PSH PSH -j DROP"
            in_network(side, "iptables", "-w", action, *answers.split())

    change_rules("-I")
    ENDING.wait(lose_answers_for)
    for side, to, port in ends:
        in_network(side, "ss", "-Kt", f"dst {to} and sport = :{port} and not dst 127.0.0.0/8")
    change_rules("-D")


def if_running(host: str, *command: str) -> None:
    """Another fault may have stopped the container already."""
    try:
        call("docker", *command, f"{PROJECT}-{host}")
    except Inconclusive:
        if inspect(host)["State"]["Status"] == "running":
            raise


def start_after(host: str, seconds: float) -> None:
    if not ENDING.wait(seconds) and not is_running(host):
        call("docker", "start", f"{PROJECT}-{host}")


def kill(host: str, seconds: float) -> None:
    if_running(host, "kill")
    start_after(host, seconds)


def kill_silently(host: str, seconds: float) -> None:
    """No peer learns that its connection has ended."""
    in_network(host, "iptables", "-w", "-I", "OUTPUT", "-j", "DROP")
    kill(host, seconds)


def terminate(host: str, grace: float, seconds: float) -> None:
    """The container is down for this time, from its stop signal on."""
    began = time.monotonic()
    if_running(host, "stop", "-t", str(math.ceil(grace)))
    start_after(host, began + seconds - time.monotonic())


def freeze(host: str, seconds: float) -> None:
    if_running(host, "pause")
    ENDING.wait(seconds)
    if inspect(host)["State"]["Paused"]:
        call("docker", "unpause", f"{PROJECT}-{host}")


def kill_largest_process(host: str) -> None:
    rows = [line.split() for line in call("docker", "top", f"{PROJECT}-{host}", "-o", "pid,rss").splitlines()[1:]]
    as_root("kill", "-KILL", max(rows, key=lambda row: int(row[1]))[0])
    start_after(host, 1)


def refuse_writes(host: str, seconds: float) -> None:
    mounts = [(mount["Type"], Path(mount["Source"])) for mount in inspect(host)["Mounts"]]
    volumes = [str(path) for kind, path in mounts if kind == "volume" or path.is_relative_to(WORK)]
    if not volumes:
        raise Inconclusive(f"`{host}` has no writable mount, so nothing stands in for a fault of its disk")
    find = ["find", *volumes, "(", "-type", "f", "-o", "-type", "d", ")", "-ignore_readdir_race", "-exec", "chattr"]
    try:
        as_root(*find, "+i", "{}", "+")
        ENDING.wait(seconds)
    finally:
        as_root(*find, "-i", "{}", "+", check=False)


def fix_subnets(project: Any) -> None:
    """Docker lets a container choose its address only in a subnet that was named. Docker's own choice is a free one."""
    networks = {f"{PROJECT}-{name}": own for name, own in project["networks"].items() if not own["ipam"].get("config")}
    try:
        for name, network in networks.items():
            call("docker", "network", "create", name)
            chosen = json.loads(call("docker", "network", "inspect", name))[0]["IPAM"]["Config"][0]
            network["ipam"] = {"config": [{"subnet": chosen["Subnet"]}]}
    finally:
        call("docker", "network", "rm", *networks, check=False)


def move(host: str, seconds: float) -> None:
    networks = inspect(host)["NetworkSettings"]["Networks"]
    if_running(host, "stop", "-t", str(math.ceil(seconds)))
    for name, own in networks.items():
        subnet = json.loads(call("docker", "network", "inspect", name))[0]["IPAM"]["Config"][0]["Subnet"]
        unused = [str(address) for address in ipaddress.ip_network(subnet).hosts()][:-1]
        address = random.choice([other for other in unused[len(unused) // 2 :] if other != own["IPAddress"]])
        aliases = [f"--alias={alias}" for alias in own["Aliases"] or []]
        call("docker", "network", "disconnect", name, f"{PROJECT}-{host}")
        call("docker", "network", "connect", f"--ip={address}", *aliases, name, f"{PROJECT}-{host}")
    start_after(host, seconds)


def run_in(host: str, command: list[str], may_fail: bool = False) -> None:
    done = subprocess.run(["docker", "exec", f"{PROJECT}-{host}", *command], capture_output=not VERBOSE)
    if done.returncode and not may_fail:
        raise Inconclusive(f"a command in `{host}` has exited with {done.returncode}; --verbose shows its output")


def add_test_runner(project: Any, like: str | None, image: str | None, directory: str, env: dict[str, str]) -> None:
    """The tests run in a container of their own, with the variables and the mounts of a service."""
    keys = ["image", "build", "environment", "volumes", "tmpfs", "secrets", "configs", "user", "group_add"]
    service = project["services"].get(like, {})
    runner = {key: service[key] for key in [*keys, "extra_hosts"] if key in service}
    if image:
        runner.pop("build", None)

    variables = {**runner.get("environment", {}), **{name: text.replace("$", "$$") for name, text in env.items()}}
    runner.update(image=image or runner["image"], environment=variables, working_dir=directory.replace("$", "$$"))
    runner.update(entrypoint=["sleep", "1000000"], stop_signal="SIGKILL", healthcheck={"disable": True})
    runner.update(networks=list(project.get("networks", {})), sysctls={"net.ipv4.conf.all.route_localnet": "1"})
    project["services"]["test-runner"] = runner


def cases_in(xml: str) -> list[tuple[str, str, str]]:
    """The name of each test in a JUnit report, how it has ended, and why. Any other text has none."""
    try:
        elements = list(ElementTree.fromstring(xml).iter())
    except ElementTree.ParseError:
        return []

    cases = []
    for case in [element for element in elements if element.tag.rpartition("}")[2] == "testcase"]:
        name = case.get("name", "")
        if case.get("classname", "") not in ("", name):
            name = f"{case.get('classname')}.{name}"

        # A test that has passed only when its tool ran it again has failed.
        parts = {child.tag.rpartition("}")[2]: child for child in case}
        failures = [parts[tag] for tag in ["failure", "error", "flakyFailure", "flakyError"] if tag in parts]
        if failures:
            texts = [text for failure in failures for text in [failure.get("message", ""), *failure.itertext()]]
            cases.append((name, "failed", " ".join(texts)))
        else:
            cases.append((name, "skipped" if "skipped" in parts else "passed", ""))
    return cases


def plain_words_of(text: str) -> set[str]:
    """The words of a text that have no digit. A number of three digits stays, since it is mostly a status."""
    words = [word.rstrip(".") for word in re.findall(r"[\w.]+", text)]
    return {word for word in words if re.fullmatch(r"\D+|[1-5]\d\d", word)}


class Pass:
    """What one run of the test command has shown. It has no exit code if it has not ended."""

    def __init__(self, code: int | None, cases: list[tuple[str, str, str]], output: str = "", began: float = 0):
        self.code = code
        self.cases = cases
        self.output = output
        self.began = began
        self.passed = {name for name, ending, _ in cases if ending == "passed"}
        self.is_clean = code == 0 and all(ending != "failed" for _, ending, _ in cases)

    def ending(self) -> str:
        return "the tests do not end" if self.code is None else f"the tests exit with {self.code}"


class Baseline:
    """What two passes without faults have shown. A test that has failed in one of them is left out."""

    def __init__(self, first: Pass, second: Pass):
        names = [{name for name, _, _ in own.cases} for own in (first, second)]
        words = [set(re.findall(r"[^\W_]+", " ".join(own))) for own in names]
        self.lasting_names = names[0] & names[1]
        self.lasting_words = {word for word in words[0] & words[1] if word.isalpha()}
        self.usual_output = plain_words_of(f"{first.output} {second.output}")

        self.must_pass = self.count(first, "passed") & self.count(second, "passed")
        self.may_fail = self.count(first, "failed") | self.count(second, "failed")
        self.codes = {0, first.code, second.code} - {None} if self.may_fail else {0}

    def test_of(self, name: str) -> str:
        """A name may have a fresh ID in each pass."""
        if name in self.lasting_names:
            return name
        return re.sub(r"[^\W_]+", lambda word: word[0] if word[0] in self.lasting_words else "*", name)

    def count(self, one: Pass, ending: str) -> Counter[str]:
        return Counter(self.test_of(name) for name, own, _ in one.cases if own == ending)

    def failures_in(self, one: Pass) -> dict[str, str]:
        """By test, what is wrong. The command as a whole has an empty name."""
        failures = {test: f"the test `{test}` fails" for test in self.count(one, "failed") - self.may_fail}
        for test in self.must_pass - self.count(one, "passed"):
            failures.setdefault(test, f"the test `{test}` is skipped, or has not run")

        if one.code not in self.codes and not (failures and one.cases):
            return {"": one.ending(), **failures}
        return failures

    def symptoms_of(self, one: Pass) -> set[str]:
        """All that is new in a failed pass, word by word."""
        failures = self.failures_in(one)
        symptoms = set(failures.values())

        for name, _, why in one.cases:
            if self.test_of(name) in failures:
                symptoms |= {f"{self.test_of(name)} says {word}" for word in plain_words_of(why)}
        if "" in failures:
            symptoms |= {f"it prints {word}" for word in plain_words_of(one.output) - self.usual_output}
        return symptoms


class Tests:
    """The test command. On `localhost` it reaches the published ports, and those of its service."""

    def __init__(self, command: list[str], copy: dict[str, str], ports: dict[str, str], like: str | None, limit: float):
        self.ports = ports
        self.like = like
        self.limit = limit
        self.passes = 0
        self.passes_in_a_row = 0
        self.calm_since = time.time()
        # Of the last two passes that have failed after the faults: their tests, and their symptoms.
        self.late_failures: deque[tuple[set[str], set[str]]] = deque(maxlen=2)
        SUITES.append(self)

        # With these options, pytest writes a report, and Go repeats no result from its cache.
        options = {"PYTEST_ADDOPTS": "--junitxml=/tmp/stormglass-junit.xml", "GOFLAGS": "-count=1"}
        variables = dict(line.partition("=")[::2] for line in inspect(RUNNER)["Config"]["Env"])
        flags = [f"--env={name}={option} {variables.get(name, '')}".rstrip() for name, option in options.items()]
        self.command = ["docker", "exec", *flags, f"{PROJECT}-{RUNNER}", *command]

        for source, target in copy.items():
            # Docker merges the content of a folder only if its path ends with a dot.
            content = str(Path(source).absolute()) + ("/." if Path(source).is_dir() else "")
            call("docker", "cp", "--follow-link", content, f"{PROJECT}-{RUNNER}:{target}")
        self.known_files = self.xml_files(self.root())

    def forward_ports(self) -> None:
        own = {str(port): f"{self.like}:{port}" for port in listening_ports(self.like)} if self.like else {}
        rules = ["POSTROUTING -s 127.0.0.1 ! -o lo -j MASQUERADE"]
        for port, target in {**own, **self.ports}.items():
            host, inner = target.split(":")
            for address in addresses(host)[:1]:
                rules.append(f"OUTPUT -d 127.0.0.1 -p tcp --dport {port} -j DNAT --to {address}:{inner}")
        for rule in rules:
            in_network(RUNNER, "iptables", "-w", "-t", "nat", "-I", *rule.split())

    def root(self) -> str:
        """The files of its container, whose image need not have a program that reads them."""
        return f"/proc/{inspect(RUNNER)['State']['Pid']}/root/"

    def xml_files(self, root: str) -> set[str]:
        """Each is the time of a file's last change, a space, and its path."""
        of_kernel = [word for name in ["proc", "sys"] for word in ["-path", root + name, "-prune", "-o"]]
        wanted = ["-type", "f", "-name", "*.xml", "-printf", r"%C@ %P\0"]
        return set(as_root("find", root, *of_kernel, *wanted, check=False).split("\0")) - {""}

    def take_reports(self) -> list[tuple[str, str, str]]:
        """Reads only what this pass has written, and deletes it, since some tools add to an old report."""
        root = self.root()
        files = self.xml_files(root)

        cases = []
        for path in [root + file.partition(" ")[2] for file in sorted(files - self.known_files)]:
            if own := cases_in(as_root("cat", path, check=False)):
                as_root("rm", "-f", path, check=False)
                cases += own
        self.known_files = files
        return cases

    def run(self) -> Pass:
        self.forward_ports()
        self.passes += 1
        began = time.time()
        try:
            done = subprocess.run(self.command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=self.limit)
        except subprocess.TimeoutExpired:
            call("docker", "restart", f"{PROJECT}-{RUNNER}")
            return Pass(None, self.take_reports(), began=began)

        output = done.stdout.decode(errors="replace")
        if VERBOSE:
            print(output, end="")
        return Pass(done.returncode, self.take_reports(), output, began)

    def run_until(self, packets: int) -> tuple[Pass, int]:
        """Lets so many packets with data out, and answers each later one with a reset. Returns how many went out."""
        with_data = "OUTPUT ! -d 127.0.0.0/8 -p tcp --tcp-flags PSH PSH"
        rules = [f"{with_data} -j REJECT --reject-with tcp-reset"]
        if packets:
            rules.append(f"{with_data} -m limit --limit 1/minute --limit-burst {packets} -j ACCEPT")

        for rule in rules:
            in_network(RUNNER, "iptables", "-w", "-I", *rule.split())
        one = self.run()

        # A pass that does not end has restarted its container, which has then lost the rules.
        sent = packets
        if one.code is not None:
            counters = in_network(RUNNER, "iptables", "-w", "-nvxL", "OUTPUT", "1")
            sent = min(packets, int(counters.split()[0]))
            for rule in rules:
                in_network(RUNNER, "iptables", "-w", "-D", *rule.split())

        # Only the tests have got the resets, and a server would wait for their requests for good.
        reset_connections(RUNNER, None)
        return one, sent

    def logged_since(self, began: float) -> set[str]:
        """The words that the team's services have logged, each with its container."""
        words = set()
        for host in self.own_hosts:
            command = ["docker", "logs", "--since", str(began), f"{PROJECT}-{host}"]
            logged = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT).stdout
            words |= {f"{host} logs {word}" for word in plain_words_of(logged.decode(errors="replace"))}
        return words

    def symptoms_of(self, one: Pass) -> set[str]:
        return self.baseline.symptoms_of(one) | (self.logged_since(one.began) - self.usual_log)

    def learn(self, needed: list[str], own_hosts: list[str]) -> None:
        """Runs the tests without faults. `needed` are the tests that have failed in the simulator."""
        began = time.monotonic()
        first = self.run()

        # A server may still be starting, so a failure is taken as usual only after some seconds.
        while not first.is_clean and time.monotonic() < began + (min(10, self.limit) if first.passed else self.limit):
            time.sleep(2)
            first = self.run()

        second = self.run()
        self.baseline = Baseline(first, second)
        self.own_hosts = own_hosts
        self.usual_log = self.logged_since(first.began)
        if not (first.is_clean and second.is_clean) and not (self.baseline.must_pass and self.baseline.may_fail):
            worse = second if first.is_clean else first
            raise Inconclusive(f"even without a fault, {'a test fails' if worse.code == 0 else worse.ending()}")

        left_out = sorted(self.baseline.may_fail)
        if needed and all(self.baseline.test_of(test) in left_out for test in needed):
            raise Inconclusive(f"even without a fault, the test `{needed[0]}` fails")
        if left_out:
            print(f"these tests fail without any fault, so they are left out: {left_out}")

    def use(self) -> None:
        """A pass during the faults may fail. Only the passes after the last of these count."""
        self.run()
        self.passes_in_a_row = 0
        self.calm_since = time.time()
        self.late_failures.clear()

    def problem(self) -> str | None:
        while self.passes_in_a_row < PASSES_IN_A_ROW:
            one = self.run()
            failures = self.baseline.failures_in(one)
            if not failures:
                self.passes_in_a_row += 1
                continue

            # A later pass may fail only because a service is in its trial restart.
            if one.began <= self.calm_since + self.limit or not self.late_failures:
                self.late_failures.append((set(failures), self.symptoms_of(one)))
            self.passes_in_a_row = 0
            return next(iter(failures.values()))
        return None


class Server:
    """A port of a container. Its requests go to the container's own address, and to no other."""

    def __init__(self, host: str, port: int | None = None, tls: bool = False):
        self.host = host
        self.port = port
        self.tls = tls
        self.headers: dict[str, str] = {}
        self.address: list[str] = []

    def connect(self) -> socket.socket:
        self.address = self.address or addresses(self.host)
        ports = [self.port] if self.port else listening_ports(self.host)
        usual = [port for port in ([443, 8443] if self.tls else [80, 8080]) if port in ports]
        try:
            if not self.address or not ports:
                raise ConnectionRefusedError
            self.port = (usual or ports)[0]
            return socket.create_connection((self.address[0], self.port), timeout=5)
        except OSError:
            self.address = []
            raise

    def send(self, method: str, path: str, body: str = "", **headers: str) -> tuple[int, str, Any]:
        """The status, the page and the headers of the answer. Without an answer, the status is 0."""
        try:
            with self.connect() as plain:
                client = http.client.HTTPConnection("localhost", self.port)
                client.sock = ssl._create_unverified_context().wrap_socket(plain) if self.tls else plain
                client.request(method, path, body.encode() or None, {**self.headers, **headers})
                answer = client.getresponse()
                return answer.status, answer.read().decode(errors="replace"), answer.headers
        except (OSError, http.client.HTTPException):
            return 0, "", http.client.HTTPMessage()

    def follow(self, method: str, path: str, body: str = "", **headers: str) -> tuple[int, str, Any]:
        for _ in range(5):
            status, page, said = self.send(method, path, body, **headers)
            if status not in (301, 307, 308) and not (300 <= status < 400 and method == "GET"):
                break
            target = urllib.parse.urlsplit(urllib.parse.urljoin(path, said.get("location", "")))
            path = target._replace(scheme="", netloc="").geturl()
        return status, page, said


def page_problem(server: Server, path: str, worst_status: int) -> str | None:
    status, _, _ = server.follow("GET", path)
    return None if 0 < status <= worst_status else f"`{server.host}` gives GET {status or 'no answer'}"


def port_problem(server: Server) -> str | None:
    try:
        server.connect().close()
    except OSError:
        return f"`{server.host}` takes no connection on port {server.port}"
    return None


def variable(host: str, name: str) -> str:
    """A variable of a container, or the content of a file that it has."""
    variables = dict(line.partition("=")[::2] for line in inspect(host)["Config"]["Env"])
    path = name if name.startswith("/") else variables.get(f"{name}_FILE")
    if path:
        return call("docker", "exec", f"{PROJECT}-{host}", "cat", path).rstrip("\r\n")
    if name not in variables:
        raise Inconclusive(f"`{host}` has no variable {name}")
    return str(variables[name])


def basic_login(user: str, password: str) -> str:
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


def field(page: str, names: list[str]) -> str | None:
    """The shallowest field of a JSON document with one of these names. An answer of one word is itself that field."""
    try:
        level = [json.loads(page)]
    except ValueError:
        level = []
    while level:
        objects = [own for own in level if isinstance(own, dict)]
        found = [own[name] for own in objects for name in names if isinstance(own.get(name), (str, int))]
        if found:
            return str(found[0])
        lists = [own for own in level if isinstance(own, list)] + [list(own.values()) for own in objects]
        level = [value for own in lists for value in own]
    return page.strip('"\r\n') if re.fullmatch(r'"?[\w.-]+"?\s*', page) else None


def find_id(names: list[str], page: str, headers: Any) -> str | None:
    location = headers.get("location", "").split("?")[0].rstrip("/").rpartition("/")[2]
    return (field(page, names) if page.lstrip()[:1] in "{[" or not location else None) or location or None


def log_in(names: list[str], server: Server, request: dict[str, Any]) -> str:
    """Keeps the cookies of the answer, and returns its token."""
    _, page, headers = server.follow(request["method"], request["path"], request["body"], **request["headers"])
    cookies = [cookie.split(";")[0] for cookie in headers.get_all("set-cookie", [])]
    token = field(page, names) if page.lstrip().startswith("{") or not cookies else None
    server.headers.update({"cookie": "; ".join(cookies)} if cookies else {})
    server.headers.update({"authorization": f"Bearer {token}"} if token else {})
    return token or ""


class Http:
    """Writes each key once, and reads it back."""

    def __init__(self, servers: list[Server], write: Any, read: Any, login: Any = None, find_id: Any = None):
        self.servers = servers
        self.write = write
        self.read = read
        self.login = login
        self.find_id = find_id
        self.ids: dict[str, str] = {}
        self.acknowledged: list[str] = []
        self.tried: list[str] = []
        self.token = ""
        self.usual_copies = 0

    def send(self, request: Any, key: str, may_log_in: bool = True) -> tuple[int, str, Any]:
        fields = {"KEY": key, "VALUE": f"{key}v0z", "ID": self.ids.get(key, ""), "TOKEN": self.token}
        texts = [request["path"], request["body"], *request["headers"].values()]
        path, body, *values = [re.sub(r"\$\((\w+)\)", lambda name: fields.get(name[1], name[0]), own) for own in texts]
        server = random.choice(self.servers)

        answer = server.follow(request["method"], path, body, **dict(zip(request["headers"], values, strict=True)))
        if self.login and may_log_in and (answer[0] in (401, 403) or not server.headers):
            self.token = self.login(server)
            if answer[0] in (401, 403):
                return self.send(request, key, may_log_in=False)
        return answer

    def put(self) -> tuple[str, int]:
        key = f"k{secrets.token_hex(6)}"
        self.tried.append(key)
        status, page, headers = self.send(self.write, key)
        if self.find_id and 200 <= status < 400:
            self.ids[key] = self.find_id(page, headers) or ""

        # A redirection may lead to a page for maintenance, so it counts only once the value shows.
        if 200 <= status < 300 or 300 <= status < 400 and self.copies(key):
            self.acknowledged.append(key)
        return key, status

    def copies(self, key: str) -> int | None:
        """How often the answer has the value; None after an error."""
        status, page, _ = self.send(self.read, key)
        return page.count(f"{key}v0z") if 200 <= status < 300 or status in (404, 410) else None

    def use(self) -> None:
        self.put()
        self.copies(random.choice(self.acknowledged))

    def problem(self) -> str | None:
        key, status = self.put()
        if key not in self.acknowledged:
            return f"a write gets {status or 'no answer'}"

        # A value may appear late, as behind a queue.
        if lasting(lambda: None if self.copies(key) else "missing", 10):
            return "a write is acknowledged, and no read shows it"
        self.usual_copies = self.usual_copies or self.copies(key) or 0
        return None


def read_all(load: Http, keys: list[str]) -> list[int]:
    copies = [load.copies(key) for key in keys]
    if None in copies:
        raise Inconclusive("a read gets an error after the faults")
    return [count or 0 for count in copies]


def lost_writes(load: Http, within: float) -> str | None:
    def problem() -> str | None:
        lost = read_all(load, load.acknowledged).count(0)
        return f"{lost} of {len(load.acknowledged)} acknowledged writes are lost" if lost else None

    if found := lasting(load.problem, within):
        raise Inconclusive(f"after the faults, {found}")
    return lasting(problem, within)


def doubled_writes(load: Http, within: float) -> str | None:
    if found := lasting(load.problem, within):
        raise Inconclusive(f"after the faults, {found}")
    keys = [key for key in load.tried if key in load.ids or not load.find_id]
    doubled = sum(count > load.usual_copies for count in read_all(load, keys))
    return f"{doubled} of {len(keys)} writes were applied twice" if doubled else None


def stays_broken(checks: list[Callable[[], str | None]], within: float, cured_by: list[str]) -> str | None:
    """`cured_by` has the containers whose restart has ended this failure in the simulator."""

    def problem() -> str | None:
        return next((found for check in checks if (found := check())), None)

    found = lasting(problem, within)
    if not found or not cured_by:
        return found and f"{found}, {within:g} s after the faults"

    call("docker", "restart", *[f"{PROJECT}-{host}" for host in cured_by])
    if lasting(problem, within):
        raise Inconclusive(f"{found}, but a restart of {' and '.join(cured_by)} does not help; that is another failure")
    return f"{found}, {within:g} s after the faults and until a restart of {' and '.join(cured_by)}"


class Crash:
    """Watches a container for an exit with one of these codes, and for a line with these words."""

    def __init__(self, host: str, codes: list[int], words: str):
        self.host = host
        self.codes = codes
        self.words = ".*".join(map(re.escape, words.split()))
        self.since = str(time.time())
        self.seen: set[int] = set()

    def watch(self) -> None:
        """Docker keeps only its latest events, so this must run during the faults too."""
        period = ["--since", self.since, "--until", str(time.time() + 1)]
        filters = [f"--filter=container={PROJECT}-{self.host}", "--filter=event=die"]
        events = call("docker", "events", *period, *filters, "--format={{json .Actor}}")
        self.seen.update(int(json.loads(line)["Attributes"]["exitCode"]) for line in events.splitlines())

    def problem(self, seconds: float) -> str | None:
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            self.watch()
            logs = ["docker", "logs", "--since", self.since, f"{PROJECT}-{self.host}"]
            logged = subprocess.run(logs, stdout=subprocess.PIPE, stderr=subprocess.STDOUT).stdout
            has_exited = not self.codes or self.seen & set(self.codes)
            if has_exited and re.search(self.words, logged.decode(errors="replace")):
                return f"`{self.host}` has crashed"

        if inspect(self.host)["State"]["Status"] != "running":
            raise Inconclusive(f"`{self.host}` is down, but with another exit code or message than in the simulator")
        return None


def under_load(loads: list[Callable[[], Any]], faults: list[tuple[float, str, Callable[[], None]]]) -> None:
    """Each fault begins so many seconds after the load. The load ends a second after the last fault."""
    is_over = threading.Event()

    def repeat(load: Callable[[], Any]) -> None:
        while not is_over.wait(0.05):
            load()

    def inject(delay: float, name: str, fault: Callable[[], None]) -> None:
        if not ENDING.wait(delay):
            print(f"  at {delay:g} s: {name}")
            fault()

    with ThreadPoolExecutor(len(loads) + len(faults)) as pool:
        running = [pool.submit(repeat, load) for load in loads]
        try:
            for injected in [pool.submit(inject, *fault) for fault in faults]:
                injected.result()
            time.sleep(1)
        except BaseException:
            ENDING.set()
            raise
        finally:
            is_over.set()
    for load in running:
        load.result()


def clean_up() -> None:
    if (WORK / "compose.json").exists():
        print(call(*COMPOSE, "logs", "--tail=30", check=False) if VERBOSE else "", end="")
        call(*COMPOSE, "down", "--volumes", "--timeout=0", check=False)
    for tag in call("docker", "images", "--format={{.Repository}}:{{.Tag}}", PROJECT, check=False).split():
        call("docker", "rmi", tag, check=False)

    # A container may have left files of its own users in the copies of bind mounts.
    shutil.rmtree(WORK, ignore_errors=True)
    if WORK.exists() and shutil.which("sudo"):
        as_root("rm", "-rf", "--", str(WORK), check=False)
    if WORK.exists():
        print(f"only root can remove {WORK}")


class Control:
    """Runs the tests without faults in new projects, and raises `Inconclusive` once they have failed in the same way.

    Repeated passes can reach a limit, as one of logins. An interrupted pass can leave data behind that fails the next.
    """

    def __init__(self, prepare: Callable[[], Any], under_faults: Tests):
        self.prepare = prepare
        self.passes = under_faults.passes
        self.suspects = under_faults.late_failures[-1][0]

        # What only one of two passes has shown may be a fresh name.
        symptoms = [own for _, own in under_faults.late_failures]
        self.unexplained = set.intersection(*symptoms)
        self.all_symptoms = set.union(*symptoms)

    def begin_project(self) -> None:
        clean_up()
        WORK.mkdir(mode=0o700)
        self.prepare()
        self.tests = SUITES[-1]

    def keeps_failing(self) -> bool:
        """Runs a pass, and one more after a failure. What those show explains the same symptoms under the faults."""
        symptoms = []
        for _ in range(2):
            one = self.tests.run()
            failed = set(self.tests.baseline.failures_in(one))
            if not failed:
                return False
            symptoms.append(self.tests.symptoms_of(one))

        # If the same tests fail with an error that they lack under the faults, they fail for another reason.
        if failed != self.suspects or symptoms[0] & symptoms[1] <= self.all_symptoms:
            self.unexplained -= symptoms[0] | symptoms[1]
        if not self.unexplained:
            self.excuse()
        return True

    def excuse(self) -> None:
        test = min(self.suspects)
        subject = f"the test `{test}`" if test else "the command"
        raise Inconclusive(f"{subject} fails in the same way without any fault; let it clean up, or raise its limit")

    def spares_suspects(self, packets: int) -> bool:
        """Interrupts a pass, and judges the next. Returns whether the suspected tests had ended before."""
        interrupted, _ = self.tests.run_until(packets)
        failed = set(self.tests.baseline.failures_in(interrupted))

        # One leftover would hide the next.
        if self.keeps_failing():
            self.begin_project()
        return not failed & self.suspects

    def run(self) -> None:
        print(f"control: {self.passes} passes of the tests without faults, and then interrupted ones")
        self.begin_project()
        if self.suspects <= set(self.tests.baseline.may_fail):
            self.excuse()

        _, last = self.tests.run_until(MOST_PACKETS)
        while self.tests.passes < self.passes:
            self.keeps_failing()

        self.begin_project()
        if last > MOST_INTERRUPTIONS:
            last = bisect.bisect(range(last), False, key=self.spares_suspects)
        for packets in range(max(0, last - MOST_INTERRUPTIONS), last):
            self.spares_suspects(packets)


def run_control(prepare: Callable[[], Any]) -> None:
    if SUITES[-1].late_failures:
        Control(prepare, SUITES[-1]).run()


def main(prepare: Callable[[], Callable[[], str | None]], attempts: int, control: Any = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--attempts", type=int, default=attempts, help="how often the faults come (%(default)s)")
    parser.add_argument("--verbose", action="store_true", help="print the output of tests and containers, unmasked")
    attempts = max(parser.parse_args().attempts, 1)

    for number in [signal.SIGTERM, signal.SIGHUP]:
        signal.signal(number, signal.default_int_handler)
    WORK.mkdir(mode=0o700)
    try:
        attempt = prepare()
        for count in range(1, attempts + 1):
            print(f"attempt {count} of {attempts}")
            if found := attempt():
                if control:
                    control()
                print(f"THE FAILURE SHOWED: {found}")
                return 1
        print("the failure did not show")
        return 0
    except (Exception, KeyboardInterrupt) as error:
        print(f"inconclusive: {error if isinstance(error, Inconclusive) else repr(error)}")
        return 2
    finally:
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        with contextlib.suppress(OSError):
            clean_up()
