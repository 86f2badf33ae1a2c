"""The fixed cost of a request, in steps of which each does a little more than the one before."""

import asyncio
import contextlib
import json
import re
import subprocess
import urllib.request
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path

from api_requests import waiting
from figures import Options, report
from objects import PODS
from servers import OURS, ControlPlane, Processes, openssl
from support.api import Json

MAPS = PODS.replace("/pods", "/configmaps")
CALLGRIND = "valgrind --tool=callgrind --instr-atstart=no --callgrind-out-file=profile"
# How Rust enters mimalloc.
ALLOCATORS = "mi_(?:malloc|zalloc|realloc)_aligned"
HAPROXY = """
frontend pod
  mode http
  timeout client 10s
  bind 127.0.0.1:8003 ssl crt tls.pem
  http-request return content-type application/json file pod.json
"""


@dataclass(frozen=True)
class Step:
    method: str
    path: str
    body: Json = None


NEW = {"namespace": "default", "generateName": "new-"}
MAP = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": NEW}
POD = waiting("", "") | {"metadata": NEW | {"labels": {"app": "new"}}}
KNOWN = POD | {"metadata": {"namespace": "default", "name": "known"}}
GET = Step("GET", f"{PODS}/known")
STEPS = {
    "/livez": Step("GET", "/livez"),
    "get a pod": GET,
    "create an empty ConfigMap, dry run": Step("POST", f"{MAPS}?dryRun=All", MAP),
    "create an empty ConfigMap": Step("POST", MAPS, MAP),
    "create a pod, dry run": Step("POST", f"{PODS}?dryRun=All", POD),
    "create a pod": Step("POST", PODS, POD),
}
IN_PROCESS = {
    f"{what}, in process": STEPS[what]
    for what in ("get a pod", "create an empty ConfigMap", "create a pod")
}

# Sends a step so many times, one after the other.
Send = Callable[[Step, int], Awaitable[None]]


@contextlib.asynccontextmanager
async def with_tls(folder: Path, wrapper: str = "") -> AsyncIterator[ControlPlane]:
    """Its client has the token of a service account."""
    with ControlPlane(folder, 8001, folder / "data/pki") as plane:
        command = [*wrapper.split(), f"{OURS}/mini-kube", "dev", "--tls", "--agents=0"]
        plane.start(*command, "--data-dir=data")
        await plane.connect()
        await plane.takes_pods()
        await plane.use_token()
        await plane.api.call("POST", PODS, KNOWN)
        yield plane


@contextlib.asynccontextmanager
async def plain(folder: Path) -> AsyncIterator[Processes]:
    with Processes(folder) as server:
        server.start(OURS / "mini-kube", "dev", "--port=8002", "--agents=0", "--data-dir=data")
        body, headers = json.dumps(KNOWN).encode(), {"Content-Type": "application/json"}
        post = urllib.request.Request(f"http://127.0.0.1:8002{PODS}", body, headers)
        await server.until("it takes pods", lambda: asyncio.to_thread(urllib.request.urlopen, post))
        yield server


@contextlib.asynccontextmanager
async def haproxy(folder: Path, pod: bytes) -> AsyncIterator[Processes]:
    """The limit: a server that does nothing but return these bytes."""
    openssl(folder, "ecparam -genkey -noout -name prime256v1 -out tls.pem.key")
    openssl(folder, "req -x509 -key tls.pem.key -subj /CN=localhost -out tls.pem")
    (folder / "pod.json").write_bytes(pod)
    (folder / "config").write_text(HAPROXY)
    with Processes(folder) as server:
        server.start("haproxy", "-f", "config")
        await server.until("it listens", lambda: asyncio.open_connection("127.0.0.1", 8003))
        yield server


@contextlib.asynccontextmanager
async def embedded(folder: Path, wrapper: str = "") -> AsyncIterator[tuple[Processes, Send]]:
    with Processes(folder) as program:
        command, pipe = [*wrapper.split(), f"{OURS}/in-process"], subprocess.PIPE
        child = subprocess.Popen(command, bufsize=0, stdin=pipe, stdout=pipe, cwd=folder)
        program.children.append(child)

        async def send(step: Step, count: int) -> None:
            assert child.stdin and child.stdout
            child.stdin.write(json.dumps([step.method, count, step.body or KNOWN]).encode() + b"\n")
            if not child.stdout.readline():
                raise SystemExit("in-process has ended")

        await send(Step("POST", PODS, KNOWN), 1)
        yield program, send


async def settled_cpu(server: Processes) -> float:
    # Controllers may still be working.
    await asyncio.sleep(0.1)
    return server.cpu()


async def wrk(server: Processes, origin: str, step: Step, token: str = "") -> float:
    """Microseconds of the server's CPU for each request, on 32 connections."""
    script = server.folder / "step.lua"
    body = f"[=[{json.dumps(step.body)}]=]" if step.body else "nil"
    script.write_text(f"wrk.method, wrk.body = '{step.method}', {body}")
    command = ["wrk", "-t1", "-c32", "-d2", f"-s{script}", "-HContent-Type: application/json"]
    command += [f"-HAuthorization: Bearer {token}"] * bool(token)
    before = server.cpu()
    said = subprocess.check_output([*command, origin + step.path], text=True)
    if "Non-2xx" in said or "errors" in said:
        raise SystemExit(said)
    return 1e6 * (await settled_cpu(server) - before) / int(re.findall(r"(\d+) requests", said)[0])


async def ladder(options: Options) -> None:
    async with (
        with_tls(options.folder()) as secure,
        plain(options.folder()) as insecure,
        haproxy(options.folder(), await secure.api.call("GET", GET.path)) as limit,
    ):
        for what, step in STEPS.items():
            http, https, peer = [], [], []
            for _ in range(options.rounds):
                http.append(await wrk(insecure, "http://127.0.0.1:8002", step))
                https.append(await wrk(secure, "https://127.0.0.1:8001", step, secure.api.token))
                if step is GET:
                    peer.append(await wrk(limit, "https://127.0.0.1:8003", step))
            report(f"{what}, plain: µs of CPU", http)
            report(f"{what}, TLS: µs of CPU", https, peer)
    async with embedded(options.folder()) as (program, send):
        for what, step in IN_PROCESS.items():
            costs, count = [], 1000
            for _ in range(options.rounds):
                before = program.cpu()
                await send(step, count)
                costs.append(1e6 * (await settled_cpu(program) - before) / count)
            report(f"{what}: µs of CPU", costs)


def counts(profile: str) -> tuple[int, int]:
    """The instructions and allocations in a dump of callgrind."""
    functions = "|".join(re.findall(rf"^c?fn=\((\d+)\) {ALLOCATORS}$", profile, re.MULTILINE))
    calls = re.findall(rf"^cfn=\((?:{functions})\).*\ncalls=(\d+)", profile, re.MULTILINE)
    if not calls:
        raise SystemExit("no allocation was seen: the program needs its symbols")
    return int(profile.rsplit("\ntotals:", 1)[1]), sum(map(int, calls))


async def count_steps(program: Processes, send: Send, steps: dict[str, Step]) -> None:
    def control(option: str) -> None:
        command = ["callgrind_control", option, str(program.children[0].pid)]
        subprocess.run(command, check=True, capture_output=True)

    control("--instr=on")
    count = 100
    for dump, (what, step) in enumerate(steps.items(), 1):
        await send(step, 5)
        control("--zero")
        await send(step, count)
        control("--dump")
        executed, allocations = counts((program.folder / f"profile.{dump}").read_text())
        report(f"{what}: instructions", [executed / count])
        report(f"{what}: allocations", [allocations / count])


async def instructions(options: Options) -> None:
    """The same steps under valgrind, by one client in HTTP/2. All threads count, but no kernel."""
    async with with_tls(options.folder(), CALLGRIND) as plane:

        async def call(step: Step, count: int) -> None:
            for _ in range(count):
                await plane.api.call(step.method, step.path, step.body)

        await count_steps(plane, call, STEPS)
    async with embedded(options.folder(), f"{CALLGRIND} --quiet") as (program, send):
        await count_steps(program, send, IN_PROCESS)
