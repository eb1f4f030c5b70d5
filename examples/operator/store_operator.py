"""An operator for Kopf. A Store gets a ConfigMap, a Service and a StatefulSet, and loses the claims it has outgrown."""

import asyncio
import logging
import ssl
from pathlib import Path
from typing import Any

import aiohttp
import kopf

Object = dict[str, Any]

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
STORES = "/apis/example.org/v1/namespaces/default/stores"
SETS = "/apis/apps/v1/namespaces/default/statefulsets"
CORE = "/api/v1/namespaces/default"
PAUSE_SECONDS = 2


class Api:
    def __init__(self) -> None:
        tls = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")
        self.session = aiohttp.ClientSession(
            "https://kubernetes.default.svc",
            connector=aiohttp.TCPConnector(ssl=tls),
            headers={"Authorization": f"Bearer {(ACCOUNT / 'token').read_text()}"},
            timeout=aiohttp.ClientTimeout(total=10),
        )

    async def call(self, method: str, path: str, body: Object | None = None, media: str = "json") -> Object:
        """Returns an empty object for one that does not exist."""
        headers = {"Content-Type": f"application/{media}"}

        async with self.session.request(method, path, json=body, headers=headers) as response:
            if response.status == 404:
                return {}
            response.raise_for_status()
            return dict(await response.json())

    async def apply(self, collection: str, store: Object, fields: Object) -> Object:
        """Creates or updates the object that has the name of the Store, and belongs to that Store."""
        name = store["metadata"]["name"]
        owner = {"apiVersion": store["apiVersion"], "kind": "Store", "name": name, "uid": store["metadata"]["uid"]}
        body = {"metadata": {"name": name, "ownerReferences": [owner]}, **fields}

        path = f"{collection}/{name}?fieldManager=store-operator&force=true"
        return await self.call("PATCH", path, body, "apply-patch+yaml")


def stateful_set(name: str, replicas: int) -> Object:
    container = {
        "name": "store",
        "image": "store",
        "command": ["busybox", "httpd", "-f", "-p", "8080", "-h", "/data"],
        "envFrom": [{"configMapRef": {"name": name}}],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    }
    pod = {"containers": [container], "terminationGracePeriodSeconds": 1}
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}

    spec = {
        "replicas": replicas,
        "serviceName": name,
        "podManagementPolicy": "Parallel",
        "selector": {"matchLabels": {"store": name}},
        "template": {"metadata": {"labels": {"store": name}}, "spec": pod},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
    }
    return {"apiVersion": "apps/v1", "kind": "StatefulSet", "spec": spec}


async def delete_surplus_claims(api: Api, name: str, replicas: int) -> None:
    claims = await api.call("GET", f"{CORE}/persistentvolumeclaims?labelSelector=store={name}")

    for claim in claims["items"]:
        metadata = claim["metadata"]
        if int(metadata["name"].rsplit("-", 1)[1]) >= replicas and "deletionTimestamp" not in metadata:
            options = {"preconditions": {"uid": metadata["uid"]}}
            await api.call("DELETE", f"{CORE}/persistentvolumeclaims/{metadata['name']}", options)


async def reconcile(api: Api, name: str) -> None:
    # The Store in an event may be old. This read gets the newest one.
    store = await api.call("GET", f"{STORES}/{name}")
    if not store:
        return

    replicas = store["spec"]["replicas"]
    status = {"replicas": replicas, "observedGeneration": store["metadata"]["generation"]}
    if store.get("status") == status:
        return

    # Each step can be repeated, so it does not matter where an earlier attempt has ended.
    config = {"apiVersion": "v1", "kind": "ConfigMap", "data": {"REPLICAS": str(replicas)}}
    service = {"apiVersion": "v1", "kind": "Service", "spec": {"clusterIP": "None", "selector": {"store": name}}}
    await api.apply(f"{CORE}/configmaps", store, config)
    await api.apply(f"{CORE}/services", store, service)
    members = await api.apply(SETS, store, stateful_set(name, replicas))

    # A claim may go only after its pod has gone.
    while members and not has_scaled(members):
        await asyncio.sleep(PAUSE_SECONDS)
        members = await api.call("GET", f"{SETS}/{name}")
    await delete_surplus_claims(api, name, replicas)

    await api.call("PATCH", f"{STORES}/{name}/status", {"status": status}, "merge-patch+json")


def has_scaled(members: Object) -> bool:
    is_current = members["status"].get("observedGeneration") == members["metadata"]["generation"]
    return bool(is_current and members["status"]["replicas"] == members["spec"]["replicas"])


@kopf.on.startup()
async def configure(settings: kopf.OperatorSettings, memo: kopf.Memo, **_: Any) -> None:
    # The operator has rights in its own namespace only.
    settings.scanning.disabled = True
    settings.posting.enabled = False
    memo.api = Api()


@kopf.on.event("example.org", "stores")
async def on_store(name: str | None, memo: kopf.Memo, **_: Any) -> None:
    while name:
        try:
            return await reconcile(memo.api, name)
        except (aiohttp.ClientError, asyncio.TimeoutError) as error:
            logging.warning("cannot reconcile %s: %r", name, error)
            await asyncio.sleep(PAUSE_SECONDS)
