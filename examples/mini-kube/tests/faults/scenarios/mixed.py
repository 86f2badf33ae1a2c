"""Random faults of servers, agents and the network at once."""

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from random import Random

from harness.daemon import Daemon
from harness.scenario import scenario
from harness.testbed import Fault, Options, Testbed, together
from support.waiting import now

# A description, the fault, and for how many seconds it lasts.
Injection = tuple[str, Fault, int]

PROCESS_FAULTS: dict[str, Callable[[Daemon], Fault]] = {
    "killed": Daemon.killed,
    "paused": Daemon.paused,
    "powered off": Daemon.powered_off,
}


@scenario()
def mixed(bed: Testbed, seed: str = "1", seconds: str = "300") -> None:
    """mixed[:SEED[:SECONDS]]: faults of servers, agents and the network at once."""
    end = now() + int(seconds)

    def inject_until_the_end(choose: Callable[[Testbed, Random], Injection]) -> None:
        random = Random(f"{seed} {choose.__name__}")
        while now() < end:
            bed.inject(*choose(bed, random))
            time.sleep(random.randint(5, 25))

    with ThreadPoolExecutor() as pool:
        list(pool.map(inject_until_the_end, (_server_fault, _agent_fault, _network_fault)))


@scenario(Options(agent_arguments=["--network-backend", "tls"]))
def mixed_tls(bed: Testbed, seed: str = "1", seconds: str = "150") -> None:
    """mixed-tls[:SEED[:SECONDS]]: the same with the network backend tls."""
    mixed(bed, seed, seconds)


def _server_fault(bed: Testbed, random: Random) -> Injection:
    servers = random.sample(bed.servers, random.choice((1, 1, 1, 2, 3)))
    how = random.choice(list(PROCESS_FAULTS))
    fault = together(*map(PROCESS_FAULTS[how], servers))
    return f"{[server.name for server in servers]} {how}", fault, random.randint(3, 40)


def _agent_fault(bed: Testbed, random: Random) -> Injection:
    """Two of three outlast the lease and the toleration. Most hit the StatefulSet's pod."""
    of_singleton = bed.cluster.agent(bed.records.singleton_runs()[-1].node)
    agent = random.choice([*bed.agents, of_singleton, of_singleton])
    how = random.choice([*PROCESS_FAULTS, "cut off"])
    seconds = random.randint(65, 110) if random.random() < 2 / 3 else random.randint(1, 60)
    if how == "cut off":
        return f"{agent.name} {how}", bed.cluster.partition([agent], bed.servers), seconds
    return f"{agent.name} {how}", PROCESS_FAULTS[how](agent), seconds


def _network_fault(bed: Testbed, random: Random) -> Injection:
    daemons = bed.cluster.daemons
    one, others = random.choice(daemons), random.sample(daemons, random.randint(2, 6))
    fault = bed.cluster.partition([one], others, both_ways=random.random() < 0.6)
    return f"{one.name} cut from {[other.name for other in others]}", fault, random.randint(5, 60)
