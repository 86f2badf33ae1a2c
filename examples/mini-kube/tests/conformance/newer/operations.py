"""The same operations on each resource: discovery, all verbs, selectors, and the status."""

import json
from collections.abc import Callable
from functools import partial
from ipaddress import ip_address, ip_network
from typing import NamedTuple
from urllib.parse import quote

from harness.case import Case, condition, pod
from harness.resource import Resource, labelled, merged
from support.api import STRATEGIC, Object
from support.waiting import check, equal, eventually, expect

TIME, LATER = "2024-01-01T00:00:00Z", "2024-01-02T00:00:00Z"


def conditions(**more: str) -> tuple[Object, Object]:
    def one(kind: str) -> Object:
        return condition(kind, reason="Test", message=kind, lastTransitionTime=TIME, **more)

    return one("Patched"), one("Updated")


def statuses(first: Object, second: Object) -> tuple[Object, Object]:
    return {"status": first}, {"status": second}


class Sample(NamedTuple):
    body: Object  # NAMESPACE in it stands for the object's namespace
    change: Object = {}  # noqa: RUF012
    status: tuple[Object, Object] | None = None  # to patch, and then to update with
    initial: Object = {}  # noqa: RUF012
    name: str = "{test}-{number}"


def spec(**fields: object) -> Object:
    return {"spec": fields}


def webhooks(expression: str) -> Object:
    """Without rules, so that they are never called."""
    hook = {
        "name": "conditions.conformance.test",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "clientConfig": {"service": {"namespace": "default", "name": "absent"}},
        "matchConditions": [{"name": "only", "expression": expression}],
    }
    return {"webhooks": [hook]}


WEBHOOKS = Sample(webhooks("object.metadata.name == 'a'"), webhooks("object.metadata.name == 'b'"))
JOB = {"template": pod(restartPolicy="Never")}
CLAIM = {"accessModes": ["ReadWriteOnce"], "storageClassName": "absent"}
DRIVER = "absent.conformance.test"
EVERYTHING = {"verbs": ["*"], "nonResourceURLs": ["*"]}
RULE = {"apiGroups": ["apps"], "apiVersions": ["v1"], "resources": ["deployments"]}

SAMPLES = {
    "cronjobs": Sample(
        spec(schedule="0 0 1 1 *", suspend=True, jobTemplate={"spec": JOB}),
        spec(schedule="0 0 2 1 *"),
        statuses({"lastScheduleTime": TIME}, {"lastScheduleTime": LATER}),
    ),
    "csidrivers": Sample(spec(volumeLifecycleModes=["Ephemeral"])),
    "csinodes": Sample(spec(drivers=[])),
    "csistoragecapacities": Sample({"storageClassName": "absent"}, {"capacity": "1Gi"}),
    "endpointslices": Sample(
        {"addressType": "IPv4", "endpoints": [{"addresses": ["192.0.2.1"]}]},
        {"ports": [{"name": "http", "port": 80}]},
    ),
    "events": Sample(
        {"involvedObject": {"namespace": "NAMESPACE"}, "reason": "Test", "message": "first"},
        {"message": "second", "series": {"count": 9, "lastObservedTime": f"{TIME[:-1]}.000000Z"}},
    ),
    "flowschemas": Sample(
        spec(
            matchingPrecedence=9999,
            priorityLevelConfiguration={"name": "global-default"},
            rules=[
                {
                    "subjects": [{"kind": "User", "user": {"name": "nobody"}}],
                    "nonResourceRules": [EVERYTHING],
                }
            ],
        ),
        spec(matchingPrecedence=9998),
        conditions(),
    ),
    "ipaddresses": Sample(
        spec(parentRef={"group": "conformance.test", "resource": "owners", "name": "absent"}),
        name="192.0.2.{number}",
    ),
    "jobs": Sample(spec(**JOB, suspend=True), spec(parallelism=2)),
    "limitranges": Sample(
        spec(limits=[{"type": "Container", "min": {"cpu": "50m"}}]),
        spec(limits=[{"type": "Container", "min": {"cpu": "9m"}}]),
    ),
    "mutatingwebhookconfigurations": WEBHOOKS,
    "nodes": Sample(spec(unschedulable=True)),
    "persistentvolumeclaims": Sample(
        spec(**CLAIM, resources={"requests": {"storage": "2Gi"}}),
        status=conditions(),
        initial={"status": {"phase": "Pending"}},
    ),
    "persistentvolumes": Sample(
        spec(**CLAIM, capacity={"storage": "1Gi"}, csi={"driver": DRIVER, "volumeHandle": "a"}),
        status=statuses(
            {"reason": "Patched", "message": "a"}, {"reason": "Updated", "message": "b"}
        ),
        initial={"status": {"phase": {"Pending", "Available"}}},
    ),
    "poddisruptionbudgets": Sample(
        spec(minAvailable="1%", selector={"matchLabels": {"app": "main"}}), spec(minAvailable="2%")
    ),
    "pods": Sample(
        pod(
            {"volumeMounts": [{"name": "inline", "mountPath": "/inline"}]},
            volumes=[{"name": "inline", "csi": {"driver": DRIVER}}],
        )
    ),
    "podtemplates": Sample({"template": pod()}),
    "prioritylevelconfigurations": Sample(
        spec(type="Limited", limited={"limitResponse": {"type": "Reject"}}),
        spec(limited={"nominalConcurrencyShares": 6}),
        conditions(),
    ),
    "resourcequotas": Sample(spec(hard={"cpu": "1", "memory": "500Mi"}), spec(hard={"cpu": "2"})),
    "serviceaccounts": Sample(
        {"automountServiceAccountToken": False}, {"automountServiceAccountToken": True}
    ),
    "servicecidrs": Sample(spec(cidrs=["198.51.100.0/24"]), status=conditions()),
    "services": Sample(
        spec(type="LoadBalancer", loadBalancerClass="conformance.test/none", ports=[{"port": 80}]),
        status=({"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}}, conditions()[1]),
    ),
    "storageclasses": Sample({"provisioner": DRIVER}),
    "validatingadmissionpolicies": Sample(
        spec(
            matchConstraints={"resourceRules": [RULE | {"operations": ["CREATE"]}]},
            validations=[{"expression": "object.spec.replicas <= 100"}],
        ),
        spec(failurePolicy="Ignore"),
        conditions(),
    ),
    "validatingadmissionpolicybindings": Sample(
        spec(policyName="absent", validationActions=["Deny"]), spec(validationActions=["Warn"])
    ),
    "validatingwebhookconfigurations": WEBHOOKS,
    "volumeattachments": Sample(
        spec(attacher=DRIVER, nodeName="absent", source={"persistentVolumeName": "absent"}),
        status=statuses({"attached": True}, {"attached": False}),
        initial={"status": {"attached": False}},
    ),
}
# A write to the status of the others leaves their metadata as it is.
STATUS_TAKES_ANNOTATIONS = {"cronjobs", "jobs", "pods", "services"}


def annotated(key: str) -> Object:
    return {"metadata": {"annotations": {key: "true"}}}


def change_status(resource: Resource, name: str, changes: tuple[Object, Object]) -> None:
    """A write is repeated if a controller undoes it before it is read."""
    (patch, update), path = changes, f"{name}/status"
    if resource.plural in STATUS_TAKES_ANNOTATIONS:
        patch = merged(patch, annotated("status"))
    watch = resource.watch(f"fieldSelector=metadata.name%3D{name}")
    equal(resource.get(path)["metadata"]["uid"], resource.get(name)["metadata"]["uid"])

    def write_and_read(write: Callable[[str, Object], Object], change: Object) -> None:
        write(path, change)
        expect(resource.get(path), change)
        expect(resource.get(name), change)

    for write, change in ((resource.patch, patch), (resource.update, update)):
        eventually(partial(write_and_read, write, change), 20)
        watch.expect("MODIFIED", change)


def check_discovery(case: Case, resource: Resource, has_status: bool = False) -> None:
    group, _, version = resource.version.rpartition("/")
    versions = {"name": group, "versions": [{"version": version}]}
    if group:
        expect(case.client.get("/apis"), {"groups": [versions]})
        expect(case.client.get(f"/apis/{group}"), versions)
    if has_status:
        case.resource(f"{resource.plural}/status", resource.version)


def of(case: Case, plural: str) -> None:
    sample, resource = SAMPLES[plural], case.resource(plural)
    check_discovery(case, resource, sample.status is not None)
    first, second, third, other = (
        sample.name.format(test=case.name, number=n) for n in range(1, 5)
    )
    selector = f"test={case.name}"

    def create(where: Resource, name: str, label: str = case.name) -> Object:
        body = json.loads(json.dumps(sample.body).replace("NAMESPACE", str(where.namespace)))
        body = merged(body, labelled(test=label))
        created = where.create(name, body)
        expect(created, merged(body, sample.initial))
        identity = {"metadata": {"name": name, "uid": created["metadata"]["uid"]}}
        expect(where.get(name), merged(body, identity))
        if sample.status:
            expect(where.get(f"{name}/status"), identity | sample.initial)
        return identity

    everywhere, query = resource.everywhere(), f"labelSelector={quote(selector)}"
    watch, wide_watch = resource.watch(query), everywhere.watch(query)
    identity = create(resource, first)
    watch.expect("ADDED", identity)
    create(resource, second)
    create(resource, third)
    create(resource, other, "other")
    equal(resource.names(selector), [first, second, third])
    if resource.namespace:
        elsewhere = create(case.resource(plural, namespace=case.new_namespace()), first)
        wide_watch.expect("ADDED", identity)
        wide_watch.expect("ADDED", elsewhere)
        equal(everywhere.names(selector), [first, first, second, third])

    for write, change in (
        (resource.patch, merged(sample.change, annotated("patched"))),
        (lambda name, change: resource.patch(name, change, STRATEGIC), labelled(patched="true")),
        (resource.update, merged(annotated("updated"), labelled(updated="true"))),
    ):
        write(first, change)
        watch.expect("MODIFIED", change)
        expect(resource.get(first), change)
    change = merged(sample.change, annotated("updated"))
    resource.update(second, change)
    expect(resource.get(second), change)
    if sample.status:
        change_status(resource, first, sample.status)

    resource.delete(first)
    resource.wait_until_gone(first)
    watch.expect("DELETED", identity)
    equal(resource.names(selector), [second, third])
    check(create(resource, first) != identity, "a replacement with another uid")
    resource.update(first, labelled(replaced="true"))
    equal(resource.names(f"{selector},replaced=true"), [first])
    resource.delete_collection(selector)
    resource.wait_for_count(0, selector)
    survivors = [resource.get(other), *everywhere.items(selector)]
    equal(len(survivors), 2 if resource.namespace else 1)
    for survivor in survivors:
        check("deletionTimestamp" not in survivor["metadata"], f"no deletion of {survivor}")


def default_service_cidr(case: Case) -> None:
    [cidr, *_] = case.resource("servicecidrs").get("kubernetes")["spec"]["cidrs"]
    address = case.resource("services", namespace="default").get("kubernetes")["spec"]["clusterIP"]
    check(ip_address(address) in ip_network(cidr), f"{address} in {cidr}")
    of(case, "servicecidrs")


def volumes_and_claims(case: Case) -> None:
    of(case, "persistentvolumes")
    of(case, "persistentvolumeclaims")


def immutable(case: Case, plural: str) -> None:
    resource = case.resource(plural)
    resource.create("fixed", {"data": {"key": "AAAA"}})
    resource.update("fixed", {"data": {"key": "BBBB"}})
    fixed = resource.update("fixed", {"immutable": True})
    for change in ({"data": {"key": "CCCC"}}, {"immutable": False}):
        case.client.request("PUT", resource.path("fixed"), fixed | change).expect_refusal(422)
    resource.update("fixed", labelled(updated="true"))
    resource.delete("fixed")
    resource.wait_until_gone("fixed")


def quota_status(case: Case) -> None:
    """A write to the status leaves the spec alone, and the controller restores the status."""
    quotas = case.resource("resourcequotas")
    small, large, wrong = ({"hard": {"cpu": n, "memory": f"{n}Gi"}} for n in "123")
    quotas.create("quota", {"spec": small})
    quotas.wait("quota/status", {"status": small})
    quotas.update("quota/status", {"status": wrong})
    quotas.wait("quota/status", {"spec": small, "status": small})
    quotas.patch("quota", {"spec": large})
    quotas.wait("quota/status", {"spec": large, "status": large})
    both = {"spec": wrong, "status": wrong}
    answer = case.client.call("PATCH", quotas.path("quota/status"), both)
    expect(answer, {"spec": large, "status": wrong})
    quotas.wait("quota", {"spec": large, "status": large})
