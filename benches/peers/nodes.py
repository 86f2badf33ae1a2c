"""Thousands of nodes that use the API as agents do, each with its own certificate and connection.

A node lists and watches its Node, its pods, Services and EndpointSlices, follows the stream of
network policies, renews its lease every ten seconds, and reports each new pod as running. It starts
no process and requests no tokens.
"""

import asyncio
import contextlib
import gc
import json
import random
import time
from dataclasses import dataclass, field

import objects
from figures import Options, percentile, report
from http2 import Connection, RefusedError
from servers import ControlPlane, quorate, start_quorate
from support.api import Json

LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
PODS_PER_NODE = 30


@dataclass
class Records:
    """Durations are in seconds."""

    writes: list[float] = field(default_factory=list)
    starts: list[float] = field(default_factory=list)
    refusals: list[str] = field(default_factory=list)
    # When the creation of each pod that does not run yet was due.
    due: dict[str, float] = field(default_factory=dict)
    # The nodes that have listed everything over their current connection.
    synced: set[str] = field(default_factory=set)

    async def write(self, api: Connection, method: str, path: str, body: Json) -> None:
        began = time.monotonic()
        try:
            await api.call(method, path, body)
        except RefusedError as error:
            self.refusals.append(str(error))
            raise
        self.writes.append(time.monotonic() - began)


class Node:
    def __init__(self, name: str, plane: ControlPlane, records: Records) -> None:
        self.name, self.port, self.records = name, plane.port, records
        self.tls = plane.credentials(f"system:node:{name}", "system:nodes")
        self.is_registered = False
        self.pending: asyncio.Queue[Json] = asyncio.Queue()

    async def run(self) -> None:
        """After a lost connection it lists everything again, which costs more than a real agent,
        which resumes its watches."""
        while True:
            with contextlib.suppress(OSError, RefusedError):
                await self.serve(await Connection.open(self.port, self.tls))
            self.records.synced.discard(self.name)
            await asyncio.sleep(random.uniform(1, 2))

    async def serve(self, api: Connection) -> None:
        tasks = []
        try:
            if not self.is_registered:
                await api.call("POST", "/api/v1/nodes", objects.node(self.name))
                await api.call("POST", LEASES, self.lease())
                self.is_registered = True
            for path in (
                f"/api/v1/nodes?fieldSelector=metadata.name%3D{self.name}",
                f"/api/v1/pods?fieldSelector=spec.nodeName%3D{self.name}",
                "/api/v1/services?",
                "/apis/discovery.k8s.io/v1/endpointslices?",
            ):
                listed = await api.get(f"{path}&limit=500")
                for item in listed["items"]:
                    self.take(item)
                version = listed["metadata"]["resourceVersion"]
                watch = f"{path}&watch=1&allowWatchBookmarks=1&resourceVersion={version}"
                tasks.append(asyncio.create_task(api.watch(watch, self.take_event)))
            others = (api.watch("/quorate/network", len), self.renew(api), self.start_pods(api))
            tasks += map(asyncio.create_task, others)
            self.records.synced.add(self.name)
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
            api.transport.abort()

    def lease(self) -> Json:
        now = time.strftime("%Y-%m-%dT%H:%M:%S.000000Z", time.gmtime())
        spec = {"holderIdentity": self.name, "leaseDurationSeconds": 40, "renewTime": now}
        return {"metadata": {"name": self.name}, "spec": spec}

    async def renew(self, api: Connection) -> None:
        await asyncio.sleep(random.uniform(0, 10))
        while True:
            await self.records.write(api, "PUT", f"{LEASES}/{self.name}", self.lease())
            await asyncio.sleep(10)

    def take_event(self, line: bytes) -> None:
        if line.startswith(b'{"type":"ADDED"'):
            self.take(json.loads(line)["object"])

    def take(self, item: Json) -> None:
        if item.get("status", {}).get("phase") == "Pending":
            self.pending.put_nowait(item)

    async def start_pods(self, api: Connection) -> None:
        while True:
            pod = await self.pending.get()
            name, status = pod["metadata"]["name"], pod["status"]
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            container = {"name": "main", "ready": True, "state": {"running": {"startedAt": now}}}
            status |= {"phase": "Running", "startTime": now, "containerStatuses": [container]}
            status["conditions"] = status.get("conditions", []) + [
                {"type": kind, "status": "True", "lastTransitionTime": now}
                for kind in ("Initialized", "ContainersReady", "Ready")
            ]
            await self.records.write(api, "PUT", f"{objects.PODS}/{name}/status", pod)
            if due := self.records.due.pop(name, None):
                self.records.starts.append(time.monotonic() - due)


async def create_pods(api: Connection, records: Records, count: int, rate: int) -> None:
    """At fixed times. A start counts from then, so a server cannot hide that it falls behind."""
    began, numbers = time.monotonic(), iter(range(count))

    async def work() -> None:
        for number in numbers:
            name, due = f"pod-{number}", began + number / rate
            await asyncio.sleep(due - time.monotonic())
            records.due[name] = due
            await records.write(api, "POST", objects.PODS, objects.pod(name, f"a{number // 30}"))

    await asyncio.gather(*(work() for _ in range(64)))


async def nodes(options: Options) -> None:
    records, count = Records(), options.nodes * PODS_PER_NODE
    # A full collection would pause all nodes at once.
    gc.disable()

    async def are_synced() -> bool:
        return len(records.synced) == options.nodes

    async def are_running() -> bool:
        return len(records.starts) == count

    async with quorate(options.folder()) as plane:
        everyone = [Node(f"node-{number}", plane, records) for number in range(options.nodes)]
        # No ping of the server was answered while the certificates were made.
        await plane.connect()
        began, tasks = time.monotonic(), [asyncio.create_task(node.run()) for node in everyone]
        await plane.until("all nodes have joined", are_synced)
        report(f"{options.nodes:,} nodes join at once: s", [time.monotonic() - began])
        before = plane.cpu()
        await create_pods(plane.api, records, count, options.rate)
        await plane.until("all pods run", are_running)
        report(
            f"{count:,} pods, {options.rate} a second: ms of CPU each",
            [1000 * (plane.cpu() - before) / count],
        )
        report("writes, p99: s", [percentile(records.writes, 99)])
        report("from creation until running, p99: s", [percentile(records.starts, 99)])
        report("the server's resident memory: MiB", [plane.memory()])
        plane.kill()
        records.synced.clear()
        began = time.monotonic()
        start_quorate(plane, 0)
        await plane.connect()
        report("after kill -9, the API is ready: s", [time.monotonic() - began])
        records.writes.clear()
        await plane.until("all nodes are back", are_synced)
        report("all nodes have listed again: s", [time.monotonic() - began])
        await asyncio.sleep(12)
        report("writes from the restart until 12 s later, p99: s", [percentile(records.writes, 99)])
        listed = (await plane.api.get("/api/v1/nodes"))["items"]
        report("nodes that were tainted", [sum("taints" in node["spec"] for node in listed)])
        report("writes that were refused", [len(records.refusals)])
        print(*records.refusals[:1], end="\n" * bool(records.refusals))
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
    gc.enable()
