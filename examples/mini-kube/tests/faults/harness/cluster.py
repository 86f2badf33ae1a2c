"""Three servers and three agents, set up as docs/operations/api-server.md describes it."""

import shutil
from collections.abc import Sequence
from contextlib import AbstractContextManager

from harness.api import Client
from harness.daemon import Daemon
from harness.machine import Machine
from harness.network import Network
from support.api import Response
from support.tls import admin_tls, new_certificate
from support.waiting import CheckError, wait_for

SERVER_TAINT = {"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}


class Cluster:
    api: Client
    servers: list[Daemon]
    agents: list[Daemon]

    def __init__(self, network: Network) -> None:
        self.dir = network.dir
        self._network = network
        self._token = self.dir / "join-token"
        self._authority = self.dir / "peer-ca"
        self._add_machines()

    @property
    def daemons(self) -> list[Daemon]:
        return self.servers + self.agents

    @property
    def nodes(self) -> list[Daemon]:
        return self.agents

    def new_agent(self, machine_name: str, node_name: str | None = None) -> Daemon:
        """On a new machine. It is not started."""
        machine = self._network.add_machine(machine_name)
        servers = ",".join(f"https://{server.address}:6443" for server in self.servers)
        arguments = ["agent", "--name", node_name or machine.name, "--address", machine.address]
        return Daemon(machine, [*arguments, "--server", servers, "--token-file", str(self._token)])

    def issue_peer_certificates(self, *environment: str) -> None:
        """Runs OpenSSL with these further variables."""
        ca = self._authority
        new_certificate(ca, "peers", environment=environment)
        for server in self.servers:
            new_certificate(
                server.machine.dir / "peer",
                server.name,
                *("-CA", f"{ca}.crt", "-CAkey", f"{ca}.key"),
                *("-addext", "basicConstraints=CA:FALSE"),
                *("-addext", f"subjectAltName=IP:{server.address}"),
                environment=environment,
            )

    def start(self) -> None:
        self._start_servers()
        data = self.servers[0].machine.view(self.servers[0].data)
        shutil.copy(data / "join-token", self._token)
        tls = admin_tls(data / "kubeconfig", self.dir)
        self.api = Client([server.address for server in self.servers], tls)
        for agent in self.agents:
            agent.start()
        wait_for("ready nodes", lambda: len(self.api.ready_nodes()) == len(self.nodes))

    def agent(self, name: str) -> Daemon:
        return next(agent for agent in self.agents if agent.name == name)

    def peers(self, server: Daemon) -> list[Daemon]:
        return [other for other in self.servers if other is not server]

    def partition(
        self, senders: Sequence[Daemon], receivers: Sequence[Daemon], both_ways: bool = True
    ) -> AbstractContextManager[None]:
        return self._network.partition(
            [one.machine for one in senders], [one.machine for one in receivers], both_ways
        )

    def get(self, server: Daemon, path: str, timeout: float = 4) -> Response:
        """Asks one server once."""
        return self.api.request(server.address, "GET", path, timeout=timeout)

    def is_ready(self, server: Daemon) -> bool:
        return self.get(server, "/readyz").status == 200

    def wait_until_ready(self, *servers: Daemon) -> None:
        """By default, waits for all servers."""
        for server in servers or self.servers:
            self.wait_until_ready_or_ended(server)
            server.check_running()

    def wait_until_ready_or_ended(self, server: Daemon, seconds: float = 120) -> None:
        what = f"/readyz of server {server.name}"
        wait_for(what, lambda: not server.is_running() or self.is_ready(server), seconds)

    def leader(self) -> Daemon:
        return wait_for("a leader", self._find_leader)

    def make_leader(self, server: Daemon) -> Daemon:
        def leads() -> bool:
            leader = self.leader()
            return leader is server or leader.admin("member", "move-leader", server.name).ok

        wait_for(f"server {server.name} to lead", leads)
        return server

    def replace(self, server: Daemon) -> None:
        """As in docs/operations/fixed-peers.md, "A server has lost its disk"."""
        server.stop()
        if error := self.peers(server)[0].admin("member", "replace", server.name).error():
            raise CheckError(f"member replace {server.name}: {error}")
        server.wipe()
        self.join(server)

    def join(self, server: Daemon) -> None:
        """Starts a server that has been added as a member."""
        if "--join" not in server.arguments:
            server.arguments.append("--join")
        server.start()
        self.wait_until_ready(server)

    def _add_machines(self) -> None:
        machines = [self._network.add_machine(name) for name in "abc"]
        self.servers = [self._new_server(machine, machines) for machine in machines]
        self.agents = [self.new_agent(name) for name in "xyz"]
        self.issue_peer_certificates()

    def _start_servers(self) -> None:
        for server in self.servers:
            server.start()
        for server in self.servers:
            server.wait_until_started()

    def _new_server(self, machine: Machine, all_servers: Sequence[Machine]) -> Daemon:
        own, ca = machine.dir / "peer", self._authority
        peers = ",".join(f"{one.name}={one.address}:2380" for one in all_servers)
        tls = ["--peer-ca", f"{ca}.crt", "--peer-cert", f"{own}.crt", "--peer-key", f"{own}.key"]
        arguments = ["server", "--name", machine.name, "--listen", f"{machine.address}:6443"]
        return Daemon(machine, [*arguments, "--peers", peers, *tls])

    def _find_leader(self) -> Daemon | None:
        for asked in filter(self.is_ready, self.servers):
            for row in asked.admin("member", "list").output.splitlines():
                if "leader" in row.split():
                    return next(one for one in self.servers if f"{one.address}:" in row)
        return None
