"""The faults, by subject. Each scenario begins with a loaded cluster, and `Testbed.finish` checks
what it leaves."""

from harness.scenario import SCENARIOS
from scenarios import (
    agent_disks,
    agents,
    clocks,
    failover,
    identity,
    load,
    lost_nodes,
    mixed,
    outages,
    recovery,
    server_disks,
    servers,
    shims,
)

__all__ = [
    "SCENARIOS",
    "agent_disks",
    "agents",
    "clocks",
    "failover",
    "identity",
    "load",
    "lost_nodes",
    "mixed",
    "outages",
    "recovery",
    "server_disks",
    "servers",
    "shims",
]
