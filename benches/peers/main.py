"""Compares Quorate with Kubernetes and etcd: see ../README.md."""

import argparse
import asyncio
import subprocess
import tempfile
from pathlib import Path

import api_requests
import etcd_load
import footprint
import nodes
from figures import Options
from servers import CACHE, ETCD, OURS

SCENARIOS = {
    "size": footprint.size,
    "rest": footprint.rest,
    "pods": footprint.pods,
    "requests": api_requests.requests,
    "deployment": api_requests.deployment,
    "sequential": etcd_load.sequential,
    "sustained": etcd_load.sustained,
    "nodes": nodes.nodes,
}


def main() -> None:
    parser = argparse.ArgumentParser(prog="run", description=__doc__)
    parser.add_argument("scenarios", nargs="*", help=f"{', '.join(SCENARIOS)}; all by default")
    parser.add_argument("--ours-only", action="store_true", help="start no peer")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=120, help="of `sustained`")
    parser.add_argument("--keys", type=int, default=1_000_000, help="of `sustained`")
    parser.add_argument("--nodes", type=int, default=2000, help="of `nodes`, with 30 pods each")
    parser.add_argument("--rate", type=int, default=200, help="of `nodes`: new pods a second")
    given = vars(parser.parse_args())
    names = given.pop("scenarios") or list(SCENARIOS)
    if unknown := set(names) - set(SCENARIOS):
        parser.error(f"no such scenario: {', '.join(unknown)}")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for program in (OURS / "mini-kube", CACHE / "kubernetes/bin/kube-apiserver", ETCD):
        print(subprocess.check_output([program, "--version"], text=True).splitlines()[0])
    for name in names:
        print(f"\n{name}", flush=True)
        with tempfile.TemporaryDirectory(prefix="bench-", dir=CACHE) as work:
            asyncio.run(SCENARIOS[name](Options(work=Path(work), **given)))


if __name__ == "__main__":
    main()
