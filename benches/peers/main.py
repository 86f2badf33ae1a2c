"""Compares Quorate with Kubernetes, etcd, `docker run`, crun and wasmtime: see ../README.md."""

import argparse
import asyncio
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import api_requests
import client_loads
import container_pods
import distance
import etcd_load
import footprint
import jobs
import ladder
import nodes
import scrape
import soak
import store_loads
import wake
import wasm_pods
from figures import Options, row
from servers import CACHE, ETCD, OURS

PEERS = {
    "size": footprint.size,
    "rest": footprint.rest,
    "pods": footprint.pods,
    "churn": footprint.churn,
    "ladder": ladder.ladder,
    "instructions": ladder.instructions,
    "requests": api_requests.requests,
    "clients": client_loads.loads,
    "large-objects": client_loads.large_objects,
    "soak": soak.soak,
    "deployment": api_requests.deployment,
    "loads": store_loads.loads,
    "sequential": etcd_load.sequential,
    "sustained": etcd_load.sustained,
    "distance": distance.distance,
    "nodes": nodes.nodes,
}
EXECUTORS = {
    "processes": container_pods.processes,
    "containers": container_pods.containers,
    "wasm": wasm_pods.wasm,
    "jobs": jobs.jobs,
    "wake": wake.wake,
    "scrape": scrape.scrape,
}


def main(script: str, *arguments: str) -> None:
    """`script` is the one that has fetched the peers."""
    parser = argparse.ArgumentParser(prog=script, description=__doc__)
    add = parser.add_argument
    if script == "run":
        scenarios, peers = PEERS, [f"{CACHE}/kubernetes/bin/kube-apiserver", str(ETCD)]
        add("--ours-only", action="store_true", help="start no peer")
        add("--loads", nargs="+", choices=store_loads.LOADS, default=(), help="rows of `loads`")
        add("--seconds", type=int, default=120, help="of `sustained`")
        add("--keys", type=int, default=1_000_000, help="of `sustained`")
        add("--minutes", type=float, default=5, help="of the steady writes of `distance`")
        add("--nodes", type=int, default=2000, help="of `nodes`, with 30 pods each")
        add("--pods", type=int, default=10_000, help="of `churn`")
        add("--scale", type=float, default=1, help="of `clients` and `soak`: times the objects")
        add("--rate", type=int, default=200, help="of `nodes`: new pods a second")
    else:
        scenarios, peers = EXECUTORS, ["dockerd", "crun", "wasmtime"]
        add("--seconds", type=int, default=3, help="of each load of requests")
        # crun refuses controllers in both versions of cgroups. The mount namespace is our own.
        if script == "run-executors" and os.path.ismount(hybrid := "/sys/fs/cgroup/unified"):
            subprocess.run(["umount", hybrid], check=True)
    add("scenarios", nargs="*", help=f"{', '.join(scenarios)}; all by default")
    add("--rounds", type=int, default=3)
    given = vars(parser.parse_args(arguments))
    names = given.pop("scenarios") or list(scenarios)
    if unknown := set(names) - set(scenarios):
        parser.error(f"no such scenario: {', '.join(unknown)}")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for program in filter(shutil.which, (f"{OURS}/mini-kube", *peers)):
        version = subprocess.check_output([program, "--version"], text=True)
        row(f"`{Path(program).name}`", re.findall(r"\d+\.\d[^,\n]*", version)[0])
    print("\nColumns: Quorate, the peer, and their ratio.")
    for name in names:
        print(f"\n{name}", flush=True)
        with tempfile.TemporaryDirectory(prefix="bench-", dir=CACHE) as work:
            asyncio.run(scenarios[name](Options(work=Path(work), **given)))


if __name__ == "__main__":
    main(*sys.argv[1:])
