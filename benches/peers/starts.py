"""What it costs to start pods, from their creation until they are ready."""

import asyncio
import contextlib
import json
import time
from collections.abc import AsyncIterator
from dataclasses import dataclass, field

from footprint import busy
from http2 import Connection
from objects import PODS
from support.api import Json

# Seconds for what follows a start, such as events and the kernel's deferred work.
SETTLE = 0.3


@dataclass
class Cost:
    """Milliseconds for one start, in each round. CPU is that of the whole machine."""

    time: list[float] = field(default_factory=list)
    cpu: list[float] = field(default_factory=list)

    @contextlib.asynccontextmanager
    async def round(self, starts: int) -> AsyncIterator[None]:
        await asyncio.sleep(SETTLE)
        before, began = busy(), time.monotonic()
        yield
        self.time.append(1000 * (time.monotonic() - began) / starts)
        await asyncio.sleep(SETTLE)
        self.cpu.append(1000 * (busy() - before) / starts)


def spec(runtime_class: str, image: str, **fields: Json) -> Json:
    container = {"name": "main", "image": image, **fields}
    return {
        "runtimeClassName": runtime_class,
        "terminationGracePeriodSeconds": 0,
        "containers": [container],
    }


class Pods:
    """Creates pods, and follows them with one watch."""

    def __init__(self, api: Connection) -> None:
        self.api = api
        self.ready: dict[str, asyncio.Future[str]] = {}
        self.watch = asyncio.create_task(api.watch(f"{PODS}?watch=1", self.take))
        # It ends with an error when its server is killed.
        self.watch.add_done_callback(lambda it: it.cancelled() or it.exception())

    def take(self, line: bytes) -> None:
        if b'"status":"True","type":"Ready"' in line:
            pod = json.loads(line)["object"]
            if not (ready := self.ready[pod["metadata"]["name"]]).done():
                ready.set_result(pod["status"]["podIP"])

    async def start(self, pod_spec: Json) -> str:
        """Returns the address of the pod once it is ready."""
        name = f"pod-{len(self.ready)}"
        self.ready[name] = asyncio.get_running_loop().create_future()
        await self.api.call("POST", PODS, {"metadata": {"name": name}, "spec": pod_spec})
        return await asyncio.wait_for(self.ready[name], 300)
