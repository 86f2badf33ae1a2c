"""Pods that answer requests as WebAssembly, beside `wasmtime compile` and `wasmtime serve`."""

import asyncio
import contextlib
import importlib
import re
import subprocess
import urllib.request
from dataclasses import dataclass, field
from pathlib import Path

from figures import Options, report
from servers import Processes, cpu, memory, quorate
from starts import Cost, Pods, spec
from support.api import Json

TESTS = Path(__file__).resolve().parents[2] / "executors/wasm/tests"
PORT, FURTHER_PODS = 8080, 50
OWN_NETWORK = Path("/proc/self/ns/net")
# Requests for each instance.
INSTANCES = {"new": 1, "reused": 1000}


def smallest(folder: Path) -> Path:
    binary = importlib.import_module("wasmtime").wat2wasm((TESTS / "it/service.wat").read_text())
    (folder / "smallest").write_bytes(binary)
    return folder / "smallest"


def guest(file: Path, requests: int = 1) -> Json:
    env = [{"name": "QUORATE_REQUESTS_PER_INSTANCE", "value": str(requests)}]
    return spec("wasm", f"file://{file}", ports=[{"containerPort": PORT}], env=env)


def pids(server: Processes) -> list[int]:
    """The processes of a server, with the shims and workers of its pods."""
    found = [child.pid for child in server.children]
    for line in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            text = line.read_bytes()
            if bytes(server.folder / "data") in text and b"/run/wasm" in text:
                found.append(int(line.parent.name))
    return found


@dataclass
class Load:
    """Requests a second, and the server's microseconds of CPU for each, in each round."""

    rate: list[float] = field(default_factory=list)
    cpu: list[float] = field(default_factory=list)

    async def round(self, server: Processes, address: str, seconds: int) -> None:
        url = f"http://{address}/"
        await server.until("it answers", lambda: asyncio.to_thread(urllib.request.urlopen, url))
        processes = pids(server)
        before = cpu(processes)
        said = subprocess.check_output(["wrk", "-t1", "-c16", f"-d{seconds}", url], text=True)
        if "Non-2xx" in said or "errors" in said:
            raise SystemExit(said)
        requests = int(re.findall(r"(\d+) requests", said)[0])
        self.cpu.append(1e6 * (cpu(processes) - before) / requests)
        self.rate.append(float(re.findall(r"Requests/sec: *(\S+)", said)[0]))


def serve(folder: Path, compiled: str, requests: int, network: Path, address: str) -> Processes:
    server = Processes(folder)
    options = f"-Scli --allow-precompiled --addr={address} --max-instance-reuse-count={requests}"
    server.start("nsenter", f"--net={network}", "wasmtime", "serve", *options.split(), compiled)
    return server


def pod_network(processes: set[int]) -> Path:
    """The network namespace of the pod that has these processes."""
    networks = (Path(f"/proc/{pid}/ns/net") for pid in processes)
    return next(network for network in networks if not network.samefile(OWN_NETWORK))


async def measure(options: Options, file: Path) -> None:
    first, compiling, further, sizes = Cost(), Cost(), Cost(), []
    loads = {kind: (Load(), Load(), Load()) for kind in INSTANCES}
    compiled = f"{file}.cwasm"
    for _ in range(options.rounds):
        async with compiling.round(1):
            subprocess.run(["wasmtime", "compile", file, "-o", compiled], check=True)
        async with quorate(options.folder(), 1) as plane:
            pods = Pods(plane.api)
            async with first.round(1):
                await pods.start(guest(file))
            for kind, (ours, in_pod, on_loopback) in loads.items():
                earlier = set(pids(plane))
                host = await pods.start(guest(file, INSTANCES[kind]))
                await ours.round(plane, f"{host}:{PORT}", options.seconds)
                for peer, network, address in (
                    (in_pod, pod_network(set(pids(plane)) - earlier), f"{host}:{PORT + 1}"),
                    (on_loopback, OWN_NETWORK, f"127.0.0.1:{PORT}"),
                ):
                    with serve(options.work, compiled, INSTANCES[kind], network, address) as server:
                        await peer.round(server, address, options.seconds)
            # Last, because the allocator takes a while to give back what the compiler has freed.
            held = memory(pids(plane), "Pss")
            async with further.round(FURTHER_PODS):
                await asyncio.gather(*(pods.start(guest(file)) for _ in range(FURTHER_PODS)))
            sizes.append((memory(pids(plane), "Pss") - held) / FURTHER_PODS)
    print(f" {file.name}, {file.stat().st_size:,} bytes")
    report(f"{file.name}, first pod, beside its compilation: ms", first.time, compiling.time)
    report(f"{file.name}, each of {FURTHER_PODS} further pods: ms of CPU", further.cpu)
    report(f"{file.name}, each of {FURTHER_PODS} further pods: MiB", sizes)
    for kind, (ours, in_pod, on_loopback) in loads.items():
        what = f"{file.name}, {kind} instances"
        report(f"{what}: requests a second", ours.rate, in_pod.rate)
        report(f"{what}: µs of CPU for a request", ours.cpu, in_pod.cpu)
        report(f"{what}, the peer on loopback: requests a second", ours.rate, on_loopback.rate)


async def wasm(options: Options) -> None:
    files = [smallest(options.work), options.work / "python"]
    subprocess.run([TESTS / "guests/build", "hello.py", files[1]], check=True)
    for file in files:
        await measure(options, file)
