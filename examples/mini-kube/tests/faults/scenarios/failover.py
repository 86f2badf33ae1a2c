"""The StatefulSet asks for failover, and the node of its pod stops renewing its lease.

The shim kills the pod at its deadline, and the successor starts elsewhere after that, whether the
pod's toleration ends long before the deadline or long after it.
"""

import time

from harness.api import NODE_LEASES
from harness.daemon import Daemon
from harness.monitor import renew_time
from harness.scenario import scenario
from harness.testbed import Options, Testbed
from support.waiting import now, wait_for

# The pod is evicted before its deadline.
SHORT_TOLERATION = Options(failover_after=70, toleration=1)
# The toleration outlasts the scenario.
LONG_TOLERATION = Options(failover_after=30, toleration=3600)

HEARTBEAT_SECONDS = 10
SLACK_SECONDS = 3


@scenario(LONG_TOLERATION)
def failover_killed(bed: Testbed) -> None:
    """The agent is killed."""
    agent = bed.singleton_agent()
    with agent.killed():
        _expect_failover_on_time(bed, agent)


@scenario(SHORT_TOLERATION)
def failover_paused(bed: Testbed) -> None:
    """The agent is paused."""
    agent = bed.singleton_agent()
    with agent.paused():
        _expect_failover_on_time(bed, agent)


@scenario(SHORT_TOLERATION)
def failover_isolated(bed: Testbed) -> None:
    """The agent is cut off from all servers."""
    agent = bed.singleton_agent()
    with bed.cluster.partition([agent], bed.servers):
        _expect_failover_on_time(bed, agent)


@scenario(LONG_TOLERATION)
def failover_isolated_restart(bed: Testbed) -> None:
    """The agent is cut off, and is restarted before the deadline and after the failover."""
    agent = bed.singleton_agent()
    with bed.cluster.partition([agent], bed.servers):
        time.sleep(8)
        bed.inject("agent cut off and killed", agent.killed(), 1)
        _expect_failover_on_time(bed, agent)
        bed.inject("agent cut off and killed", agent.killed(), 1)
        time.sleep(20)


@scenario(LONG_TOLERATION)
def failover_short(bed: Testbed) -> None:
    """The agent is killed until a successor runs; no assertion is timed."""
    agent = bed.singleton_agent()
    with agent.killed():
        _wait_for_successor(bed, agent)


def _wait_for_successor(bed: Testbed, agent: Daemon) -> None:
    began = now()
    bed.note(f"node {agent.name} is silent")
    wait_for("a successor", lambda: bed.records.singleton_runs()[-1].node != agent.name, 180)
    bed.note(f"a successor runs after {now() - began:.0f} s")


def _expect_failover_on_time(bed: Testbed, agent: Daemon) -> None:
    deadline = bed.options.failover_after
    assert deadline is not None
    _wait_for_successor(bed, agent)
    # Time for a second copy to show.
    time.sleep(10)
    lease = bed.cluster.api.call("GET", f"{NODE_LEASES}/{agent.name}")
    renewed = renew_time(lease) - time.time() + now()
    runs = bed.records.singleton_runs()
    stopped, started = runs[0].last_tick - renewed, runs[-1].first_tick - renewed
    times = (
        f"with a deadline of {deadline} s, the pod stopped {stopped:.1f} s after the last "
        f"renewal of the lease, and its successor started {started:.1f} s after it"
    )
    bed.note(times)
    # The agent may not have learned that its last renewal was stored.
    earliest = deadline - HEARTBEAT_SECONDS - SLACK_SECONDS
    bed.expect(earliest <= stopped <= deadline + SLACK_SECONDS and started > deadline, times)
    bed.expect(len(runs) == 2, f"the StatefulSet's pod ran on {[run.node for run in runs]}")
