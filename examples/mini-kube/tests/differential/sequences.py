"""Seeded sequences of writes to one object by several managers, and what a watch sees of them.

Only Quorate runs controllers, so the objects are of kinds to which none of them writes.
"""

import copy
import json
from dataclasses import dataclass
from functools import partial
from itertools import product
from random import Random

from compare import Comparison
from objects import Question, wait_for_kind
from servers import Server
from support.api import APPLY, JSON_PATCH, MERGE, STRATEGIC, Json, Object, Response

NAMESPACE, STEPS = "sequences", 12
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"


@dataclass
class OneOf:
    values: list[Json]


@dataclass
class Always:
    """Any other field or item of a shape may be left out."""

    shape: Json


def fields(**properties: Object) -> Object:
    return {"type": "object", "properties": properties}


TEXT, NUMBER = OneOf(["x", "y"]), OneOf([1, 2])
MAP = {"a": TEXT, "b": TEXT}
NAMED = [{"name": Always(name), "value": TEXT} for name in "abc"]
CONDITIONS = [
    {"type": Always(f"example.test/{name}"), "status": Always(OneOf(["True", "False"]))}
    for name in "ab"
]
METADATA = {"labels": MAP, "annotations": MAP, "finalizers": ["example.test/a", "example.test/b"]}
CONTAINERS = [
    {"name": Always(name), "image": Always(TEXT), "env": NAMED, "args": ["1", "2"]} for name in "ab"
]
PORTS = [{"name": Always(f"p{it}"), "port": Always(it), "targetPort": NUMBER} for it in (80, 81)]
SHAPES: dict[str, Object] = {
    "ConfigMap": {"data": MAP},
    "PodTemplate": {
        "template": Always(
            {"spec": Always({"containers": Always(CONTAINERS), "nodeSelector": MAP})}
        )
    },
    "Service": {
        "spec": Always({"ports": Always(PORTS), "selector": MAP, "sessionAffinity": "ClientIP"})
    },
    "Pod": {
        "spec": Always(
            {
                "schedulerName": Always("nobody"),
                "automountServiceAccountToken": Always(False),
                "containers": Always([Always({"name": Always("a"), "image": Always(TEXT)})]),
            }
        ),
        "status": {"conditions": CONDITIONS, "message": TEXT},
    },
    "Step": {
        "spec": {"replicas": NUMBER, "named": NAMED, "set": ["a", "b"], "map": MAP, "mode": TEXT},
        "status": {"replicas": NUMBER, "named": NAMED},
    },
}
STRING = {"type": "string"}
COMMON: Object = {
    "replicas": {"type": "integer"},
    "named": {
        "type": "array",
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["name"],
        "items": fields(name=STRING, value=STRING) | {"required": ["name"]},
    },
}
SCHEMA = fields(
    spec=fields(
        **COMMON,
        set={"type": "array", "x-kubernetes-list-type": "set", "items": STRING},
        map={"type": "object", "x-kubernetes-map-type": "atomic", "additionalProperties": STRING},
        mode=STRING | {"default": "x"},
    ),
    status=fields(**COMMON),
)
SCALE = {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}
DEFINITION = {
    "metadata": {"name": "steps.example.test"},
    "spec": {
        "group": "example.test",
        "scope": "Namespaced",
        "names": {"kind": "Step", "plural": "steps"},
        "versions": [
            {
                "name": "v1",
                "served": True,
                "storage": True,
                "schema": {"openAPIV3Schema": SCHEMA},
                "subresources": {"status": {}, "scale": SCALE},
            }
        ],
    },
}


def draw(random: Random, shape: Json, nulls: bool = False) -> Json:
    def is_kept(part: Json) -> bool:
        return isinstance(part, Always) or random.random() < 0.55

    match shape:
        case Always(inner):
            return draw(random, inner, nulls)
        case OneOf(values):
            return random.choice(values)
        case list():
            items = list(filter(is_kept, shape)) or shape[:1]
            return [draw(random, item) for item in random.sample(items, len(items))]
        case dict():
            removed = {key: None for key in shape if nulls and random.random() < 0.3}
            kept = [key for key in shape if is_kept(shape[key])] or list(shape)[:1]
            return removed | {key: draw(random, shape[key], nulls) for key in kept}
    return shape


def in_order(thing: Object) -> Object:
    """Managers are listed by the second in which they wrote."""
    managers = thing.get("metadata", {}).get("managedFields", [])
    managers.sort(key=lambda it: (it["manager"], it["operation"], it.get("subresource", "")))
    return thing


def replace(path: str, query: str, new: Object, server: Server) -> Response:
    """As a controller does: reads, changes some parts, and writes the whole."""
    if not (stored := server.get(path)).ok:
        return stored
    for key, part in new.items():
        stored.body[key] = stored.body.get(key, {}) | part if isinstance(part, dict) else part
    return server.call("PUT", path + query, stored.body)


def step(random: Random, collection: str, head: Object, is_first: bool) -> tuple[str, Question]:
    """A write, with its description."""
    kind, name = head["kind"], head["metadata"]["name"]
    later = ["apply", "force", "force", "kubectl", "replace", "merge", "strategic", "json"]
    verb = random.choice(["create", "apply"] if is_first else later + ["scale"] * (kind == "Step"))
    shape = {"metadata": METADATA, **SHAPES[kind]}
    status, part = shape.pop("status", None), ""
    if status and not is_first and verb != "kubectl" and random.random() < 0.3:
        shape, part = {"status": status}, "/status"
    patch: Json = draw(random, shape, verb in ("merge", "strategic"))
    if patch.get("metadata", {}) is None:
        del patch["metadata"]
    whole = head | patch | {"metadata": head["metadata"] | patch.get("metadata", {})}
    query = f"?fieldManager={random.choice(['one', 'two', 'kubectl'])}"
    content = {"merge": MERGE, "strategic": STRATEGIC, "json": JSON_PATCH}.get(verb, APPLY)
    if verb == "kubectl":
        patch, query = copy.deepcopy(whole), "?fieldManager=kubectl-client-side-apply"
        patch["metadata"].setdefault("annotations", {})[LAST_APPLIED] = json.dumps(whole)
        content = MERGE if kind == "Step" else STRATEGIC
    elif verb == "json":
        top = random.choice(list(patch))
        key, value = random.choice(list(patch[top].items()))
        operation = random.choice(["add", "replace", "remove"])
        patch = [{"op": operation, "path": f"/{top}/{key}", "value": value}]
    elif verb == "scale":
        patch, part, content = {"spec": {"replicas": draw(random, NUMBER)}}, "/scale", MERGE
    elif content == APPLY:
        patch, query = whole, query + "&force=true" * (verb == "force")
    path = f"{collection}/{name}{part}"

    def ask(server: Server) -> Response:
        if verb == "create":
            answer = server.post(collection + query, whole)
        elif verb == "replace":
            answer = replace(path, query, whole, server)
        else:
            answer = server.patch(path + query, patch, content)
        in_order(answer.body)
        return answer

    return f"{verb} {part}{query} {json.dumps(patch)}", ask


def events(collection: str, name: str, since: dict[Server, str], server: Server) -> Object:
    query, seen = f"resourceVersion={since[server]}&fieldSelector=metadata.name%3D{name}", []
    for event in server.client.watch(collection, query):
        seen.append(event)
        if event["type"] == "DELETED":
            break
    return {
        "types": " ".join(it["type"] for it in seen),
        "objects": [in_order(it["object"]) for it in seen],
    }


def play(comparison: Comparison, collection: str, head: Object) -> None:
    """Ends at the first answer that is not equal, because the objects differ from then on."""
    name, servers = head["metadata"]["name"], comparison.servers
    title, path = f"{head['kind']}/{name}", f"{collection}/{name}"
    random, counts = Random(title), comparison.counts["sequences"]
    since = {
        it: it.get(f"{collection}?limit=1").body["metadata"]["resourceVersion"] for it in servers
    }
    for number in range(STEPS):
        text, ask = step(random, collection, head, number == 0)
        equal = counts["0 equal"]
        comparison.check("sequences", f"{title}, step {number}: {text}", ask)
        if counts["0 equal"] == equal:
            return
        title += ", scaled" * text.startswith("scale")
    for server in servers:
        server.client.call("DELETE", path)
        was_kept = server.patch(path, {"metadata": {"finalizers": None}}).ok
    title += ": events" if was_kept else ": events, removed at once"
    comparison.check("watched sequences", title, partial(events, collection, name, since))


def run(comparison: Comparison, seeds: int) -> None:
    for server in comparison.servers:
        server.make_namespace(NAMESPACE)
        server.post("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", DEFINITION)
    wait_for_kind(comparison, DEFINITION)
    for kind, seed in product(SHAPES, range(seeds)):
        head = {
            "apiVersion": "example.test/v1" if kind == "Step" else "v1",
            "kind": kind,
            "metadata": {"name": f"seed-{seed}", "namespace": NAMESPACE},
        }
        play(comparison, str(comparison.servers[0].collection(head)), head)
