"""Stands in for three kubelets and a driver of zonal disks, beside a real control plane. It runs no container.

A pod starts a second after its disks are attached. The command `true` or `false` ends it, a readiness probe of `false` keeps it
unready, and a preStop `sleep` delays its end.
"""

import http.client
import json
import os
import ssl
import threading
import time
import traceback
from pathlib import Path

PLANE = Path(os.environ["PLANE"])
ZONES = {"node-a": "z1", "node-b": "z1", "node-c": "z2"}
DRIVER, ZONE = "disk.csi.stormglass.dev", "topology.kubernetes.io/zone"
STORAGE = "/apis/storage.k8s.io/v1"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
TLS = ssl.create_default_context(cafile=PLANE / "cert")
AUTH = {"Authorization": "Bearer " + (PLANE / "token").read_text().strip()}

first_seen, renewed, addresses = {}, {}, {}


def connect():
    return http.client.HTTPSConnection("127.0.0.1", 6443, context=TLS)


def now(fraction=""):
    return time.strftime(f"%Y-%m-%dT%H:%M:%S{fraction}Z", time.gmtime())


def call(method, path, body):
    media = "application/strategic-merge-patch+json" if method == "PATCH" else "application/json"
    connection.request(method, path, json.dumps(body), {**AUTH, "Content-Type": media})
    response = connection.getresponse()
    text = response.read().decode()
    if response.status >= 300:
        print(method, path, text, flush=True)


def watch(path):
    """A map by (namespace, name) that follows the API server."""
    objects = {}

    def follow():
        own = connect()
        own.request("GET", path + "?watch=1&resourceVersion=0&timeoutSeconds=86400", headers=AUTH)
        for event in map(json.loads, own.getresponse()):
            meta = event["object"]["metadata"]
            key = meta.get("namespace"), meta["name"]
            if event["type"] == "DELETED":
                del objects[key]
            else:
                objects[key] = event["object"]

    threading.Thread(target=follow, daemon=True).start()
    return objects


def seconds_since(*event):
    return time.time() - first_seen.setdefault(event, time.time())


def is_ready(thing):
    return any(c["type"] == "Ready" and c["status"] == "True" for c in thing["status"].get("conditions", []))


def disks(pod):
    names = [v["persistentVolumeClaim"]["claimName"] for v in pod["spec"].get("volumes", []) if "persistentVolumeClaim" in v]
    bound = [claims.get((pod["metadata"]["namespace"], name), {}).get("spec", {}).get("volumeName", "pvc-") for name in names]
    return {f"kubernetes.io/csi/{DRIVER}^{name}" for name in bound if name.startswith("pvc-")}


def node_status():
    room = {"cpu": "4", "memory": "16Gi", "pods": "110", "ephemeral-storage": "100Gi"}
    healthy = {"Ready": "True", "MemoryPressure": "False", "DiskPressure": "False", "PIDPressure": "False"}
    conditions = [
        {"type": kind, "status": status, "reason": "Kubelet" + kind, "lastHeartbeatTime": now(), "lastTransitionTime": now()}
        for kind, status in healthy.items()
    ]
    return {"capacity": room, "allocatable": room, "nodeInfo": {"kubeletVersion": "v1.34.3"}, "conditions": conditions}


def register(name):
    labels = {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux", ZONE: ZONES[name]}
    managed = {"volumes.kubernetes.io/controller-managed-attach-detach": "true"}
    call("POST", "/api/v1/nodes", {"metadata": {"name": name, "labels": labels, "annotations": managed}, "status": node_status()})
    driver = {"name": DRIVER, "nodeID": name, "topologyKeys": [ZONE]}
    call("POST", f"{STORAGE}/csinodes", {"metadata": {"name": name}, "spec": {"drivers": [driver]}})
    # A node whose lease was first seen without a time is marked unreachable despite its renewals.
    lease = {"holderIdentity": name, "leaseDurationSeconds": 40, "renewTime": now(".000000")}
    call("POST", LEASES, {"metadata": {"name": name}, "spec": lease})


def kubelet(name):
    node = nodes.get((None, name))
    if not node:
        return register(name)
    if time.time() - renewed.get(name, 0) >= 10:
        renewed[name] = time.time()
        call("PATCH", f"{LEASES}/{name}", {"spec": {"renewTime": now(".000000")}})
    own = [pod for pod in list(pods.values()) if pod["spec"].get("nodeName") == name]
    in_use = sorted({disk for pod in own if pod["status"]["phase"] in ("Pending", "Running") for disk in disks(pod)})
    if not is_ready(node) or in_use != node["status"].get("volumesInUse", []):
        call("PATCH", f"/api/v1/nodes/{name}/status", {"status": {**node_status(), "volumesInUse": in_use}})
    for pod in own:
        sync_pod(pod, {volume["name"] for volume in node["status"].get("volumesAttached", [])})


def sync_pod(pod, attached):
    meta, main, phase = pod["metadata"], pod["spec"]["containers"][0], pod["status"]["phase"]
    path, uid = f"/api/v1/namespaces/{meta['namespace']}/pods/{meta['name']}", meta["uid"]
    finished = phase in ("Succeeded", "Failed")

    def report(phase, ready, state):
        conditions = ("Initialized", True), ("Ready", ready), ("ContainersReady", ready)
        status = {
            "phase": phase,
            "startTime": pod["status"].get("startTime", now()),
            "conditions": [{"type": kind, "status": str(holds), "lastTransitionTime": now()} for kind, holds in conditions],
            "containerStatuses": [
                {"name": c["name"], "image": c["image"], "imageID": "", "ready": ready, "restartCount": 0, "state": state}
                for c in pod["spec"]["containers"]
            ],
        }
        if phase != "Pending":
            number = addresses.setdefault(uid, len(addresses))
            status["podIP"] = f"10.244.{number // 250}.{number % 250 + 1}"
        call("PATCH", path + "/status", {"metadata": {"uid": uid}, "status": status})

    def finish(code):
        ended = {"exitCode": code, "reason": "Error" if code else "Completed", "finishedAt": now()}
        report("Failed" if code else "Succeeded", False, {"terminated": ended})

    ready = main.get("readinessProbe", {}).get("exec", {}).get("command") != ["false"]
    if "deletionTimestamp" in meta:
        delay = main.get("lifecycle", {}).get("preStop", {}).get("sleep", {}).get("seconds", 0.5)
        if finished and meta["deletionGracePeriodSeconds"]:
            call("DELETE", path, {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}})
        elif not finished and seconds_since(uid, "deleted") >= min(delay, meta["deletionGracePeriodSeconds"]):
            finish(0)
    elif "containerStatuses" not in pod["status"]:
        report("Pending", False, {"waiting": {"reason": "ContainerCreating"}})
    elif finished or phase == "Pending" and not (disks(pod) <= attached and seconds_since(uid, "mounted") >= 1):
        pass
    elif main.get("command") in (["true"], ["false"]):
        finish(int(main["command"] == ["false"]))
    elif phase == "Pending" or is_ready(pod) != ready:
        report("Running", ready, {"running": {"startedAt": now()}})


def provision(claim, node, name):
    meta, spec = claim["metadata"], claim["spec"]
    policy = classes[None, spec["storageClassName"]]["reclaimPolicy"]
    zone = {"matchExpressions": [{"key": ZONE, "operator": "In", "values": [ZONES[node]]}]}
    volume = {
        "capacity": spec["resources"]["requests"],
        "accessModes": spec["accessModes"],
        "storageClassName": spec["storageClassName"],
        "persistentVolumeReclaimPolicy": policy,
        "claimRef": {key: meta[key] for key in ("namespace", "name", "uid")},
        "csi": {"driver": DRIVER, "volumeHandle": name},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [zone]}},
    }
    annotations = {"pv.kubernetes.io/provisioned-by": DRIVER}
    call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": name, "annotations": annotations}, "spec": volume})


def driver():
    for claim in list(claims.values()):
        node = claim["metadata"].get("annotations", {}).get("volume.kubernetes.io/selected-node")
        name = "pvc-" + claim["metadata"]["uid"]
        if node and "volumeName" not in claim["spec"] and (None, name) not in volumes:
            provision(claim, node, name)
    for (_, name), volume in list(volumes.items()):
        deletes = "csi" in volume["spec"] and volume["spec"]["persistentVolumeReclaimPolicy"] == "Delete"
        if deletes and volume["status"].get("phase") == "Released":
            call("DELETE", f"/api/v1/persistentvolumes/{name}", {})
    for (_, name), attachment in list(attachments.items()):
        if not attachment["status"]["attached"]:
            call("PATCH", f"{STORAGE}/volumeattachments/{name}/status", {"status": {"attached": True}})


connection = connect()
nodes, pods, claims, volumes = (watch("/api/v1/" + kind) for kind in ("nodes", "pods", "persistentvolumeclaims", "persistentvolumes"))
attachments, classes = watch(f"{STORAGE}/volumeattachments"), watch(f"{STORAGE}/storageclasses")
call("POST", f"{STORAGE}/csidrivers", {"metadata": {"name": DRIVER}, "spec": {}})
while True:
    try:
        for name in ZONES:
            kubelet(name)
        driver()
    except (OSError, http.client.HTTPException):
        traceback.print_exc()
        connection = connect()
    time.sleep(0.25)
