#!/usr/bin/env python3
"""Measures the real cache. Usage: .ci/lib/servers benches/mount.py STORMGLASS [mounts] [appends] [files] [directory]

mounts     Stormglass, rclone and s3fs on one MinIO, each with its cache on disk
appends    the cost of appending 100 bytes to a stored file of 16 MiB and of 1 GB, until `close` returns
files      the cost of the last 10,000 of 100,000 small files against the first, from 40 writers
directory  lists, backs up and restores a directory of 400,000 objects

CPU time is that of the daemons: for Stormglass the mount, three masters and the worker. MinIO and the reader are not counted.
"""

import contextlib
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

PROGRAM = os.path.abspath(sys.argv[1])
ENDPOINT = os.environ["AWS_ENDPOINT_URL"]
REMOTE = f":s3,provider=Minio,env_auth=true,endpoint='{ENDPOINT}':plain/bench"
MIB = 1 << 20
LARGE = 512


def until(done):
    end = time.monotonic() + 600
    while not done():
        assert time.monotonic() < end, "timed out"
        time.sleep(0.2)


def cpu(pids):
    ticks = (Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13] for pid in pids)
    return sum(int(tick) for pair in ticks for tick in pair) / os.sysconf("SC_CLK_TCK")


def exact_cpu(pids):
    """The same from the processes' CPU clocks, which are not rounded to ticks."""
    return sum(time.clock_gettime(~int(pid) << 3 | 2) for pid in pids)


def cost(pids, work):
    """CPU seconds and seconds of one piece of work."""
    before, began = cpu(pids), time.monotonic()
    work()
    return max(cpu(pids) - before, 0.01), time.monotonic() - began


def peak_mb(pid):
    return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) * 1024 // 10**6


@contextlib.contextmanager
def running(*command):
    with open("said", "w") as said:
        process = subprocess.Popen(command, stdout=said, stderr=said)
    try:
        yield process
    finally:
        process.terminate()
        process.wait()


@contextlib.contextmanager
def stormglass(*args):
    """Gives the processes by name."""
    with running(PROGRAM, "up", "--mount", "mnt", *args) as up:
        until(lambda: "\nready" in Path("said").read_text() or up.poll() is not None)
        assert up.poll() is None, Path("said").read_text()
        yield dict(re.findall(r"(\S+) +pid (\d+)", Path("said").read_text()))
        assert "started again" not in Path("said").read_text(), Path("said").read_text()


@contextlib.contextmanager
def other(*command):
    os.makedirs("mnt", exist_ok=True)
    with running(*command) as process:
        until(lambda: os.path.ismount("mnt") or process.poll() is not None)
        assert process.poll() is None, Path("said").read_text()
        yield {"mount": process.pid}


def read(path):
    """Reads it through the daemon, not from the kernel's cache of the mount."""
    with open(path, "rb", buffering=0) as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        assert sum(map(len, iter(lambda: file.read(MIB), b""))) == LARGE * MIB


def write(folder, count):
    os.mkdir(folder)
    for n in range(count):
        Path(f"{folder}/{n}").write_bytes(bytes(4096))


def unpersisted():
    urls = re.findall(r"master-.*(http\S+)", Path("said").read_text())
    return any("unpersisted_files 0\n" not in subprocess.check_output(["curl", "-fs", url], text=True) for url in urls)


def mounts():
    Path("large").write_bytes(os.urandom(MIB) * LARGE)
    subprocess.run(["rclone", "-q", "copy", "large", REMOTE], check=True)
    contenders = {
        "stormglass": stormglass("--store", "s3://plain/bench"),
        "rclone": other("rclone", "mount", REMOTE, "mnt", "--vfs-cache-mode=full", "--cache-dir=rclone", "--vfs-write-back=0s"),
        "s3fs": other("s3fs", "plain:/bench", "mnt", "-f", "-o", f"url={ENDPOINT},use_path_request_style,use_cache=s3fs"),
    }
    print("| per CPU second (per second) | warm reads, MiB | cold reads, MiB | 4 KiB files written | `stat` | peak MB |\n|---|---|---|---|---|---|")
    for name, contender in contenders.items():
        with contender as pids:
            mount, pids, folder = pids["mount"], pids.values(), f"mnt/{name}"
            cold = cost(pids, lambda: read("mnt/large"))
            time.sleep(3)
            warm = map(statistics.median, zip(*(cost(pids, lambda: read("mnt/large")) for _ in range(7))))
            written = cost(pids, lambda: (write(folder, 2000), until(lambda: not unpersisted())))
            # Past the second for which the kernel keeps attributes.
            time.sleep(2)
            stat = cost(pids, lambda: [os.stat(f"{folder}/{n}") for n in range(2000)])
            cells = [(LARGE, warm), (LARGE, cold), (2000, written), (2000, stat)]
            print(f"| {name} |", " ".join(f"{n / busy:,.0f} ({n / wall:,.0f}) |" for n, (busy, wall) in cells), f"{peak_mb(mount)} |", flush=True)


def appends():
    sizes = [16 * MIB, 10**9]
    os.mkdir("logs")
    for size in sizes:
        with open(f"logs/{size}", "wb") as file:
            file.truncate(size)

    def append(size):
        with open(f"mnt/{size}", "ab") as file:
            file.write(bytes(100))

    with stormglass("--data", "appends", "--store", "logs") as pids:
        for size in sizes:
            costs = []
            for _ in range(10):
                before, began = exact_cpu(pids.values()), time.monotonic()
                append(size)
                costs.append((time.monotonic() - began, exact_cpu(pids.values()) - before))
                until(lambda: not unpersisted())
            (cold, _), (wall, busy) = costs[0], map(statistics.median, zip(*costs[1:]))
            print(f"an append to {size:,} bytes: {cold:.2f} s uncached; then {wall * 1000:.1f} ms and {busy * 1000:.1f} CPU ms;",
                  f"the mount's peak is {peak_mb(pids['mount'])} MB", flush=True)


def files():
    with stormglass("--data", "files") as pids:
        def batch(n):
            with ThreadPoolExecutor(40) as writers:
                list(writers.map(lambda writer: write(f"mnt/{n}-{writer}", 250), range(40)))
            until(lambda: not unpersisted())

        costs = [cost(pids.values(), lambda: batch(n))[0] for n in range(10)]
    print(f"CPU seconds for each 10,000 files: {', '.join(f'{c:.1f}' for c in costs)}; last / first: {costs[-1] / costs[0]:.2f}", flush=True)


def directory():
    count = 400_000
    os.makedirs("objects/many")
    for n in range(count):
        Path(f"objects/many/part-{n:08}.parquet").touch()
    listed = lambda config: subprocess.check_output([PROGRAM, "fs", "--config", config, "ls", "/many"]).count(b"\n")
    with stormglass("--data", "directory", "--store", "objects") as pids:
        began = time.monotonic()
        assert len(os.listdir("mnt/many")) == count
        print(f"listed in {time.monotonic() - began:.0f} s")
        subprocess.run([PROGRAM, "fs", "--config", "directory/server.json", "admin", "backup", os.getcwd(), "--local"], check=True)
        print("peak MB:", {name: peak_mb(pid) for name, pid in pids.items()})
    os.rename("objects", "gone")
    (backup,) = Path().glob("*backup*")
    subprocess.run([PROGRAM, "serve", "init", "--masters", "127.0.0.1:19998", "new"], check=True, capture_output=True)
    with running(PROGRAM, "serve", "master", "--id=1", "--config=new/server.json", "--data=restored", f"--restore={backup}") as master:
        assert listed("new/server.json") == count
        print(f"restored from {backup.stat().st_size // 10**6} MB; peak MB: {peak_mb(master.pid)}")


with tempfile.TemporaryDirectory() as scratch:
    os.chdir(scratch)
    for part in sys.argv[2:] or ["mounts", "appends", "files", "directory"]:
        {"mounts": mounts, "appends": appends, "files": files, "directory": directory}[part]()
