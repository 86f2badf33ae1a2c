"""Servers on three continents, and nodes behind NAT on poor links."""

import json
import re
import subprocess
import time

from harness.api import has_condition, path
from harness.daemon import Daemon
from harness.scenario import scenario
from harness.testbed import Options, Testbed
from harness.wide_area import BETWEEN_SERVERS, WideAreaCluster, site
from support.internet import Traffic
from support.processes import mini_kube
from support.waiting import check, eventually, now, wait_for

WIDE_AREA = Options(cluster=WideAreaCluster, toleration=3600)
COUNT = 'i=0; while sleep 1; do echo "line $((i += 1))"; done'
POLICIES = "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies"


@scenario(WIDE_AREA)
def wide_area(bed: Testbed, offline_seconds: str = "600") -> None:
    """Distant servers, nodes behind NAT: a rollout, streams, a lost leader, ten minutes offline."""
    cluster = bed.cluster
    eventually(lambda: _check_round_trips(bed), 30)
    _roll_out(bed)
    pods = bed.lasting_pods()
    for agent in bed.agents:
        _start_pods(bed, agent, f"counter-{agent.name}", 1, COUNT)
    _use_streams(bed, bed.servers)

    leader = cluster.leader()
    with leader.powered_off():
        began, written = now(), bed.register.highest
        # Each of the two other servers may still get one answer of the lost leader.
        wait_for("writes without the leader", lambda: bed.register.highest > written + 2)
        bed.note(f"three more swaps {now() - began:.0f} s after the loss of leader {leader.name}")
        _use_streams(bed, cluster.peers(leader))
    bed.converge("the leader's return")
    unready = bed.monitor.unready_nodes - {leader.name}
    bed.expect(not unready, f"the nodes {unready} were not ready")

    agent = bed.singleton_agent()
    counters = _counters(agent)
    with site(agent).offline():
        bed.note(f"node {agent.name} offline for {offline_seconds} s")
        time.sleep(int(offline_seconds))
        # This one has the default tolerations, so it is evicted, and ends when its node is back.
        bed.expect(bool(counters & _counters(agent)), "a pod stopped while its node was offline")
    bed.converge("the node's return")
    bed.expect_singleton_kept("by an outage")
    bed.expect(bed.lasting_pods() == pods, "pods were restarted or replaced")
    _delete_pods(bed, f"counter-{agent.name}")
    _start_pods(bed, agent, f"counter-{agent.name}", 1, COUNT)
    _use_streams(bed, bed.servers)
    for agent in bed.agents:
        _delete_pods(bed, f"counter-{agent.name}")


@scenario(WIDE_AREA)
def thin_link(bed: Testbed, window_seconds: str = "180") -> None:
    """The bytes of an idle node with ten pods, without and with pods elsewhere."""
    api, (idle, busy), window = bed.cluster.api, bed.agents, int(window_seconds)
    bed.monitor.stop()
    bed.workloads.stop_jobs()
    # Without any policy, no node hears of the pods of others.
    closed = {"podSelector": {"matchLabels": {"app": "far"}}, "policyTypes": ["Ingress", "Egress"]}
    api.call("POST", POLICIES, {"metadata": {"name": "closed"}, "spec": closed})
    nodes = [pod["spec"]["nodeName"] for app in ("web", "one") for pod in api.items("pods", app)]
    _start_pods(bed, idle, "near", 10 - nodes.count(idle.name))
    wait_for("the Jobs", lambda: all(has_condition(job, "Complete") for job in api.items("jobs")))
    api.call("DELETE", path("jobs"), {"propagationPolicy": "Background"})
    bed.checks_job_counts = False
    wait_for("the deletion of the Jobs' pods", lambda: not api.items("pods", "job"))

    def measure(elsewhere: int) -> tuple[float, int]:
        time.sleep(30)
        began, before = now(), site(idle).traffic()
        if elsewhere:
            _start_pods(bed, busy, "far", elsewhere)
        time.sleep(max(0, began + window - now()))
        sent, received = (n * 3600 / (now() - began) for n in site(idle).traffic().since(before))
        back = _traffic_after_outage(bed, idle)
        bed.note(
            f"| {elsewhere} pods elsewhere | {sent / 1e6:.2f} MB up, {received / 1e6:.2f} MB down "
            f"in an hour | {back.sent // 1000} kB up, {back.received // 1000} kB down |"
        )
        return received, back.received

    (alone, back_alone), (crowded, back_crowded) = measure(0), measure(80)
    bed.expect(crowded < 1.2 * alone, f"{alone:.0f} bytes an hour have become {crowded:.0f}")
    # Even without pods elsewhere, one return often costs a quarter more than another.
    far = len(json.dumps(api.items("pods", "far"), separators=(",", ":")))
    bed.note(f"the pods elsewhere have {far // 1000} kB")
    bed.expect(
        back_crowded < back_alone + far / 2,
        f"{back_alone} bytes after an outage have become {back_crowded}",
    )
    api.call("DELETE", POLICIES)
    _delete_pods(bed, "far")
    _delete_pods(bed, "near")


def _traffic_after_outage(bed: Testbed, agent: Daemon) -> Traffic:
    """In the first minute. The history is gone by then, so the node lists everything again."""
    with site(agent).offline():
        time.sleep(70)
        check(bed.servers[0].admin("store", "compact").ok, "a compaction")
        before = site(agent).traffic()
    time.sleep(60)
    check(agent.name in bed.cluster.api.ready_nodes(), "the node to be back within a minute")
    return site(agent).traffic().since(before)


def _check_round_trips(bed: Testbed) -> None:
    first = bed.servers[0]
    for report in first.admin("member", "list").output, first.admin("doctor").output:
        for other in bed.servers[1:]:
            found = re.search(rf"{other.address}:.* ([\d.]+) ?ms", report)
            least = BETWEEN_SERVERS[first.name, other.name]
            check(found and least <= float(found[1]) < 1.5 * least, f"{least} ms in {report}")
    doctor = (mini_kube(), "doctor", "agent", "--server", f"https://{first.address}:6443")
    report = bed.agents[0].machine.run(*doctor, "--data-dir", bed.agents[0].data).output
    check(re.search(r"round trip of 3\d\d\.", report), f"300 ms in {report}")


def _roll_out(bed: Testbed) -> None:
    api, began = bed.cluster.api, now()
    labels = {"metadata": {"labels": {"version": "2"}}}
    api.call("PATCH", path("deployments", "web"), {"spec": {"template": labels}})
    wait_for(
        "the rolling update",
        lambda: all("version" in pod["metadata"]["labels"] for pod in api.items("pods", "web")),
    )
    bed.note(f"rolling update in {now() - began:.0f} s; Service: {bed.monitor.web.errors(began)}")
    bed.converge("the rolling update")


def _use_streams(bed: Testbed, servers: list[Daemon]) -> None:
    """Each server reaches each node at the first attempt."""
    began = now()
    for server in servers:
        kubectl = ["kubectl", f"--kubeconfig={server.data}/kubeconfig", "--cache-dir=kubectl"]
        for agent in bed.agents:
            pod = f"counter-{agent.name}-0"
            ran = server.machine.run(*kubectl, "exec", pod, "--", "/bin/echo", "hello")
            bed.expect(ran.output == "hello", f"exec in {pod} at {server.name}: {ran.output}")
            follow = ["timeout", "60", *kubectl, "logs", "-f", "--tail=1", pod]
            with server.machine.spawn(follow, subprocess.PIPE) as log:
                assert log.stdout
                lines = [log.stdout.readline() for _ in range(3)]
                log.terminate()
            numbers = [int(line[5:]) for line in lines if line.startswith("line ")]
            is_whole = [number - numbers[0] for number in numbers] == [0, 1, 2]
            bed.expect(is_whole, f"logs -f of {pod} at {server.name}: {lines}")
    bed.note(f"exec and logs -f through {len(servers)} servers in {now() - began:.0f} s")


def _start_pods(
    bed: Testbed, agent: Daemon, app: str, count: int, script: str = "exec sleep 3600"
) -> None:
    api, main = bed.cluster.api, {"name": "main", "image": "file:///bin/sh", "args": ["-c", script]}
    spec = {"nodeName": agent.name, "containers": [main], "terminationGracePeriodSeconds": 1}
    for number in range(count):
        metadata = {"name": f"{app}-{number}", "labels": {"app": app}}
        api.call("POST", path("pods"), {"metadata": metadata, "spec": spec})
    wait_for(
        f"pods {app}", lambda: all(has_condition(it, "Ready") for it in api.items("pods", app))
    )


def _delete_pods(bed: Testbed, app: str) -> None:
    for pod in bed.cluster.api.items("pods", app):
        bed.cluster.api.call("DELETE", path("pods", pod["metadata"]["name"]))
    wait_for(f"the deletion of pods {app}", lambda: not bed.cluster.api.items("pods", app))


def _counters(agent: Daemon) -> set[int]:
    return {pid for pid, process in agent.machine.processes().items() if COUNT in process.command}
