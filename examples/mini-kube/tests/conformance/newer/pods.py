"""What nodes and the scheduler do for pods."""

import base64

from harness import images
from harness.case import READY, Case, condition, pod, shell
from harness.resource import merged
from newer.operations import annotated
from support.api import STRATEGIC, Object
from support.waiting import check, equal, eventually, expect

ENVIRONMENT = {"image": images.BUSYBOX, "command": ["env"]}
PRINTABLE = "".join(map(chr, range(ord(" "), ord("~") + 1)))


def untainted_nodes(case: Case) -> None:
    nodes = [node for node in case.resource("nodes").items() if not node["spec"].get("taints")]
    check(len(nodes) >= 2, f"two nodes without taints, found {len(nodes)}")
    for node in nodes:
        expect(node, READY | {"spec": {"unschedulable": {None, False}}})


def prefixes(case: Case, plural: str) -> None:
    """A prefix of `envFrom` may have any printable character but `=`."""
    is_secret, starts = plural == "secrets", ["", "p_", "1-", "$_-.", PRINTABLE.replace("=", "")]
    value = base64.b64encode(b"value").decode() if is_secret else "value"
    case.resource(plural).create("source", {"data": {"key-1": value}})
    source = {"secretRef" if is_secret else "configMapRef": {"name": "source"}}
    container = ENVIRONMENT | {"envFrom": [source | {"prefix": start} for start in starts]}
    expect(case.output(pod(container)), [f"{start}key-1=value" for start in starts])
    container = ENVIRONMENT | {"envFrom": [source | {"prefix": "a="}]}
    case.resource("pods").expect_refusal("invalid", pod(container), 422, "envFrom[0].prefix")


def host_ips(case: Case) -> None:
    variable = {"name": "HOST_IPS", "valueFrom": {"fieldRef": {"fieldPath": "status.hostIPs"}}}
    lines = case.output(pod(ENVIRONMENT | {"env": [variable]}))
    [item] = case.resource("pods").items()
    addresses = [one["ip"] for one in item["status"]["hostIPs"]]
    expect(lines, ["HOST_IPS=" + ",".join(addresses)])
    equal(addresses[:1], [item["status"]["hostIP"]])
    node = case.resource("nodes").get(item["spec"]["nodeName"])
    expect(node["status"]["addresses"], [{"address": address} for address in addresses])


def user_and_group(case: Case, level: str) -> None:
    """Those of a container take precedence over those of its pod."""
    wanted, container = {"runAsUser": 1001, "runAsGroup": 2002}, shell("id -u; id -g")
    if level == "container":
        container["securityContext"] = wanted
    context = wanted if level == "pod" else {"runAsUser": 1003, "runAsGroup": 2004}
    equal(case.output(pod(container, securityContext=context)), ["1001", "2002"])


def sysctls(*names: str) -> Object:
    return {"sysctls": [{"name": name, "value": "1"} for name in names]}


def sysctl(case: Case) -> None:
    container = shell("cat /proc/sys/kernel/shm_rmid_forced")
    equal(case.output(pod(container, securityContext=sysctls("kernel.shm_rmid_forced"))), ["1"])


def invalid_sysctls(case: Case) -> None:
    body = pod(securityContext=sysctls("dash-", "kernel.shmmax", "well-formed", "dots.."))
    texts = ('Invalid value: "dash-"', 'Invalid value: "dots.."')
    message = case.resource("pods").expect_refusal("invalid", body, 422, *texts)
    check("shmmax" not in message and "well-formed" not in message, f"no other name in {message}")


def status(case: Case) -> None:
    case.start("web", pod())
    change = annotated("patched") | {"status": {"message": "patched", "reason": "Test"}}
    watch = case.resource("pods").watch()
    case.resource("pods").patch("web/status", change, STRATEGIC)
    watch.expect("MODIFIED", change)


def ephemeral_containers(case: Case) -> None:
    """The first is added by a patch, and the second by an update."""
    pods, added = case.resource("pods"), []
    case.start("web", pod())

    def add(name: str) -> None:
        script = f"trap exit TERM; echo I am {name}; sleep 3600 & wait"
        added.append(shell(script) | {"name": name})
        change = {"spec": {"ephemeralContainers": added}}
        if name == "first":
            pods.patch("web/ephemeralcontainers", change, STRATEGIC)
        else:
            pods.update("web/ephemeralcontainers", change)
        running = [{"name": name, "state": {"running": {}}}]
        found = pods.wait("web", {"status": {"ephemeralContainerStatuses": running}})
        equal(len(found["spec"]["ephemeralContainers"]), len(added))
        eventually(lambda: equal(case.log("web", name), f"I am {name}\n"))

    add("first")
    add("second")


def grpc_liveness(case: Case) -> None:
    """etcd has gRPC's health service. One pod is probed on its port, and the other beside it."""
    pods, url = case.resource("pods"), "http://0.0.0.0:2379"

    def probed(port: int) -> Object:
        probe = {"grpc": {"port": 2379}, "periodSeconds": 1, "timeoutSeconds": 10}
        container = {
            "image": images.ETCD,
            "command": ["etcd", "--listen-client-urls", url, "--advertise-client-urls", url],
            "startupProbe": probe | {"failureThreshold": 120},
            "livenessProbe": probe | {"grpc": {"port": port}, "failureThreshold": 1},
        }
        return pod(container)

    case.start("alive", probed(2379))
    pods.create("dead", probed(2333))
    pods.wait("dead", {"status": {"containerStatuses": [{"restartCount": set(range(2, 9))}]}})
    expect(
        pods.get("alive"), merged(READY, {"status": {"containerStatuses": [{"restartCount": 0}]}})
    )


def absent_runtime_class(case: Case) -> None:
    pods, classes = case.resource("pods"), case.resource("runtimeclasses")
    body, message = pod(runtimeClassName=case.name), f'RuntimeClass "{case.name}" not found'
    pods.expect_refusal("before", body, 403, message)
    classes.create(case.name, {"handler": "conformance"})
    eventually(lambda: case.client.call("POST", f"{pods.path()}?dryRun=All", pods.named("a", body)))
    classes.delete(case.name)
    classes.wait_until_gone(case.name)
    eventually(lambda: pods.expect_refusal("after", body, 403, message))


def runtime_class(case: Case, overhead: str) -> None:
    """The pod is scheduled, although no node has the handler. It need not start."""
    fixed = {"cpu": "10m", "memory": "1Mi"} if overhead == "with-overhead" else None
    body = {"handler": "conformance", "overhead": {"podFixed": fixed} if fixed else None}
    case.resource("runtimeclasses").create(case.name, body)
    pods = case.resource("pods")
    eventually(lambda: pods.create("classy", pod(runtimeClassName=case.name)))
    spec = pods.wait("classy", condition("PodScheduled"))["spec"]
    equal((spec["runtimeClassName"], spec.get("overhead")), (case.name, fixed))


def preemption(case: Case) -> None:
    """The victim is told why by a condition. A finalizer keeps it, so that it can be read."""
    nodes, pods, resource = case.resource("nodes"), case.resource("pods"), "conformance.test/seat"
    path = f"{nodes.names()[0]}/status"
    nodes.patch(path, {"status": {"capacity": {resource: "1"}}})
    case.cleanup.callback(nodes.patch, path, {"status": {"capacity": {resource: None}}})
    case.resource("priorityclasses").create(case.name, {"value": 1000})
    seated = {"resources": {"limits": {resource: "1"}}}
    case.start("low", merged(pod(seated), {"metadata": {"finalizers": ["conformance.test/keep"]}}))
    eventually(lambda: pods.create("high", pod(seated, priorityClassName=case.name)))
    pods.wait("low", condition("DisruptionTarget", reason="PreemptionByScheduler"))
    eventually(lambda: check("deletionTimestamp" in pods.get("low")["metadata"], "its deletion"))
    pods.patch("low", {"metadata": {"finalizers": None}})
    pods.wait("high", READY)
