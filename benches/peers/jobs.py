"""The CPU of a job on an executor alone, as `benches/jobs` measures it."""

import asyncio
import subprocess

from figures import Options, report
from servers import OURS

ROWS = {
    "process": "job of `/bin/true`, beside `tokio::process`: µs of CPU",
    "unconfined": "the same, unconfined: µs of CPU",
    "module": "job of a module, beside wasmtime's `InstancePre`: µs of CPU",
}


async def jobs(options: Options) -> None:
    for kind, name in ROWS.items():
        rounds = [await asyncio.to_thread(measure, kind) for _ in range(options.rounds)]
        report(name, [ours for ours, _ in rounds], [peer for _, peer in rounds])


def measure(kind: str) -> tuple[float, float]:
    ours, peer = subprocess.check_output([OURS / "bench-jobs", kind], text=True).split()
    return float(ours), float(peer)
