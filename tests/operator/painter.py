"""A small operator for the checks of `.ci/real-programs/operator-cases`. Its custom resource is the ConfigMap `order`.

Usage: painter.py HABIT [RESOURCE]. Its paint is a Secret, or an object of that resource.
Each habit with a bug has a correct twin. A habit runs once a second.
"""

import hashlib
import http.client
import json
import os
import ssl
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

Object = dict[str, Any]

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
STARTED = time.monotonic()
ORDER = "configmaps/order"
RESOURCE = sys.argv[2] if len(sys.argv) > 2 else "secrets"
PAINT = f"{RESOURCE}/paint"

server = http.client.HTTPSConnection(
    os.environ["KUBERNETES_SERVICE_HOST"], context=ssl.create_default_context(cafile=ACCOUNT / "ca.crt"), timeout=5
)


def send(method: str, path: str, body: Object | None = None) -> Object:
    """The answer is empty if the API server refuses."""
    media_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
    headers = {"Authorization": f"Bearer {(ACCOUNT / 'token').read_text()}", "Content-Type": media_type}
    group = "apis/apps" if path.startswith("statefulsets") else "api"
    server.request(method, f"/{group}/v1/namespaces/default/{path}", json.dumps(body) if body else None, headers)

    response = server.getresponse()
    answer: Object = json.load(response)
    return answer if response.status < 300 else {}


def from_cache(path: str) -> Object:
    return send("GET", f"{path}?resourceVersion=0")


def colour_of(order: Object) -> str:
    return str(order["data"]["colour"])


def create(resource: str, name: str, colour: str) -> None:
    content: Object = {}
    if resource == "secrets":
        content = {"stringData": {"password": os.urandom(8).hex()}}
    elif resource == "statefulsets":
        labels = {"app": name}
        template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "wall", "image": "wall"}]}}
        content = {"spec": {"selector": {"matchLabels": labels}, "template": template}}

    send("POST", resource, {"metadata": {"name": name, "labels": {"colour": colour}}, **content})


def replace_blindly(order: Object) -> None:
    """A bug: it deletes whatever has the name of the Secret that its cache shows."""
    paint = from_cache(PAINT)
    if not paint:
        create(RESOURCE, "paint", colour_of(order))
    elif paint["metadata"]["labels"]["colour"] != colour_of(order):
        send("DELETE", PAINT)


def replace_by_uid(order: Object) -> None:
    """It is safe against a stale Secret, but not against a stale order beside a current Secret."""
    paint = from_cache(PAINT)
    if not paint:
        create(RESOURCE, "paint", colour_of(order))
    elif paint["metadata"]["labels"]["colour"] != colour_of(order):
        send("DELETE", PAINT, {"preconditions": {"uid": paint["metadata"]["uid"]}})


def replace_carefully(order: Object) -> None:
    if send("GET", ORDER) == order:
        replace_by_uid(order)


def keep_while_blue(order: Object) -> None:
    """It is correct, although a stale view lets it make the Secret once more."""
    paint = from_cache(PAINT)
    if colour_of(order) == "blue" and not paint:
        create(RESOURCE, "paint", "blue")
    elif colour_of(order) != "blue" and paint:
        send("DELETE", PAINT, {"preconditions": {"uid": paint["metadata"]["uid"]}})


def keep_while_blue_and_drop_brush(order: Object) -> None:
    """A bug beside that: it deletes by name the brush that a blue order does not need."""
    keep_while_blue(order)

    brush = from_cache("configmaps/brush")
    if colour_of(order) == "blue":
        send("DELETE", "configmaps/brush")
    elif not brush:
        create("configmaps", "brush", "any")


def draw_password_at_each_start(order: Object) -> None:
    """A bug: a restart gives the Secret a new password."""
    keep_while_blue(order)

    paint = from_cache(PAINT)
    if paint and time.monotonic() < STARTED + 1:
        send("PATCH", PAINT, {"stringData": {"password": os.urandom(8).hex()}})


def make_both_at_once(order: Object) -> None:
    """A bug: it takes the first object as proof of the second."""
    if colour_of(order) == "blue" and not send("GET", "configmaps/primer"):
        print("priming")
        create("configmaps", "primer", "blue")
        create("configmaps", "coat", "blue")


def make_both_and_repair_late(order: Object) -> None:
    """It is correct, but it looks for the second object only after three silent minutes."""
    make_both_at_once(order)
    if time.monotonic() > STARTED + 180 and send("GET", "configmaps/primer"):
        create("configmaps", "coat", "blue")


def restart_pod_at_each_start(order: Object) -> None:
    """A bug: its own restart makes it delete a pod that is ready."""
    keep_while_blue(order)
    if time.monotonic() < STARTED + 1:
        send("DELETE", "pods/paint-0")


def note_version(order: Object) -> None:
    """It is correct. One label is derived from the version of the order."""
    labels = {"seen": hashlib.sha256(order["metadata"]["resourceVersion"].encode()).hexdigest()[:16]}
    if not send("PATCH", "configmaps/note", {"metadata": {"labels": labels}}):
        create("configmaps", "note", "any")


def give_up_at_an_error(order: Object) -> None:
    """It is correct, since the kubelet starts it again."""
    keep_while_blue(order)
    if not send("GET", ORDER):
        sys.exit("cannot read the order")


def give_up_after_a_restart(order: Object) -> None:
    """A bug: it cannot start beside its own Secret, whatever the API server answers."""
    if time.monotonic() < STARTED + 1 and send("GET", PAINT):
        sys.exit("the paint exists")
    keep_while_blue(order)


def overstep(order: Object) -> None:
    """A bug: its role does not cover one of its objects."""
    keep_while_blue(order)
    create("serviceaccounts", "helper", "any")


def dawdle(order: Object) -> None:
    """It is correct, but it looks at the order only twice a minute."""
    create("configmaps", "easel", "any")
    keep_while_blue(order)
    time.sleep(30)


def main() -> None:
    habit: Callable[[Object], None] = globals()[sys.argv[1]]

    while True:
        try:
            if order := from_cache(ORDER):
                habit(order)
        except (OSError, ValueError, http.client.HTTPException):
            server.close()
        time.sleep(1)


main()
