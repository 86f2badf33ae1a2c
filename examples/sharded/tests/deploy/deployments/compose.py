"""compose.yaml, on the machine's Docker Engine."""

import json
import os
import secrets
from pathlib import Path

from deployments import FILES, image, status
from deployments.balancer import Balancer
from deployments.client import Client
from deployments.commands import output
from harness.network import Network
from support.waiting import equal, eventually

# Compose 2 or later, as scripts/peers names it. Debian's `docker-compose` is version 1.
PROGRAM = "docker-compose-current"


class Project:
    def __init__(self, directory: Path) -> None:
        self._name = f"sharded-test-{secrets.token_hex(4)}"
        self._directory = directory
        self._log = directory / "containers.log"
        # An address of its own, because the ports are fixed.
        self._host = "127." + ".".join(str(1 + secrets.randbelow(254)) for _ in range(3))
        self.variables = {
            "IMAGE": image.name(1),
            "PUBLISH_ON": self._host,
            "SECRET": secrets.token_hex(32),
        }

    def compose(self, *arguments: str, stdin: bytes = b"", codes: tuple[int, ...] = (0,)) -> str:
        options = ("--file", FILES / "compose.yaml", "--project-name", self._name)
        environment = {**os.environ, "MAY_FOUND": "", **self.variables}
        command = (PROGRAM, *options, *arguments)
        return output(*command, stdin=stdin, environment=environment, codes=codes)

    def back_up(self) -> bytes:
        options = ("--user", str(os.getuid()), "--volume", f"{self._directory}:/out")
        self.compose("run", "--rm", "-T", *options, "a", "backup", "/out/monday.backup")
        return (self._directory / "monday.backup").read_bytes()

    def restore(self, backup: bytes, flag: str) -> None:
        self.compose("run", "--rm", "-T", "a", "restore", "/dev/stdin", flag, stdin=backup)

    def address(self, service: str) -> str:
        return f"{self._host}:{8001 + 'abcde'.index(service)}"

    def wait_until_settled(self, services: str) -> None:
        def settled() -> None:
            text = self.compose("exec", "-T", "a", *status.COMMAND, codes=status.CODES)
            status.check_settled(json.loads(text), services)

        eventually(settled)

    def inspect(self, field: str, services: str) -> list[str]:
        containers = self.compose("ps", "--all", "--quiet", *services).split()
        return output("docker", "inspect", "--format", f"{{{{{field}}}}}", *containers).split()

    def stop(self, services: str) -> None:
        """Checks that they stop in order, and keeps their logs."""
        self.compose("stop", *services)
        self.keep_logs(services)
        equal(self.inspect(".State.ExitCode", services), ["0"] * len(services))

    def keep_logs(self, services: str) -> None:
        with self._log.open("a") as log:
            log.write(self.compose("logs", "--no-color", *services))


def run(network: Network) -> None:
    project = Project(network.dir)
    try:
        exercise(project)
    finally:
        try:
            project.keep_logs("abcde")
        finally:
            project.compose("--profile", "more", "down", "--volumes", "--timeout", "0")


def exercise(project: Project) -> None:
    balancer = Balancer()
    # Docker publishes ports in the network of the machine, which this process has left.
    client = Client(balancer.route, f"/proc/{os.getppid()}/ns/net")

    def start(services: str) -> None:
        project.compose("up", "--wait", *services)
        for service in services:
            balancer.add(project.address(service))

    def stop(services: str) -> None:
        for service in services:
            balancer.drain(project.address(service))
        project.stop(services)

    project.variables["MAY_FOUND"] = "true"
    start("abc")
    del project.variables["MAY_FOUND"]
    project.compose("up", "--wait")
    project.wait_until_settled("abc")

    with client.writing("compose, rollout"):
        project.variables["IMAGE"] = image.name(2)
        for service in "abc":
            stop(service)
            start(service)
        project.wait_until_settled("abc")
    equal(project.inspect(".Config.Image", "abc"), [image.name(2)] * 3)

    with client.writing("compose, scaling out"):
        start("de")
        project.wait_until_settled("abcde")

    with client.writing("compose, scaling in"):
        stop("de")
        project.wait_until_settled("abc")

    with client.writing_into_a_full_stop():
        project.stop("abc")
    project.compose("--profile", "more", "down")
    project.compose("up", "--wait")
    project.wait_until_settled("abc")
    client.check_writable("compose, after a full stop")
    client.check_stored(client.acknowledged)

    backup = project.back_up()
    saved = list(client.acknowledged)
    project.restore(backup, "--check")
    client.check_writable("compose, after the backup")
    later = client.acknowledged[len(saved) :]
    project.keep_logs("abc")
    project.compose("--profile", "more", "down", "--volumes")
    project.restore(backup, "--yes")
    project.compose("up", "--wait")
    project.wait_until_settled("abc")
    client.check_stored(saved)
    client.check_lost(later)
