"""Deletes an object of every kind with every propagation policy."""

import zlib
from functools import partial
from pathlib import Path

from compare import Comparison
from machinery import seen
from objects import read, wait_for_kind
from servers import Server
from support.api import Object, Response
from support.waiting import poll

NAMESPACE, DEFINITION = "deletions", "CustomResourceDefinition"
# The options of a deletion, and the finalizers that the object has before.
WAYS: dict[str, tuple[Object, list[str]]] = {
    "no policy": ({}, []),
    "no policy, with the finalizer orphan": ({}, ["orphan"]),
    "Background": ({"propagationPolicy": "Background"}, ["orphan"]),
    "Foreground": ({"propagationPolicy": "Foreground"}, ["orphan"]),
    "Orphan": ({"propagationPolicy": "Orphan"}, []),
    "orphanDependents false": ({"orphanDependents": False}, ["example.test/hold", "orphan"]),
}
WITHOUT_SAMPLE: list[Object] = [
    {"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "value": 1},
    {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "VolumeAttributesClass",
        "driverName": "example.test",
        "parameters": {"a": "b"},
    },
    {"apiVersion": "v1", "kind": "Namespace"},
]


def outcome(body: Object) -> Object:
    """What the deletion itself decides: only Quorate runs controllers."""
    metadata = body.get("metadata", {})
    marks = {key: metadata.get(key) for key in ("deletionTimestamp", "deletionGracePeriodSeconds")}
    marks["finalizers"] = sorted(metadata.get("finalizers", []))
    return {"kind": body["kind"], "details": body.get("details"), "metadata": marks}


def is_removed(server: Server, path: str) -> bool:
    server.patch(path, {"metadata": {"finalizers": None}})
    now = {"gracePeriodSeconds": 0, "propagationPolicy": "Background"}
    return server.call("DELETE", path, now).status == 404


def delete(collection: str, thing: Object, way: str, server: Server) -> Object | Response:
    options, finalizers = WAYS[way]
    name, is_namespace = thing["metadata"]["name"], thing["kind"] == "Namespace"
    if is_namespace:  # Only its controller would free the name.
        name += f"-{list(WAYS).index(way)}"
    poll(partial(is_removed, server, f"{collection}/{name}"))
    server.client.call(
        "POST", collection, thing | {"metadata": {"name": name, "finalizers": finalizers}}
    )
    answer = server.call("DELETE", f"{collection}/{name}", options)
    poll(lambda: is_namespace or is_removed(server, f"{collection}/{name}"))
    return seen(answer, outcome)


def run(comparison: Comparison, every: int) -> None:
    files = sorted(Path(__file__).with_name("samples").glob("*.yaml"))
    samples = [thing for file in files for thing in read(file)]
    for server in comparison.servers:
        server.make_namespace(NAMESPACE)
        server.call("DELETE", "/api/v1/namespaces/samples/services")  # These hold the node ports.
    kinds: dict[tuple[str, str], Object] = {}
    for thing in samples + [it | {"metadata": {"name": "deleted"}} for it in WITHOUT_SAMPLE]:
        kinds.setdefault((thing["apiVersion"], thing["kind"]), thing)
        if thing["kind"] == DEFINITION:
            for server in comparison.servers:
                server.post(str(server.collection(thing)), thing)
            wait_for_kind(comparison, thing)
    for thing in sorted(kinds.values(), key=lambda it: it["kind"] == DEFINITION):
        thing.pop("webhooks", None)  # They would intercept the requests that follow.
        thing["metadata"]["namespace"] = NAMESPACE
        if thing["kind"] == "Pod":  # Once it is bound, it has a grace period.
            thing["spec"]["schedulerName"] = "nobody"
        for field in ("involvedObject", "regarding"):
            thing.get(field, {})["namespace"] = NAMESPACE
        collection = str(comparison.servers[0].collection(thing))
        for way in WAYS:
            name = f"{thing['kind']}/{thing['metadata']['name']}: deleted, {way}"
            if zlib.crc32(name.encode()) % every == 0:
                comparison.check("deletions", name, partial(delete, collection, thing, way))
