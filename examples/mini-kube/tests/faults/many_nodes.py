#!/usr/bin/env -S python3 -B
"""Joins many agents, each on a machine of namespaces, to one server. Needs root.

Usage: BIN=DIRECTORY many_nodes.py [NODES]      (2 to 250; 200 by default)

The cluster starts with its default range. When that refuses an agent, the range is extended as the
refusal says. In the end, pods of the first and the last node must reach each other.

  BIN            the directory that contains mini-kube
  KEEP           if set, logs and data are kept after a success, too
  TIMEOUT_SCALE  multiplies the time for which it waits for a condition [1]
"""

import os
import re
import resource
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from harness.api import Client, has_condition, path
from harness.daemon import Daemon
from harness.network import Network
from harness.workloads import PYTHON, PYTHON_OPTIONS
from run import PROGRAMS, temporary_network, verdict
from support.api import Object
from support.processes import require
from support.tls import admin_tls
from support.waiting import CheckError, now, wait_for

MAX_NODES = 250
DEFAULT_RANGE_NODES = 127
# So many agents start at once.
BATCH = 20

# Tells each client its address.
MIRROR = """
import socket
listener = socket.create_server(("", 8080))
while True:
    connection, (address, _) = listener.accept()
    with connection: connection.sendall(address.encode())
"""
# Succeeds once each HOST:PORT has seen this pod's own address.
CLIENT = """
import socket, sys, time
def sees_me(host, port):
    try:
        with socket.create_connection((host, port), 3) as connection:
            return connection.recv(64).decode() == connection.getsockname()[0]
    except OSError: time.sleep(1)
for one in sys.argv[1:]: assert any(sees_me(*one.split(":")) for _ in range(30)), one
"""


@contextmanager
def at_least(name: str, needed: int) -> Iterator[None]:
    """Raises a limit of the kernel, which all namespaces share, for the time being."""
    # Some exist only in the host's network namespace, which this process leaves.
    with Path("/proc/sys", name).open("r+b", buffering=0) as file:
        former = file.read()
        if int(former) >= needed:
            yield
            return
        os.pwrite(file.fileno(), str(needed).encode(), 0)
        try:
            yield
        finally:
            os.pwrite(file.fileno(), former, 0)


def raise_limits(stack: ExitStack, nodes: int) -> None:
    # Every machine may have every other one as its neighbour.
    stack.enter_context(at_least("net/ipv4/neigh/default/gc_thresh3", 2 * nodes * nodes))
    stack.enter_context(at_least("net/ipv4/neigh/default/gc_thresh2", nodes * nodes))
    # The switch copies each broadcast into the queue of one CPU, once for each machine.
    stack.enter_context(at_least("net/core/netdev_max_backlog", 40 * nodes))
    stack.enter_context(at_least("fs/inotify/max_user_instances", 4 * nodes))
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


class Fleet:
    """One server without a node, and its agents."""

    def __init__(self, network: Network) -> None:
        self.agents: list[Daemon] = []
        self._network = network
        machine = network.add_machine("server")
        self.server = Daemon(machine, ["server", "--advertise", machine.address, "--disable-agent"])
        self.server.start()
        self.server.wait_until_started()
        tls = admin_tls(self.server.data / "kubeconfig", network.dir)
        self.api = Client([machine.address], tls)

    def new_agent(self) -> Daemon:
        machine = self._network.add_machine(f"n{len(self.agents) + 1}")
        server = ["--server", f"https://{self.server.address}:6443"]
        token = ["--token-file", str(self.server.data / "join-token")]
        own = ["--name", machine.name, "--address", machine.address]
        agent = Daemon(machine, ["agent", *own, *server, *token])
        agent.start()
        self.agents.append(agent)
        return agent

    def grow_to(self, nodes: int) -> None:
        while len(self.agents) < nodes:
            for _ in range(min(BATCH, nodes - len(self.agents))):
                self.new_agent()
            self.wait_for_nodes()

    def wait_for_nodes(self) -> None:
        def are_ready() -> bool:
            for daemon in (self.server, *self.agents):
                daemon.check_running()
            return len(self.api.ready_nodes()) == len(self.agents)

        wait_for(f"{len(self.agents)} ready nodes", are_ready)
        report(f"{len(self.agents)} nodes are ready")

    def extend(self) -> None:
        """Starts an agent for which the range has no room, and does what it asks for."""
        agent = self.new_agent()
        wait_for(f"the refusal of {agent.name}", lambda: not agent.is_running())
        report(agent.last_message())
        asked = re.search(r"--overwrite (\S+)=([\d./,]+)", agent.last_message())
        if not asked:
            raise CheckError("the refusal does not say how to extend the range")
        annotations = {"metadata": {"annotations": {asked[1]: asked[2]}}}
        self.api.call("PATCH", "/api/v1/namespaces/default", annotations)
        agent.start()
        self.wait_for_nodes()

    def run_pod(self, name: str, node: Daemon, *arguments: str) -> None:
        container = {
            "name": "main",
            "image": f"file://{PYTHON}",
            "args": [PYTHON_OPTIONS, *arguments],
        }
        spec = {"nodeName": node.name, "restartPolicy": "Never", "containers": [container]}
        metadata = {"name": name, "labels": {"app": name}}
        self.api.call("POST", path("pods"), {"metadata": metadata, "spec": spec})

    def wait_for_pod(self, name: str, phase: str) -> Object:
        def status() -> Object | None:
            found: Object = self.api.call("GET", path("pods", name))["status"]
            if found["phase"] == "Failed":
                raise CheckError(f"pod {name} has failed: {found}")
            return found if found["phase"] == phase else None

        return wait_for(f"pod {name} to be {phase}", status, 180)


def check_pods(fleet: Fleet) -> None:
    """A pod on each of the two nodes reaches one on the other, also through a Service."""
    first, last = fleet.agents[0], fleet.agents[-1]
    for node in (first, last):
        fleet.run_pod(node.name, node, MIRROR)
        ports = [{"port": 80, "targetPort": 8080}]
        fleet.api.create("services", node.name, {"selector": {"app": node.name}, "ports": ports})
    for node, other in ((first, last), (last, first)):
        address = fleet.wait_for_pod(other.name, "Running")["podIP"]
        fleet.run_pod(f"from-{node.name}", node, CLIENT, f"{address}:8080", f"{other.name}:80")
        own = fleet.wait_for_pod(f"from-{node.name}", "Succeeded")["podIP"]
        report(f"pod {own} on {node.name} reaches pod {address} on {other.name}")


def check_nodes(fleet: Fleet) -> None:
    """Every node has a subnet of its own and routes to all others, and reports no fault."""
    nodes = fleet.api.items("nodes")
    subnets = {node["metadata"]["name"]: node["spec"]["podCIDR"] for node in nodes}
    if len(set(subnets.values())) != len(fleet.agents):
        raise CheckError(f"nodes share subnets: {subnets}")
    for agent in fleet.agents:
        wanted = set(subnets.values()) - {subnets[agent.name]}
        if missing := wanted - set(agent.machine.check_output("ip", "route").split()):
            raise CheckError(f"{agent.name} has no route to {sorted(missing)}")
        if "panicked" in agent.log():
            raise CheckError(f"{agent.name} has panicked")

    def all_work() -> bool:
        return not any(has_condition(one, "NetworkUnavailable") for one in fleet.api.items("nodes"))

    wait_for("the network of every node", all_work)
    usage = fleet.server.usage()
    report(f"| anonymous memory of the server | {usage.anonymous_mib} MiB |")
    report(f"| open files of the server | {usage.open_files} |")
    report(f"| anonymous memory of the first agent | {fleet.agents[0].usage().anonymous_mib} MiB |")


BEGAN = now()


def report(text: str) -> None:
    print(f"{now() - BEGAN:4.0f} s  {text}", flush=True)


def main(arguments: list[str]) -> int | str:
    """Returns the exit status, or a message to exit with."""
    count = arguments[0] if arguments else "200"
    if "BIN" not in os.environ or not count.isdigit() or not 2 <= int(count) <= MAX_NODES:
        return str(__doc__)
    require(*PROGRAMS)
    nodes, failures = int(count), list[str]()
    with ExitStack() as stack:
        raise_limits(stack, nodes)
        fleet = Fleet(stack.enter_context(temporary_network("many-nodes", failures)))
        fleet.grow_to(min(nodes, DEFAULT_RANGE_NODES))
        if nodes > DEFAULT_RANGE_NODES:
            fleet.extend()
        fleet.grow_to(nodes)
        report(f"| {nodes} agents are ready, started {BATCH} at a time | {now() - BEGAN:.0f} s |")
        check_pods(fleet)
        check_nodes(fleet)
    report(verdict(failures))
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
