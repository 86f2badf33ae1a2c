"""One server fails, or the network between the servers. Pods and nodes must not notice."""

import signal
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from harness.daemon import Daemon
from harness.scenario import scenario
from harness.testbed import Fault, Options, Testbed
from support.waiting import now

UNDISTURBED = Options(undisturbed=True)


@scenario(UNDISTURBED)
def kill_servers(bed: Testbed) -> None:
    """kill -9 of the leader and of a follower, power failure of the leader, a rolling restart."""
    cluster = bed.cluster
    bed.inject("leader killed", cluster.make_leader(bed.servers[0]).killed(), 20)
    cluster.wait_until_ready()
    bed.inject("follower killed", cluster.peers(cluster.leader())[-1].killed(), 10)
    cluster.wait_until_ready()
    bed.inject("leader without power", cluster.make_leader(bed.servers[1]).powered_off(), 40)
    for server in bed.servers:
        cluster.wait_until_ready()
        bed.inject(f"{server.name} stopped", server.killed(signal.SIGTERM), 2)


@scenario(UNDISTURBED)
def pause_servers(bed: Testbed) -> None:
    """SIGSTOP of the leader, which all agents use, then of a follower."""
    cluster = bed.cluster
    leader = cluster.make_leader(bed.servers[0])
    _expect_endpoint_removed(bed, leader, "paused", leader.paused())
    cluster.wait_until_ready()
    bed.inject("follower paused", cluster.peers(cluster.leader())[-1].paused(), 30)


@scenario(UNDISTURBED)
def isolate_leader(bed: Testbed) -> None:
    """The leader is cut off from its peers, but not from agents and clients."""
    leader = bed.cluster.make_leader(bed.servers[0])
    _expect_endpoint_removed(bed, leader, "cut off", bed.cluster.partition([leader], bed.servers))


@scenario(UNDISTURBED)
def lose_peer_port(bed: Testbed) -> None:
    """A firewall drops the peer port of one server, and nothing else."""
    server = bed.cluster.make_leader(bed.servers[0])
    fault = _firewall([server], "tcp dport 2380 drop; tcp sport 2380 drop;")
    _expect_endpoint_removed(bed, server, "without its store", fault)


@scenario(UNDISTURBED)
def one_way(bed: Testbed) -> None:
    """The leader cannot send, then cannot receive, then loses one follower only."""
    cluster = bed.cluster
    fault = cluster.partition([cluster.leader()], bed.servers, both_ways=False)
    bed.inject("leader cannot send", fault, 35)
    cluster.wait_until_ready()
    fault = cluster.partition(bed.servers, [cluster.leader()], both_ways=False)
    bed.inject("leader cannot receive", fault, 35)
    cluster.wait_until_ready()
    leader = cluster.leader()
    fault = cluster.partition([leader], cluster.peers(leader)[:1])
    bed.inject("leader without one follower", fault, 35)
    cluster.wait_until_ready()


@scenario(UNDISTURBED)
def strict_firewall(bed: Testbed) -> None:
    """Servers accept only the ports in their options, 6443 and 2380, from each other."""
    peers = f"{bed.servers[0].address}-{bed.servers[2].address}"
    connects = f"ip saddr {peers} tcp flags & (syn | ack) == syn"
    seen: list[set[str]] = []
    with _firewall(bed.servers, f"{connects} tcp dport != {{ 6443, 2380 }} reject with tcp reset;"):
        for _ in range(30):
            slices = bed.cluster.api.endpoint_slices("kubernetes")
            seen.append({one["metadata"]["uid"] for one in slices})
            time.sleep(1)
    created = len({uid for uids in seen for uid in uids}) - 3
    bed.expect(
        created <= 0,
        "servers delete each other's endpoints of the Service kubernetes: "
        f"{created} new ones in 30 samples, at times {min(map(len, seen))} of 3",
    )


def _expect_endpoint_removed(bed: Testbed, server: Daemon, what: str, fault: Fault) -> None:
    """A server that cannot serve has to leave the Service `kubernetes`, and to stay out of it.

    How long that takes is only measured. The target is 15 s; Kubernetes takes 15 to 25 s.
    """
    seconds, api, removed = 70, bed.cluster.api.without(server.address), None
    with fault:
        began = now()
        bed.note(f"server {what} for {seconds} s")
        while now() - began < seconds:
            is_listed = server.address in api.ready_endpoints("kubernetes")
            removed = None if is_listed else removed or now()
            time.sleep(0.5)
        requests = f"requests to it: {bed.monitor.api.errors(began)}"
    if removed:
        bed.note(f"left the Service kubernetes after {removed - began:.1f} s; {requests}")
    bed.expect(
        removed is not None,
        f"a server that is {what} is still an endpoint of the Service kubernetes "
        f"after {seconds} s; {requests}",
    )


@contextmanager
def _firewall(daemons: Sequence[Daemon], rules: str) -> Iterator[None]:
    chain = f"chain in {{ type filter hook input priority 0; {rules} }}"
    for daemon in daemons:
        daemon.machine.check_output("nft", f"table inet firewall {{ {chain}; }}")
    yield
    for daemon in daemons:
        daemon.machine.check_output("nft", "delete table inet firewall")
