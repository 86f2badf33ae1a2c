"""sharded.service. systemd checks the file, but the test itself runs its commands."""

import re
import secrets
import shlex

from deployments import FILES, sharded
from harness.machine import Machine
from harness.network import Network
from support.waiting import TIMEOUT_SCALE, check, equal, eventually

UNIT = FILES / "sharded.service"
LIMIT = 120 * TIMEOUT_SCALE


def words(setting: str) -> list[str]:
    return shlex.split(" ".join(re.findall(f"^{setting}=(.*)", UNIT.read_text(), re.M)))


class Service:
    """Starts `ExecStart` and `ExecStartPost`, with the variables that systemd would set."""

    def __init__(self, machine: Machine, shared: dict[str, str]) -> None:
        self.machine = machine
        environment = {"PATH": "/usr/bin:/bin", "QUORATE_ADDRESS": f"{machine.address}:7400"}
        for word in words("Environment"):
            name, value = word.replace("%S", "/var/tmp").replace("%H", machine.name).split("=")
            environment[name] = value
        environment |= shared
        with (machine.dir / "log").open("a") as log:
            self.main = machine.spawn(words("ExecStart"), log, environment)
            environment["MAINPID"] = str(eventually(self._main_pid))
            self.hook = machine.spawn(words("ExecStartPost"), log, environment)

    def _main_pid(self) -> int:
        """As the machine's own processes see it."""
        processes = self.machine.processes().items()
        found = [pid for pid, process in processes if process.command == words("ExecStart")]
        check(found, f"the service to run on {self.machine.name}")
        return found[0]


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
    alone = Service(machines[0], shared)
    alone.main.kill()
    alone.main.wait(LIMIT)
    check(alone.hook.wait(LIMIT) != 0, "the start to fail if the instance dies before it is ready")

    services = [Service(machine, shared) for machine in machines]
    variables = [f"{name}={value}" for name, value in shared.items()]
    found = ("env", *variables, "/usr/local/bin/sharded", "found", f"{machines[0].address}:7400")
    eventually(lambda: check(machines[0].run(*found).ok, "the seeds to found the cluster"))
    equal([service.hook.wait(LIMIT) for service in services], [0, 0, 0])
    for service in services:
        service.main.terminate()
    equal([service.main.wait(LIMIT) for service in services], [0, 0, 0])
