"""The node of the StatefulSet's pod stops renewing its lease.

Once their toleration has run out, the Deployment's pods are replaced. The StatefulSet's pod stays
Terminating, and has no successor, until its node confirms that it has ended, is deleted (see
`deleted-node`), or is tainted `out-of-service`.
"""

import time

from harness.api import has_condition, is_terminating, path
from harness.daemon import Daemon
from harness.scenario import scenario
from harness.testbed import Options, Testbed
from support.api import Object
from support.waiting import CheckError, now, wait_for

LEASE_SECONDS = 40
DEFAULT_TOLERATION_SECONDS = 300
OUT_OF_SERVICE = {
    "key": "node.kubernetes.io/out-of-service",
    "value": "nodeshutdown",
    "effect": "NoExecute",
}


@scenario(Options(toleration=None))
def dead_agent(bed: Testbed) -> None:
    """The agent stays dead for six minutes; default tolerations."""
    pod, agent = bed.singleton(), bed.singleton_agent()
    with agent.killed():
        _expect_eviction_without_successor(bed, pod)
        bed.expect_singleton_kept("while its agent was dead")


@scenario()
def pause_agent(bed: Testbed) -> None:
    """SIGSTOP of the agent until its pods are evicted."""
    pod, agent = bed.singleton(), bed.singleton_agent()
    with agent.paused():
        _expect_eviction_without_successor(bed, pod)
        bed.expect_singleton_kept("while its agent was paused")


@scenario()
def isolate_agent(bed: Testbed) -> None:
    """The agent is cut off from all servers until its pods are evicted."""
    pod, agent = bed.singleton(), bed.singleton_agent()
    with bed.cluster.partition([agent], bed.servers):
        _expect_eviction_without_successor(bed, pod)
        bed.expect_singleton_kept("while its agent was cut off")


@scenario()
def isolate_agent_restart(bed: Testbed) -> None:
    """The agent is cut off until its pods are evicted, and is restarted in the meantime."""
    pod, agent = bed.singleton(), bed.singleton_agent()
    with bed.cluster.partition([agent], bed.servers):
        bed.inject("agent cut off and killed", agent.killed(), 1)
        _expect_eviction_without_successor(bed, pod)
        bed.expect_singleton_kept("while its restarted agent was cut off")


@scenario()
def reboot_agent(bed: Testbed) -> None:
    """Power failures of the agent's machine: a short one, and one until its pods are evicted."""
    bed.inject("machine off", bed.singleton_agent().powered_off(), 5)
    bed.converge()
    pod, agent = bed.singleton(), bed.singleton_agent()
    with agent.powered_off():
        _expect_eviction_without_successor(bed, pod)


@scenario(Options(toleration=0))
def out_of_service(bed: Testbed) -> None:
    """The agent dies; its machine is then switched off and tainted; no assertion is timed."""
    pod, agent = bed.singleton(), bed.singleton_agent()
    agent.stop()
    _expect_eviction_without_successor(bed, pod, observed_seconds=5)
    uid, evicted = pod["metadata"]["uid"], now()
    wait_for(
        "the Terminating pod to run on",
        lambda: any(
            run.pod_uid == uid and run.last_tick > evicted for run in bed.records.singleton_runs()
        ),
    )
    with agent.powered_off():
        _set_out_of_service(bed, agent, True)
        tainted = now()
        wait_for("a successor", lambda: bed.records.singleton_runs()[-1].node != agent.name)
        bed.note(f"the successor runs {now() - tainted:.0f} s after the taint")
        wait_for(
            "the removal of the pods of the node that is out of service",
            lambda: not any(map(is_terminating, _pods_on(bed, agent.name))),
        )
    wait_for("the node's return", lambda: agent.name in bed.cluster.api.ready_nodes())
    _set_out_of_service(bed, agent, False)


def _expect_eviction_without_successor(
    bed: Testbed, pod: Object, observed_seconds: int = 30
) -> None:
    """Is called as soon as the pod's node has fallen silent."""
    began, node = now(), pod["spec"]["nodeName"]
    toleration = bed.options.toleration
    if toleration is None:
        toleration = DEFAULT_TOLERATION_SECONDS
    lasting = [one for app in ("one", "web") for one in _pods_on(bed, node, app)]
    bed.note(f"node {node} is silent; it has {[one['metadata']['name'] for one in lasting]}")
    wait_for(
        "the first eviction",
        lambda: (
            is_terminating(_same_singleton(bed, pod))
            or any(map(is_terminating, _pods_on(bed, node, "web")))
        ),
        LEASE_SECONDS + toleration + 30,
    )
    evicted = now()
    bed.note(f"the first pod is Terminating after {evicted - began:.0f} s")
    bed.expect(evicted - began >= toleration, f"evicted within its toleration of {toleration} s")
    wait_for("the eviction of one-0", lambda: is_terminating(_same_singleton(bed, pod)), 30)
    wait_for("the replacement of the Deployment's pods", lambda: _web_has_left(bed, node), 30)
    bed.note(f"the Deployment is complete after {now() - began:.0f} s")
    time.sleep(max(0, evicted + observed_seconds - now()))
    _same_singleton(bed, pod)


def _same_singleton(bed: Testbed, pod: Object) -> Object:
    current = bed.singleton()
    if current["metadata"]["uid"] != pod["metadata"]["uid"]:
        raise CheckError("the StatefulSet's pod has a successor although its node is silent")
    return current


def _web_has_left(bed: Testbed, node: str) -> bool:
    ready = sorted(
        pod["status"]["podIP"]
        for pod in bed.cluster.api.items("pods", "web")
        if has_condition(pod, "Ready") and pod["spec"]["nodeName"] != node
    )
    return len(ready) == 3 and ready == bed.cluster.api.ready_endpoints("web")


def _pods_on(bed: Testbed, node: str, app: str | None = None) -> list[Object]:
    pods = bed.cluster.api.items("pods", app)
    return [pod for pod in pods if pod["spec"].get("nodeName") == node]


def _set_out_of_service(bed: Testbed, agent: Daemon, is_out: bool) -> None:
    """Keeps the other taints, which the node controller changes at the same time."""
    api, node_path = bed.cluster.api, path("nodes", agent.name)

    def update() -> bool:
        node = api.call("GET", node_path)
        taints = [
            one for one in node["spec"].get("taints", []) if one["key"] != OUT_OF_SERVICE["key"]
        ]
        node["spec"]["taints"] = [*taints, OUT_OF_SERVICE] if is_out else taints
        return api.request(api.addresses[0], "PUT", node_path, node).status == 200

    wait_for(f"an update of the taints of node {agent.name}", update)
