"""The fixed cost of a request, in steps of which each does a little more than the one before."""

import asyncio
import contextlib
import re
import subprocess
from collections.abc import AsyncIterator
from pathlib import Path

from api_requests import NUMBERS, Request, waiting
from figures import Options, report
from objects import PODS
from servers import OURS, ControlPlane

MAPS = PODS.replace("/pods", "/configmaps")
CALLGRIND = "valgrind --tool=callgrind --instr-atstart=no --callgrind-out-file=profile"
# How Rust enters mimalloc.
ALLOCATORS = "mi_(?:malloc|zalloc|realloc)_aligned"


def create_map(query: str) -> Request:
    return lambda api, at: api.call("POST", MAPS + query, {"metadata": {"name": f"new-{at}"}})


def create_pod(query: str) -> Request:
    return lambda api, at: api.call("POST", PODS + query, waiting(f"new-{at}", "new"))


STEPS: dict[str, Request] = {
    "/livez": lambda api, _: api.call("GET", "/livez"),
    "get a pod": lambda api, _: api.call("GET", f"{PODS}/known"),
    "create an empty ConfigMap, dry run": create_map("?dryRun=All"),
    "create an empty ConfigMap": create_map(""),
    "create a pod, dry run": create_pod("?dryRun=All"),
    "create a pod": create_pod(""),
}


@contextlib.asynccontextmanager
async def server(folder: Path, wrapper: str = "") -> AsyncIterator[ControlPlane]:
    """Its client has the token of a service account."""
    with ControlPlane(folder, 8001, folder / "data/pki") as plane:
        command = [*wrapper.split(), f"{OURS}/mini-kube", "dev", "--tls", "--agents=0"]
        plane.start(*command, "--data-dir=data")
        await plane.connect()
        await plane.takes_pods()
        await plane.use_token()
        await plane.api.call("POST", PODS, waiting("known", "known"))
        yield plane


async def send(plane: ControlPlane, request: Request, count: int) -> None:
    for _ in range(count):
        await request(plane.api, next(NUMBERS))
    # Controllers may still be working.
    await asyncio.sleep(0.1)


async def ladder(options: Options) -> None:
    count = 300
    async with server(options.folder()) as plane:
        for what, request in STEPS.items():
            await send(plane, request, 20)
            costs = []
            for _ in range(options.rounds):
                before = plane.cpu()
                await send(plane, request, count)
                costs.append(1e6 * (plane.cpu() - before) / count)
            report(f"{what}: µs of CPU", costs)


def counts(profile: str) -> tuple[int, int]:
    """The instructions and allocations in a dump of callgrind."""
    functions = "|".join(re.findall(rf"^c?fn=\((\d+)\) {ALLOCATORS}$", profile, re.MULTILINE))
    calls = re.findall(rf"^cfn=\((?:{functions})\).*\ncalls=(\d+)", profile, re.MULTILINE)
    if not calls:
        raise SystemExit("no allocation was seen: mini-kube needs its symbols")
    return int(profile.rsplit("\ntotals:", 1)[1]), sum(map(int, calls))


async def instructions(options: Options) -> None:
    """The same steps under valgrind. All threads count, but no kernel."""
    count = 50
    async with server(options.folder(), CALLGRIND) as plane:

        def control(option: str) -> None:
            command = ["callgrind_control", option, str(plane.children[0].pid)]
            subprocess.run(command, check=True, capture_output=True)

        control("--instr=on")
        for dump, (what, request) in enumerate(STEPS.items(), 1):
            await send(plane, request, 5)
            control("--zero")
            await send(plane, request, count)
            control("--dump")
            executed, allocations = counts((plane.folder / f"profile.{dump}").read_text())
            report(f"{what}: instructions", [executed / count])
            report(f"{what}: allocations", [allocations / count])
