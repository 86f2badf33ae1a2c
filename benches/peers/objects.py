"""The objects that the scenarios create."""

import asyncio
from collections.abc import Iterable

from http2 import Connection
from support.api import Json

CORE = "/api/v1/namespaces/default"
PODS = f"{CORE}/pods"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
ROLE_BINDINGS = "/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"


def template(app: str, **spec: Json) -> Json:
    container = {
        "name": "main",
        "image": "file:///bin/sleep",
        "args": ["3600"],
        "env": [{"name": "MODE", "value": "bench"}],
        "ports": [{"containerPort": 8080}],
        "resources": {"requests": {"cpu": "1m", "memory": "8Mi"}},
    }
    return {"metadata": {"labels": {"app": app}}, "spec": {"containers": [container], **spec}}


def pod(name: str, app: str, **spec: Json) -> Json:
    whole = {"apiVersion": "v1", "kind": "Pod", **template(app, **spec)}
    whole["metadata"]["name"] = name
    return whole


def deployment(name: str, replicas: int) -> Json:
    selector = {"matchLabels": {"app": name}}
    spec = {"replicas": replicas, "selector": selector, "template": template(name)}
    return {"metadata": {"name": name}, "spec": spec}


def service(name: str, **spec: Json) -> Json:
    spec |= {"selector": {"app": name}, "ports": [{"port": 8080}]}
    return {"metadata": {"name": name}, "spec": spec}


def role_binding(user: str) -> Json:
    role, subject = {"kind": "ClusterRole", "name": "edit"}, {"kind": "User", "name": user}
    return {"metadata": {"name": user}, "roleRef": role, "subjects": [subject]}


def definition(kind: str, **spec: Json) -> Json:
    """A kind in two versions, with 100 described fields and a default."""
    text = {"type": "string", "description": "A setting that the operator passes on to its pods."}
    fields: Json = {f"setting{it}": text for it in range(100)}
    fields["retries"] = {"type": "integer", "default": 3}
    root = {"type": "object", "properties": {"spec": {"type": "object", "properties": fields}}}
    version = {"served": True, "schema": {"openAPIV3Schema": root}}
    spec["versions"] = [version | {"name": it, "storage": it == "v1"} for it in ("v1", "v2")]
    spec["names"] = {"kind": kind, "plural": f"{kind.lower()}s"}
    spec |= {"group": "bench.test", "scope": "Namespaced"}
    return {"metadata": {"name": f"{kind.lower()}s.bench.test"}, "spec": spec}


def custom_path(kind: str) -> str:
    return f"/apis/bench.test/v1/namespaces/default/{kind.lower()}s"


def custom(kind: str, number: int) -> Json:
    metadata = {"name": f"item-{number}", "labels": {"team": str(number // 10)}}
    spec = {f"setting{it}": f"value-{it * number}" for it in range(100)}
    return {"apiVersion": "bench.test/v1", "kind": kind, "metadata": metadata, "spec": spec}


def report(kind: str, number: int) -> Json:
    """About 90 KiB, most of it a list in the status, like an application of Argo CD."""
    findings = [
        {"name": f"part-{it}", "kind": "Service", "state": "Synced", "hash": f"{it * number:035x}"}
        for it in range(900)
    ]
    metadata = {"name": f"item-{number}"}
    body = {"spec": {"project": "web"}, "status": {"health": "Healthy", "findings": findings}}
    return {"apiVersion": "bench.test/v1", "kind": kind, "metadata": metadata} | body


def report_definition(kind: str) -> Json:
    """Its two versions have columns."""
    result = definition(kind)
    paths = (".spec.project", ".status.health", ".metadata.creationTimestamp")
    columns = [{"name": it.split(".")[-1], "type": "string", "jsonPath": it} for it in paths]
    schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    for version in result["spec"]["versions"]:
        version |= {"additionalPrinterColumns": columns, "schema": {"openAPIV3Schema": schema}}
    return result


def node(name: str) -> Json:
    capacity = {"cpu": "32", "memory": "128Gi", "pods": "110"}
    ready = [{"type": "Ready", "status": "True"}]
    labels = {"kubernetes.io/hostname": name, "quorate.dev/runtime-process": "true"}
    return {
        "metadata": {"name": name, "labels": labels},
        "status": {"capacity": capacity, "allocatable": capacity, "conditions": ready},
    }


async def create_all(api: Connection, path: str, objects: Iterable[Json]) -> None:
    rest = iter(objects)

    async def work() -> None:
        for one in rest:
            await api.call("POST", path, one)

    await asyncio.gather(*(work() for _ in range(16)))


async def count_added(api: Connection, query: str, wanted: int) -> asyncio.Event:
    """An event that is set when this many pods have begun to match a selector."""
    done, count = asyncio.Event(), 0

    def take(line: bytes) -> None:
        nonlocal count
        count += line.startswith(b'{"type":"ADDED"')
        if count == wanted:
            done.set()

    async def follow() -> None:
        """Kubernetes ends a watch that falls behind. The next one begins with all that match."""
        nonlocal count
        while not done.is_set():
            count = 0
            await api.watch(f"{PODS}?watch=1&{query}", take)

    watch = asyncio.create_task(follow())
    # It ends with an error when its server is killed.
    watch.add_done_callback(lambda it: it.cancelled() or it.exception())
    await api.call("GET", "/version")
    return done
