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
    for write, replicas in ((resource.update, 3), (resource.patch, 2)):
        write("web/scale", {"spec": {"replicas": replicas}})
        expect(resource.get("web"), {"spec": {"replicas": replicas}})
    case.resource("pods").wait_for_count(2, "app=main", READY)


def lifecycle(case: Case, plural: str) -> None:
    """Scale, status, a new template, a list of all namespaces, and deletion as a collection."""
    resource, pods = case.resource(plural), case.resource("pods")
    body, selector = workload(pod()) | labelled(test=case.name), f"test={case.name}"
    if plural == "replicationcontrollers":
        body["spec"]["selector"] = {"app": "main"}
    resource.create("web", body)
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


def controller_revisions(case: Case) -> None:
    """A DaemonSet numbers its next revision after the highest that it owns."""
    sets, revisions = case.resource("daemonsets"), case.resource("controllerrevisions")
    sets.create("web", workload(pod()))
    sets.wait("web", {"status": {"numberReady": NODES}})
    [first] = revisions.wait_for_count(1, "app=main", {"revision": 1})
    name = first["metadata"]["name"]
    revisions.patch(name, labelled(patched="true"), STRATEGIC)
    metadata: Object = {key: first["metadata"][key] for key in ("labels", "ownerReferences")}
    metadata = merged(metadata, {"labels": {"controller-revision-hash": "second"}})
    revisions.create("second", {"metadata": metadata, "data": first["data"], "revision": 2})
    # The controller may already have deleted one of two revisions with the same data.
    case.client.request("DELETE", revisions.path(name))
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
    budgets.update("web", {"spec": {"minAvailable": 2}})
    eventually(lambda: equal(case.evict("web-0"), 201))
    budgets.patch("web", {"spec": {"minAvailable": None, "maxUnavailable": 0}})
    budgets.wait("web", {"status": {"observedGeneration": 3}})
    equal(case.evict("web-1"), 429)
    budgets.delete("web")
    eventually(lambda: equal(case.evict("web-1"), 201))
    case.resource("pods").wait_for_count(1, "app=main")
