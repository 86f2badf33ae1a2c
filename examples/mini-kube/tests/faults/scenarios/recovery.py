"""Disaster recovery: the store has lost its quorum, or all of its data."""

import time
from functools import partial

from harness.api import path
from harness.daemon import Daemon
from harness.register import Register
from harness.scenario import scenario
from harness.testbed import Options, Testbed, together
from support.processes import mini_kube
from support.waiting import wait_until_resolved


@scenario(Options(undisturbed=True))
def lost_majority(bed: Testbed) -> None:
    """Two servers lose their disks: force-new-cluster, then two new members."""
    cluster, survivor = bed.cluster, bed.cluster.leader()
    for server in cluster.peers(survivor):
        server.stop()
        server.wipe()
    with survivor.killed():
        forced = survivor.machine.run(mini_kube(), "force-new-cluster", *survivor.arguments[1:])
        bed.expect(forced.ok, f"force-new-cluster: {forced.output}")
    cluster.wait_until_ready(survivor)
    for server in cluster.peers(survivor):
        wait_until_resolved("force-new-cluster", partial(_add_member, survivor, server), 30)
        cluster.join(server)


@scenario()
def restore(bed: Testbed) -> None:
    """All servers are restored from a backup while the agents run pods that it does not know."""
    api, backup, register = bed.cluster.api, bed.cluster.dir / "backup", bed.register
    value, created = register.highest, set(register.created)
    saved = bed.servers[1].admin("store", "backup", backup)
    bed.expect(saved.ok, f"backup: {saved.output}")
    api.call("PATCH", path("deployments", "web"), {"spec": {"replicas": 5}})
    for pod in (api.items("pods", "web")[0], bed.singleton()):
        api.call("DELETE", path("pods", pod["metadata"]["name"]))
    time.sleep(20)
    bed.failures += register.finish()
    # Jobs that ran after the backup run again.
    bed.checks_job_counts = False
    with together(*(server.killed() for server in bed.servers)):
        for server in bed.servers:
            server.wipe()
            restored = server.machine.run(mini_kube(), "restore", backup, *server.arguments)
            bed.expect(restored.ok, f"restore: {restored.output}")
    bed.cluster.wait_until_ready()
    bed.failures += register.lost_writes(value, created)
    bed.register = Register(bed.cluster, "restored")
    time.sleep(30)


def _add_member(member: Daemon, new: Daemon) -> str | None:
    return member.admin("member", "add", f"{new.name}={new.address}:2380").error()
