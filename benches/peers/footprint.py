"""The size of the program, and what a cluster and its pods use."""

import asyncio
import contextlib
import os
import subprocess
import time
from pathlib import Path

import objects
from figures import Options, report
from servers import OURS, ControlPlane, kubernetes, memory, quorate

PODS = 100


async def size(options: Options) -> None:
    for name in ("mini-kube", "quorate-shim", "quorate-wasm-worker", "quorate-etcd"):
        subprocess.run(["strip", "-o", options.work / name, OURS / name], check=True)
        report(f"{name}, stripped: MB", [(options.work / name).stat().st_size / 1e6])


async def rest(options: Options) -> None:
    """Quorate has a node. Kubernetes has only its control plane."""
    async with contextlib.AsyncExitStack() as stack:
        planes = [await stack.enter_async_context(quorate(options.folder(), agents=1))]
        if not options.ours_only:
            planes.append(await stack.enter_async_context(kubernetes(options.folder())))
        await asyncio.sleep(20)
        used = [[plane.cpu()] for plane in planes]
        for _ in range(options.rounds):
            await asyncio.sleep(10)
            for plane, times in zip(planes, used, strict=True):
                times.append(plane.cpu())
        percent = ([10 * (it[at + 1] - it[at]) for at in range(options.rounds)] for it in used)
        report("an empty cluster: % of a core", *percent)
        report("an empty cluster: resident MiB", *([plane.memory()] for plane in planes))
        report(
            "an empty cluster: anonymous MiB", *([plane.memory("Anonymous")] for plane in planes)
        )


def busy() -> float:
    """Seconds of CPU that the machine has used for anything but this process."""
    user, nice, system, _, _, hard, soft = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + hard + soft) / os.sysconf("SC_CLK_TCK") - time.process_time()


def shims(folder: Path) -> list[int]:
    found = []
    for line in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            if (text := line.read_bytes()).startswith(b"quorate-shim") and bytes(folder) in text:
                found.append(int(line.parent.name))
    return found


async def pods(options: Options) -> None:
    cpu, of_shims, of_node = [], [], []
    for _ in range(options.rounds):
        async with quorate(options.folder(), agents=1) as plane:
            # The first pod pays for what is set up once.
            for name, count in (("first", 1), ("web", PODS)):
                query = f"labelSelector=app%3D{name}&fieldSelector=status.phase%3DRunning"
                running = await objects.count_added(plane.api, query, count)
                before, held = busy(), plane.memory("Anonymous")
                await plane.api.call("POST", objects.DEPLOYMENTS, objects.deployment(name, count))
                await asyncio.wait_for(running.wait(), 120)
            cpu.append(1000 * (busy() - before) / PODS)
            await asyncio.sleep(2)
            of_shims.append(memory(shims(plane.folder), "Pss") / (PODS + 1))
            of_node.append((plane.memory("Anonymous") - held) / PODS)
    report("a process pod until it runs: ms of the machine's CPU", cpu)
    report("its shim and reaper: MiB", of_shims)
    report("growth of mini-kube for each: MiB", of_node)


async def short_pods(plane: ControlPlane, numbers: range) -> None:
    """Runs pods to their end, and deletes them."""
    main = {"name": "main", "image": "file:///bin/true"}
    spec = {"restartPolicy": "Never", "containers": [main]}
    batch = (objects.pod(f"short-{number}", "short", **spec) for number in numbers)
    await objects.create_all(plane.api, objects.PODS, batch)

    async def have_ended() -> bool:
        await asyncio.sleep(0.2)
        others = f"{objects.PODS}?fieldSelector=status.phase!%3DSucceeded"
        return not (await plane.api.get(others))["items"]

    await plane.until("the pods succeed", have_ended)
    await plane.api.call("DELETE", objects.PODS)


async def churn(options: Options) -> None:
    """The memory that stays after many short pods."""
    async with quorate(options.folder(), agents=1) as plane:

        def measure(when: str) -> float:
            report(f"{when}: resident MiB", [resident := plane.memory()])
            report(f"{when}: anonymous MiB", [plane.memory("Anonymous")])
            return resident

        await short_pods(plane, range(1))
        await asyncio.sleep(20)
        at_rest = measure("before short pods")
        for first in range(1, options.pods, 50):
            await short_pods(plane, range(first, first + 50))
        measure(f"after {options.pods:,} short pods")
        await asyncio.sleep(600)
        report("times the memory at rest", [measure("ten minutes later") / at_rest])
