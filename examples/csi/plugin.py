"""plugin.py DATA_DIRECTORY: a CSI node plugin that is its own registrar. It needs grpcio, mount and bindfs.

A volume is a directory of the node. With the attribute `fuse`, a FUSE daemon serves that directory.
"""

import os
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc  # type: ignore[import-not-found, import-untyped, unused-ignore]

NAME = "shelf.example.org"
ENDPOINT = Path(f"/var/lib/kubelet/plugins/{NAME}/csi.sock")
REGISTRATION = Path(f"/var/lib/kubelet/plugins_registry/{NAME}-reg.sock")
STAGE_UNSTAGE_VOLUME = 1

# The fields of a message of Protocol Buffers, by their numbers in csi.proto.
Message = dict[int, list[bytes | int]]


def take_varint(data: bytes) -> tuple[int, bytes]:
    length = next(place for place, byte in enumerate(data) if byte < 0x80) + 1
    return sum((byte & 0x7F) << 7 * place for place, byte in enumerate(data[:length])), data[length:]


def decode(data: bytes) -> Message:
    message: Message = {}
    while data:
        tag, data = take_varint(data)
        number, data = take_varint(data)
        if tag & 7:
            message.setdefault(tag >> 3, []).append(data[:number])
            data = data[number:]
        else:
            message.setdefault(tag >> 3, []).append(number)
    return message


def field(number: int, value: str | bytes | int) -> bytes:
    """Every number and every length in these answers fits into one byte."""
    if isinstance(value, int):
        return bytes([number << 3, value])

    data = value.encode() if isinstance(value, str) else value
    return bytes([number << 3 | 2, len(data)]) + data


def text(message: Message, number: int) -> str:
    return "".join(value.decode() for value in message.get(number, []) if isinstance(value, bytes))


def strings(message: Message, number: int) -> dict[str, str]:
    entries = [decode(entry) for entry in message.get(number, []) if isinstance(entry, bytes)]
    return {text(entry, 1): text(entry, 2) for entry in entries}


def is_mounted(path: str) -> bool:
    return any(line.split()[4] == path for line in Path("/proc/self/mountinfo").read_text().splitlines())


def unmount(path: str) -> None:
    while is_mounted(path):
        subprocess.run(["umount", path], check=True)


def stage(request: Message) -> bytes:
    directory = Path(sys.argv[1], text(request, 1))
    staging = text(request, 3)
    if strings(request, 5).get("password") != os.environ.get("PASSWORD"):
        raise PermissionError("wrong password")

    if not directory.exists():
        directory.mkdir()
        os.sync()
    if not is_mounted(staging):
        program = ["bindfs"] if "fuse" in strings(request, 6) else ["mount", "--bind"]
        subprocess.run([*program, directory, staging], check=True)
    return b""


def publish(request: Message) -> bytes:
    target = text(request, 4)

    if not is_mounted(target):
        os.makedirs(target, exist_ok=True)
        access = "ro" if request.get(6) == [1] else "rw"
        subprocess.run(["mount", "--bind", "-o", access, text(request, 3), target], check=True)
    print("published for", strings(request, 8)["csi.storage.k8s.io/pod.name"], flush=True)
    return b""


def release(request: Message) -> bytes:
    unmount(text(request, 2))
    return b""


def node_info(_: Message) -> bytes:
    node = os.environ["NODE"]
    topology = field(1, field(1, f"{NAME}/node") + field(2, node))
    return field(1, node) + field(3, topology)


def serve(socket: Path, service: str, methods: dict[str, Callable[[Message], bytes]]) -> grpc.Server:
    def handler(method: Callable[[Message], bytes]) -> grpc.RpcMethodHandler:
        return grpc.unary_unary_rpc_method_handler(lambda request, _: method(decode(request)))

    socket.parent.mkdir(exist_ok=True)
    socket.unlink(missing_ok=True)

    handlers = {name: handler(method) for name, method in methods.items()}
    server = grpc.server(ThreadPoolExecutor(1), [grpc.method_handlers_generic_handler(service, handlers)])
    server.add_insecure_port(f"unix:{socket}")
    server.start()
    return server


def main() -> None:
    node_service = {
        "NodeGetInfo": node_info,
        "NodeGetCapabilities": lambda _: field(1, field(1, field(1, STAGE_UNSTAGE_VOLUME))),
        "NodeStageVolume": stage,
        "NodePublishVolume": publish,
        "NodeUnpublishVolume": release,
        "NodeUnstageVolume": release,
    }
    registration: dict[str, Callable[[Message], bytes]] = {
        "GetInfo": lambda _: field(1, "CSIPlugin") + field(2, NAME) + field(3, str(ENDPOINT)) + field(4, "1.0.0"),
        "NotifyRegistrationStatus": lambda _: b"",
    }

    # A server stops once nothing refers to it.
    servers = [serve(ENDPOINT, "csi.v1.Node", node_service)]
    servers.append(serve(REGISTRATION, "pluginregistration.Registration", registration))
    while servers:
        time.sleep(3600)


main()
