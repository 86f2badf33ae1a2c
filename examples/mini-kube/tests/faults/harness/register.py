"""A register in a ConfigMap, whose history shows lost writes, stale reads and missed events."""

import http.client
from collections.abc import Set
from contextlib import suppress
from functools import partial
from itertools import pairwise
from typing import NamedTuple

from harness.api import path, try_request
from harness.cluster import Cluster
from harness.daemon import Daemon
from harness.periodic import Periodic
from support.api import Client, Object
from support.waiting import CheckError, now, wait_for, wait_until_resolved


class Write(NamedTuple):
    value: int
    writer: str
    at: float


class Register:
    """A counter that is raised by compare-and-swap through each server, and a watcher of it."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self.highest = 0
        self.created: set[str] = set()
        self._cluster = cluster
        self._name = name
        self._began = now()
        self._acknowledged: dict[int, Write] = {}
        self._watched: list[Write] = []
        self._failures: list[str] = []
        self._selector = f"fieldSelector=metadata.name%3D{name}"
        first = {"metadata": {"name": name}, "data": {"count": "0", "writer": ""}}
        cluster.api.call("POST", path("configmaps"), first)
        stored = cluster.api.call("GET", path("configmaps", name))
        self._version = stored["metadata"]["resourceVersion"]
        self._loops = Periodic()
        for server in cluster.servers:
            connection = cluster.api.connect(server.address)
            self._loops.every(1.5, partial(self._swap, server, connection))
        self._loops.every(0.2, self._watch)

    def finish(self) -> list[str]:
        """Stops the clients, and returns what is wrong with their history."""
        goal = self.highest
        # What the watcher has missed by then is reported below.
        with suppress(CheckError):
            wait_for("the watcher", lambda: any(one.value >= goal for one in self._watched), 100)
        self._loops.stopped.set()
        label = {"metadata": {"labels": {"wakes": "the-watcher"}}}
        self._cluster.api.call("PATCH", path("configmaps", self._name), label)
        self._loops.stop()
        failures = self._failures + self._watch_failures(goal)
        return failures[:3] + self.lost_writes(self.highest, self.created)

    def lost_writes(self, value: int, created: Set[str]) -> list[str]:
        """Reports the servers that lack this value of the counter, or one of these ConfigMaps."""
        failures = []
        for server in self._cluster.servers:
            try:
                stored = self._config_maps(server)
            except CheckError as error:
                failures.append(str(error))
                continue
            if created - stored.keys() or int(stored.get(self._name, {}).get("count", -1)) < value:
                failures.append(f"server {server.name} lacks acknowledged writes")
        return failures

    def summary(self) -> str:
        times = [self._began, *sorted(write.at for write in self._acknowledged.values())]
        pause = max((later - earlier for earlier, later in pairwise(times)), default=0)
        lags = (seen.at - self._acknowledged.get(seen.value, seen).at for seen in self._watched)
        return (
            f"{len(self._acknowledged)} swaps, longest pause {pause:.1f} s; "
            f"watcher {max([0, *lags]):.0f} s late"
        )

    def _swap(self, server: Daemon, connection: Client, number: int) -> None:
        least, writer = self.highest, f"{self._name}-{server.name}-{number}"
        found = self._read(server, connection, by_list=number % 2 == 0)
        if found is None:
            return
        value = int(found["data"]["count"])
        if value < least:
            self._failures.append(
                f"stale read: server {server.name} shows {value} after {least} was seen"
            )
        data = {"count": str(value + 1), "writer": writer}
        found.update(apiVersion="v1", kind="ConfigMap", data=data)
        if try_request(connection, "PUT", path("configmaps", self._name), found).status == 200:
            value += 1
            if self._acknowledged.setdefault(value, Write(value, writer, now())).writer != writer:
                self._failures.append(f"two swaps to {value} were acknowledged")
        self.highest = max(self.highest, value)
        if number % 5 == 0:
            another = {"metadata": {"name": writer}}
            if try_request(connection, "POST", path("configmaps"), another).status == 201:
                self.created.add(writer)

    def _read(self, server: Daemon, connection: Client, by_list: bool) -> Object | None:
        suffix = f"?{self._selector}" if by_list else f"/{self._name}"
        response = try_request(connection, "GET", path("configmaps") + suffix)
        found: list[Object] = []
        if response.status == 200:
            found = response.body["items"] if by_list else [response.body]
        if response.status in (200, 404) and not found:
            self._failures.append(f"server {server.name} does not find the counter")
        return found[0] if found else None

    def _watch(self, number: int) -> None:
        """Stays with a server until it ends the watch, or is silent for as long as client-go
        would wait for a pong."""
        server = self._cluster.servers[number % 3]
        client = self._cluster.api.connect(server.address, timeout=45)
        query = f"{self._selector}&resourceVersion={self._version}"
        with suppress(CheckError, OSError, ValueError, http.client.HTTPException):
            for event in client.watch(path("configmaps"), query, seconds=40):
                if event["type"] != "MODIFIED" or self._loops.stopped.is_set():
                    break
                data = event["object"]["data"]
                self._version = event["object"]["metadata"]["resourceVersion"]
                self._watched.append(Write(int(data["count"]), data["writer"], now()))

    def _watch_failures(self, goal: int) -> list[str]:
        failures = []
        for expected in range(1, max(len(self._watched), goal) + 1):
            value = self._watched[expected - 1].value if expected <= len(self._watched) else None
            if value != expected:
                failures.append(f"the watcher expected change {expected} and saw {value}")
                break
        for seen in self._watched:
            writer = self._acknowledged.get(seen.value, seen).writer
            if writer != seen.writer:
                failures.append(
                    f"change {seen.value} was acknowledged to {writer}, "
                    f"but the watcher saw that of {seen.writer}"
                )
        return failures

    def _config_maps(self, server: Daemon) -> dict[str, Object]:
        """The data of each. The list is retried, because an election may be under way."""
        stored: dict[str, Object] = {}

        def problem() -> str | None:
            response = self._cluster.get(server, path("configmaps"), timeout=20)
            if response.status != 200:
                return f"server {server.name} cannot list ConfigMaps: {response}"
            for item in response.body["items"]:
                stored[item["metadata"]["name"]] = item.get("data", {})
            return None

        wait_until_resolved("healing", problem, 10)
        return stored
