"""No node reaches a server. Pods run on, and nodes keep what they know."""

import time

from harness.daemon import Daemon
from harness.scenario import scenario
from harness.testbed import Options, Testbed, together
from support.waiting import now, wait_for


@scenario(Options(undisturbed=True, toleration=None))
def servers_down(bed: Testbed) -> None:
    """All servers are down for six minutes; default tolerations."""
    with together(*(server.killed() for server in bed.servers)):
        began = now()
        bed.note("all servers down for 360 s")
        time.sleep(360)
        seen = bed.records.singleton_runs()[-1].last_tick - began
        bed.note(f"the StatefulSet's pod was last seen {seen:.0f} s into the outage")
        bed.expect_singleton_kept("while the servers were down")


@scenario(Options(toleration=None))
def servers_down_restart(bed: Testbed) -> None:
    """While all servers are down, one agent is restarted, and another one's machine."""
    restarted = bed.singleton_agent()
    rebooted = next(agent for agent in bed.agents if agent is not restarted)
    with together(*(server.powered_off() for server in bed.servers)):
        began = now()
        _restart_without_servers(bed, restarted, down_seconds=5, observed_seconds=30)
        errors = bed.monitor.web.errors(began)
        bed.expect(not errors.failed, f"requests to the Service after the restart: {errors}")
        bed.inject("machine off", rebooted.powered_off(), 5)
        time.sleep(20)


@scenario(Options(toleration=None))
def servers_down_short(bed: Testbed) -> None:
    """All servers are killed and an agent is restarted; no assertion is timed."""
    agent = bed.singleton_agent()
    with together(*(server.killed() for server in bed.servers)):
        _restart_without_servers(bed, agent, down_seconds=1, observed_seconds=15)
        wait_for(
            "the Service to answer without servers",
            lambda: all(bed.monitor.web_answers(agent) for _ in range(6)),
        )


@scenario(Options(toleration=None))
def isolate_agents(bed: Testbed) -> None:
    """All agents are cut off from all servers for longer than their leases last."""
    bed.inject("agents cut off", bed.cluster.partition(bed.agents, bed.servers), 70)
    errors = bed.monitor.web.errors()
    bed.expect(not errors.failed, f"requests to the Service during the partition: {errors}")
    healed = now()
    bed.converge()
    time.sleep(15)
    bed.note(f"requests to the Service after healing: {bed.monitor.web.errors(healed)}")
    bed.expect_singleton_kept("although no node could have replaced it")


@scenario()
def blackout(bed: Testbed) -> None:
    """Power failure of all six machines, twice; agents come back first."""
    for _ in range(2):
        with together(*(server.powered_off() for server in bed.servers)):
            bed.inject("all machines off", together(*(one.powered_off() for one in bed.agents)), 5)
            time.sleep(10)
        bed.converge()


def _restart_without_servers(
    bed: Testbed, agent: Daemon, down_seconds: int, observed_seconds: int
) -> None:
    def routes() -> int:
        return agent.machine.check_output("ip", "route").count(" via ")

    before = routes()
    bed.inject("agent killed", agent.killed(), down_seconds)
    time.sleep(observed_seconds)
    left = routes()
    bed.expect(
        left == before,
        f"after the agent's restart, {left} of {before} routes to other nodes are left",
    )
    bed.expect_singleton_kept("by the agent's restart")
