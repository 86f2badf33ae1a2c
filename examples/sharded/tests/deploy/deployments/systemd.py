"""sharded.service. systemd checks the file, but the test itself runs its commands."""

import re
import secrets
import shlex
import socket

from deployments import FILES, sharded
from harness.machine import Machine
from harness.network import Network
from support.waiting import TIMEOUT_SCALE, check, equal, eventually

UNIT = FILES / "sharded.service"
LIMIT = 120 * TIMEOUT_SCALE


def words(setting: str) -> list[str]:
    return shlex.split(" ".join(re.findall(f"^{setting}=(.*)", UNIT.read_text(), re.M)))


class Service:
    """Starts `ExecStart`, with the variables that systemd would set."""

    def __init__(self, machine: Machine, shared: dict[str, str]) -> None:
        self.machine = machine
        environment = {"PATH": "/usr/bin:/bin", "QUORATE_ADDRESS": f"{machine.address}:7400"}
        for word in words("Environment"):
            name, value = word.replace("%S", "/var/tmp").replace("%H", machine.name).split("=")
            environment[name] = value
        environment |= shared
        self.manager = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.manager.settimeout(LIMIT)
        environment["NOTIFY_SOCKET"] = str(machine.dir / "notify")
        self.manager.bind(environment["NOTIFY_SOCKET"])
        with (machine.dir / "log").open("a") as log:
            self.main = machine.spawn(words("ExecStart"), log, environment)

    def says(self, start: str) -> list[str]:
        """Waits for a line to systemd. Returns all lines up to that one."""
        lines: list[str] = []
        while not any(line.startswith(start) for line in lines):
            lines += self.manager.recv(4096).decode().splitlines()
        return lines


def run(network: Network) -> None:
    machines = [network.add_machine(name) for name in "abc"]
    for machine in machines:
        # Each has mounts of its own.
        install = 'mount -t tmpfs programs /usr/local/bin && ln -s "$0" /usr/local/bin'
        machine.check_output("sh", "-c", install, sharded())
    # A setting that systemd would ignore causes a message, but not always a failure.
    equal(machines[0].run("systemd-analyze", "verify", "--recursive-errors=no", UNIT), (True, ""))

    seeds = ",".join(f"{machine.address}:7400" for machine in machines)
    shared = {"QUORATE_SEEDS": seeds, "QUORATE_SECRET": secrets.token_hex(32)}
    services = [Service(machine, shared) for machine in machines]
    for service in services:
        check(
            "READY=1" not in service.says("STATUS="), "a seed to wait until the cluster is founded"
        )
    variables = [f"{name}={value}" for name, value in shared.items()]
    found = ("env", *variables, "/usr/local/bin/sharded", "found", f"{machines[0].address}:7400")
    eventually(lambda: check(machines[0].run(*found).ok, "the seeds to found the cluster"))
    for service in services:
        service.says("READY=1")
    for service in services:
        service.main.terminate()
        service.says("STOPPING=1")
    equal([service.main.wait(LIMIT) for service in services], [0, 0, 0])
