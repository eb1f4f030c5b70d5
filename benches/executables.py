#!/usr/bin/env python3
"""The cost of executables in the simulator, as ratios to the same work on this machine's own kernel.

    benches/executables.py PROGRAM

It needs the packages of examples/executables, `unshare` and `ip`.
The native clusters run in a network namespace of their own.
"""

import json
import os
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

WRITES = 3000
IDLE_SECONDS = 600
JAVA = "/usr/lib/jvm/java-17-openjdk-amd64"
JARS = "/usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar"

# Four connections each wait 10 ms between two writes, so both sides take about as long by their own clock.
CLIENT = """
import base64, http.client, json, sys, threading, time

def etcd(member):
    connection = http.client.HTTPConnection(member, 2379, timeout=5)
    def write(key):
        text = base64.b64encode(key.encode()).decode()
        connection.request("POST", "/v3/kv/put", json.dumps({"key": text, "value": text}).encode())
        answer = connection.getresponse()
        answer.read()
        assert answer.status == 200
    return write

def zookeeper(member):
    from kazoo.client import KazooClient
    client = KazooClient(member)
    client.start(60)
    return lambda key: client.create("/" + key)

def work(number):
    for _ in range(100):
        try:
            write = globals()[sys.argv[1]](members[number % 3])
            write(f"first-{number}-{time.time()}")
            break
        except Exception:
            time.sleep(0.5)
    for index in range(int(sys.argv[2]) // 4):
        write(f"key-{number}-{index}")
        time.sleep(0.01)
    done.append(number)

members, done = sys.argv[3:], []
threads = [threading.Thread(target=work, args=[number]) for number in range(4)]
[thread.start() for thread in threads]
[thread.join() for thread in threads]
assert len(done) == 4
"""

# A member's command and files, from its number, the addresses of all, and its directory.
Member = Callable[[int, list[str], str], tuple[list[str], dict[str, str]]]


def etcd(number: int, members: list[str], home: str) -> tuple[list[str], dict[str, str]]:
    own, cluster = members[number], ",".join(f"n{n}=http://{member}:2380" for n, member in enumerate(members))
    urls = [f"--{flag}-client-urls=http://{own}:2379" for flag in ("listen", "advertise")]
    urls += [f"--{flag}-peer-urls=http://{own}:2380" for flag in ("listen", "initial-advertise")]
    return ["/usr/bin/etcd", f"--name=n{number}", f"--data-dir={home}/data", f"--initial-cluster={cluster}", *urls], {}


def zookeeper(number: int, members: list[str], home: str) -> tuple[list[str], dict[str, str]]:
    lines = ["tickTime=500", "initLimit=10", "syncLimit=5", "admin.enableServer=false", f"dataDir={home}"]
    lines += ["clientPort=2181", f"clientPortAddress={members[number]}"]
    lines += [f"server.{n + 1}={member}:2888:3888" for n, member in enumerate(members)]
    main = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
    files = {f"{home}/zoo.cfg": "\n".join(lines), f"{home}/myid": str(number + 1)}
    return [f"{JAVA}/bin/java", "-Xmx256m", "-cp", JARS, main, f"{home}/zoo.cfg"], files


STORES: dict[str, tuple[Member, list[str]]] = {
    "etcd": (etcd, ["/usr/bin/etcd"]),
    "zookeeper": (zookeeper, [JAVA, "/usr/share/java/*.jar", "/usr/lib/python3/dist-packages/kazoo"]),
}


def memory(pid: int) -> int:
    """The proportional set size of a process and its descendants, in KiB."""
    try:
        lines = Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
        children = " ".join(path.read_text() for path in Path(f"/proc/{pid}/task").glob("*/children"))
    except OSError:
        return 0
    own = sum(int(line.split()[1]) for line in lines if line.startswith("Pss:"))
    return own + sum(memory(int(child)) for child in children.split())


def measure(command: list[str]) -> tuple[float, float, int]:
    """CPU seconds, wall-clock seconds and the most MiB."""
    before, began, most = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]), time.monotonic(), 0
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        while process.poll() is None:
            most = max(most, memory(process.pid))
            time.sleep(0.25)
    if process.returncode:
        sys.exit(f"error: {command} ended with {process.returncode}")
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before, time.monotonic() - began, most >> 10


def native(store: str, home: str) -> None:
    """Runs in the namespace."""
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    members, servers = ["127.0.0.2", "127.0.0.3", "127.0.0.4"], []
    try:
        for number in range(3):
            os.mkdir(f"{home}/{store}{number}")
            command, files = STORES[store][0](number, members, f"{home}/{store}{number}")
            for path, text in files.items():
                Path(path).write_text(text)
            servers.append(subprocess.Popen(command, stderr=subprocess.DEVNULL))
        subprocess.run(["/usr/bin/python3", "-c", CLIENT, store, str(WRITES), *members], check=True)
    finally:
        for server in servers:
            server.kill()
            server.wait()


def simulated(program: str, store: str, home: str, writes: int, idle: int) -> tuple[float, float, int]:
    member, paths = STORES[store]
    # The first host of a simulation is the harness's.
    members, servers = ["10.0.0.2", "10.0.0.3", "10.0.0.4"], []
    for number in range(3):
        command, files = member(number, members, "/data")
        servers.append({"hosts": [f"n{number}"], "command": command, "files": files})
    client = {"hosts": ["client"], "command": ["python3", "-c", CLIENT, store, str(writes), *members], "within": "10m"}
    python = ["/usr/bin/python3", "/usr/lib/python3.*", "/usr/lib/python3/dist-packages/six.py", "/usr/bin/true"]
    scenario = {"name": store, "image": {"paths": paths + python}, "servers": servers, "setup": [client]}
    scenario |= {"for": f"{max(1, 1000 * idle)}ms", "checks": [{"hosts": ["client"], "command": ["true"]}]}
    Path(f"{home}/scenario.yaml").write_text(json.dumps(scenario))
    # In this seed all hosts are close to each other, as they are on loopback.
    return measure([program, "run", f"{home}/scenario.yaml", "--seed", "16", "--quiet"])


def main() -> None:
    if sys.argv[1:2] == ["--native"]:
        return native(*sys.argv[2:])
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as home:
        for store in STORES:
            real = measure(["unshare", "--map-root-user", "--net", sys.executable, __file__, "--native", store, home])
            own = simulated(sys.argv[1], store, home, WRITES, 0)
            for name, unit, index in [("CPU", "s", 0), ("memory", "MiB", 2)]:
                ratio = own[index] / real[index]
                print(f"{store}, {name}: {own[index]:.1f} {unit}, native {real[index]:.1f} {unit}: {ratio:.2f} times")
        boot, idle = (simulated(sys.argv[1], "zookeeper", home, 0, seconds)[1] for seconds in (0, IDLE_SECONDS))
        print(f"zookeeper, idle: {IDLE_SECONDS / (idle - boot):.0f} times faster than real time")


main()
