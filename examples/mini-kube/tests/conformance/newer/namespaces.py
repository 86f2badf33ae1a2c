"""Namespaces: their updates, finalizers and status, and the order of their deletion."""

from harness.case import Case, pod
from harness.resource import labelled, merged
from newer.operations import change_status, conditions
from support.waiting import check, equal, expect

FINALIZER = "conformance.test/keep"


def update(case: Case) -> None:
    namespaces, change = case.resource("namespaces"), labelled(updated="true")
    namespaces.update(case.name, change)
    expect(namespaces.get(case.name), change)


def status(case: Case) -> None:
    namespaces = case.resource("namespaces")
    expect(namespaces.get(f"{case.name}/status"), {"status": {"phase": "Active"}})
    change_status(namespaces, case.name, conditions())


def finalize(case: Case) -> None:
    namespaces = case.resource("namespaces")
    for finalizers in (["kubernetes", FINALIZER], ["kubernetes"]):
        body = merged(namespaces.get(case.name), {"spec": {"finalizers": finalizers}})
        case.client.call("PUT", namespaces.path(f"{case.name}/finalize"), body)
        equal(namespaces.get(case.name)["spec"]["finalizers"], finalizers)


def pods_are_deleted_first(case: Case) -> None:
    namespaces, pods, maps = map(case.resource, ("namespaces", "pods", "configmaps"))
    case.start("held", merged(pod(), {"metadata": {"finalizers": [FINALIZER]}}))
    maps.create("settings", {})
    namespaces.delete(case.name)
    # The controller has made a pass when it has written this condition.
    passed = {"status": {"conditions": [{"type": "NamespaceDeletionContentFailure"}]}}
    namespaces.wait(case.name, passed)
    check("deletionTimestamp" in pods.get("held")["metadata"], "the deletion of the pod")
    check("deletionTimestamp" not in maps.get("settings")["metadata"], "the ConfigMap to stay")
    pods.patch("held", {"metadata": {"finalizers": None}})
    namespaces.wait_until_gone(case.name)
    equal(maps.names(), [])
