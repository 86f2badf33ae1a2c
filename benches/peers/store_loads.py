"""The loads of `loads/` on one member of quorate-etcd and of etcd, as one table."""

import json
import os
import statistics
import subprocess
import time
from http.client import HTTPConnection
from pathlib import Path
from typing import NamedTuple

from etcd_load import cluster, post, programs
from figures import Options, row, spread
from servers import CACHE, Processes

LOADS = {
    "puts": "puts of 256 clients",
    "kubernetes": "Kubernetes' pattern",
    "queue": "a queue",
    "locks": "a contended lock",
    "leases": "10,000 leases",
    "watchers": "10,000 watchers",
    "resume": "300 watchers resume",
    "large": "values of 1 MiB",
    "history": "old revisions",
    "restart": "restart with 1 GiB",
}


class Result(NamedTuple):
    rate: float
    p99_ms: float
    cpu_us: float
    peak_mib: float


def settled_cpu(processes: Processes) -> float:
    """Waits until the server is idle, so that what it does in the background counts."""
    for _ in range(200):
        before = processes.cpu()
        time.sleep(0.3)
        if processes.cpu() - before < 0.01:
            break
    return processes.cpu()


async def restart(processes: Processes, port: int) -> float:
    """Kills the server, and returns the seconds from its start until it serves."""
    old = processes.children.pop()
    command = Path(f"/proc/{old.pid}/cmdline").read_text().split("\0")[:-1]
    old.kill()
    old.wait()
    began = time.monotonic()
    processes.start(*command)

    async def serves() -> bool:
        return "header" in post(HTTPConnection("127.0.0.1", port), "/v3/kv/range", {"key": "AA=="})

    await processes.until("it serves", serves)
    return time.monotonic() - began


async def measure(program: Path, load: str, folder: Path) -> Result:
    async with cluster(program, folder, 1) as (processes, port):
        command = [f"{CACHE}/etcd-loads", load, f"127.0.0.1:{port}"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as client:
            if not (client.stdout and client.stdout.readline()):
                raise SystemExit(f"{load} cannot be prepared on {program.name}")
            before, waited = settled_cpu(processes), 0.0
            os.sync()
            if load == "restart":
                before, waited = 0.0, await restart(processes, port)
            output, _ = client.communicate(b"\n")
        if client.returncode:
            raise SystemExit(f"{load} has failed on {program.name}")
        done, cpu = json.loads(output), settled_cpu(processes) - before
        status = Path(f"/proc/{processes.children[0].pid}/status").read_text()
    return Result(
        rate=done["operations"] / (waited + done["seconds"]),
        p99_ms=1e3 * (waited + done["p99"]),
        cpu_us=1e6 * cpu / done["operations"],
        peak_mib=int(status.split("VmHWM:")[1].split()[0]) / 1024,
    )


def cell(rounds: list[list[Result]], column: int) -> str:
    """Our median; then the peer's, and the ratios of the rounds."""
    sides = [[result[column] for result in side] for side in zip(*rounds, strict=True)]
    text = " / ".join(spread([statistics.median(side)]) for side in sides)
    if len(sides) == 1:
        return text
    return f"{text} = {spread([ours / peer for ours, peer in zip(*sides, strict=True)])}"


async def loads(options: Options) -> None:
    row("load", "operations a second", "p99, ms", "CPU for each, µs", "peak memory, MiB")
    ratios = []
    for load in options.loads or LOADS:
        rounds = [
            [await measure(program, load, options.folder()) for program in programs(options)]
            for _ in range(options.rounds)
        ]
        cells = (cell(rounds, column) for column in range(len(Result._fields)))
        row(LOADS[load], *cells)
        ratios.append(statistics.median(it[0].cpu_us / it[-1].cpu_us for it in rounds))
    if not options.ours_only:
        row("geometric mean", "", "", spread([statistics.geometric_mean(ratios)]))
