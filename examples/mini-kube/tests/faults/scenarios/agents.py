"""Agents are away for less time than their leases last."""

import time

from harness.scenario import scenario
from harness.testbed import Options, Testbed


@scenario(Options(undisturbed=True))
def kill_agents(bed: Testbed) -> None:
    """kill -9 and SIGSTOP of agents, for less time than their leases last."""
    for agent in bed.agents * 2:
        bed.inject(f"{agent.name} killed", agent.killed(), 3)
        time.sleep(4)
    bed.inject("agent paused", bed.singleton_agent().paused(), 15)
