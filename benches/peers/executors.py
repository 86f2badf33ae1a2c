"""Compares pods with `docker run`, crun and wasmtime: see ../README.md."""

import argparse
import asyncio
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import container_pods
import scrape
import wake
import wasm_pods
from figures import Options
from servers import CACHE, OURS

SCENARIOS = {
    "processes": container_pods.processes,
    "containers": container_pods.containers,
    "wasm": wasm_pods.wasm,
    "wake": wake.wake,
    "scrape": scrape.scrape,
}


def main() -> None:
    parser = argparse.ArgumentParser(prog="run-executors", description=__doc__)
    parser.add_argument("scenarios", nargs="*", help=f"{', '.join(SCENARIOS)}; all by default")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=3, help="of each load of requests")
    given = parser.parse_args()
    if unknown := set(given.scenarios) - set(SCENARIOS):
        parser.error(f"no such scenario: {', '.join(unknown)}")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    # crun refuses controllers in both versions of cgroups. The mount namespace is our own.
    if os.path.ismount(hybrid := "/sys/fs/cgroup/unified"):
        subprocess.run(["umount", hybrid], check=True)
    for program in filter(shutil.which, (f"{OURS}/mini-kube", "dockerd", "crun", "wasmtime")):
        print(subprocess.check_output([program, "--version"], text=True).splitlines()[0])
    for name in given.scenarios or SCENARIOS:
        print(f"\n{name}", flush=True)
        with tempfile.TemporaryDirectory(prefix="bench-", dir=CACHE) as work:
            asyncio.run(SCENARIOS[name](Options(Path(work), given.rounds, given.seconds)))


if __name__ == "__main__":
    main()
