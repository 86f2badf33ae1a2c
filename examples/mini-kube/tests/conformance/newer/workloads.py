"""Deployments, ReplicaSets, StatefulSets, DaemonSets and ReplicationControllers with their pods."""

import time

from harness import images
from harness.case import READY, Case, pod, workload
from harness.resource import Resource, labelled, merged
from newer.operations import change_status, conditions
from support.api import STRATEGIC, Object
from support.waiting import equal, eventually, expect

NODES = 2
SERVER = f"{images.REGISTRY}httpd:2.4.38-alpine"


def scale(case: Case, resource: Resource) -> None:
    expect(resource.get("web/scale"), {"spec": {"replicas": 1}, "status": {"replicas": 1}})
    for write, name, replicas in (
        (resource.update, "web/scale", 3),
        (resource.patch, "web/scale", 1),
        (resource.update, "web", 2),
    ):
        change = {"spec": {"replicas": replicas}}
        write(name, change)
        expect(resource.get("web"), change)
        expect(resource.get("web/scale"), change)
    case.resource("pods").wait_for_count(2, "app=main", READY)
    resource.wait("web/scale", {"status": {"replicas": 2}})


def lifecycle(case: Case, plural: str) -> None:
    """Scale, status, a new template, a list of all namespaces, and deletion as a collection."""
    resource, pods = case.resource(plural), case.resource("pods")
    selector = f"test={case.name}"

    def create(name: str, template: Object, label: str) -> None:
        labels = template["metadata"]["labels"]
        chosen = labels if plural == "replicationcontrollers" else {"matchLabels": labels}
        spec = {"selector": chosen, "template": template}
        resource.create(name, labelled(test=label) | {"spec": spec})

    create("web", pod(), case.name)
    create("other", pod(nodeSelector={"absent": "true"}) | labelled(app="other"), "other")
    if plural == "daemonsets":
        resource.wait("web", {"status": {"numberReady": NODES}})
    else:
        resource.wait("web", {"status": {"readyReplicas": 1}})
        scale(case, resource)
    change_status(resource, "web", conditions())

    container = {"name": "main", "image": SERVER}
    resource.patch("web", {"spec": {"template": {"spec": {"containers": [container]}}}}, STRATEGIC)
    if plural in ("replicasets", "replicationcontrollers"):  # they replace no pod themselves
        pods.delete_collection("app=main")
    pods.wait_for_count(2, "app=main", READY | {"spec": {"containers": [container]}})

    equal(resource.everywhere().names(selector), ["web"])
    resource.delete_collection(selector)
    resource.wait_until_gone("web")
    pods.wait_for_count(0, "app=main")
    expect(resource.get("other"), {"metadata": {"deletionTimestamp": None}})


def controller_revisions(case: Case) -> None:
    """A DaemonSet numbers its next revision after the highest that it owns."""
    sets, revisions = case.resource("daemonsets"), case.resource("controllerrevisions")
    template = merged(pod(), labelled(test=case.name))
    owner = {"kind": "DaemonSet", "uid": sets.create("web", workload(template))["metadata"]["uid"]}
    sets.wait("web", {"status": {"numberReady": NODES}})
    owned = {"revision": 1, "metadata": {"ownerReferences": [owner]}}
    [first] = revisions.everywhere().wait_for_count(1, f"test={case.name}", owned)
    name = first["metadata"]["name"]
    revisions.patch(name, labelled(patched="true"), STRATEGIC)
    metadata: Object = {key: first["metadata"][key] for key in ("labels", "ownerReferences")}
    metadata = merged(metadata, {"labels": {"controller-revision-hash": "second"}})
    revisions.create("second", {"metadata": metadata, "data": first["data"], "revision": 2})
    equal(revisions.names("app=main"), sorted([name, "second"]))
    revisions.delete(name)
    revisions.wait_for_count(1, "app=main", {"metadata": {"name": "second"}})
    revisions.update("second", labelled(updated="true"))
    sets.patch("web", {"spec": {"template": {"spec": {"terminationGracePeriodSeconds": 2}}}})
    revisions.wait_for_count(2, "app=main")
    revisions.delete_collection("updated=true")
    revisions.wait_for_count(1, "app=main", {"revision": 3})


def budget(case: Case, count: int, **spec: int) -> Resource:
    """The budget `web` of ready pods, whose names are `web-0` and so on."""
    budgets = case.resource("poddisruptionbudgets")
    budgets.create("web", {"spec": {"selector": {"matchLabels": {"app": "main"}}, **spec}})
    for number in range(count):
        case.start(f"web-{number}", pod())
    budgets.wait("web", {"status": {"currentHealthy": count}})
    return budgets


def budget_status(case: Case) -> None:
    budgets = budget(case, 3, minAvailable=1)
    budgets.wait("web", {"status": {"disruptionsAllowed": 2, "observedGeneration": 1}})
    now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    budgets.update("web/status", {"status": {"disruptedPods": {"web-0": now}}})
    budgets.wait("web/status", {"status": {"disruptedPods": {"web-0": now}, "currentHealthy": 2}})
    budgets.patch("web/status", {"status": {"disruptedPods": None}})
    budgets.wait("web/status", {"status": {"disruptedPods": None, "currentHealthy": 3}})


def budget_blocks_eviction(case: Case) -> None:
    budgets = budget(case, 3, minAvailable=3)
    equal(case.evict("web-0"), 429)
    expect(case.resource("pods").get("web-0"), {"metadata": {"deletionTimestamp": None}})
    budgets.update("web", {"spec": {"minAvailable": 2}})
    eventually(lambda: equal(case.evict("web-0"), 201))
    budgets.patch("web", {"spec": {"minAvailable": None, "maxUnavailable": 0}})
    budgets.wait("web", {"status": {"observedGeneration": 3}})
    equal(case.evict("web-1"), 429)
    budgets.delete("web")
    eventually(lambda: equal(case.evict("web-1"), 201))
    case.resource("pods").wait_for_count(1, "app=main")
