"""Pods of containers and of processes, beside `docker run`, crun and a bare start."""

import asyncio
import contextlib
import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

from figures import Options, report
from servers import Processes, quorate
from starts import Cost, Pods, spec

IMAGE = f"localhost/quorate-bench:{os.getpid()}"
SLEEP = ["/bin/busybox", "sleep", "600"]
CONTAINERS, PROCESSES = 20, 100
PACK = f"""
mkdir rootfs
cp -L --parents /bin/busybox $(ldd /bin/busybox | grep -o '/[^ ]*') rootfs
tar -C rootfs -c . | docker import - {IMAGE}
docker save --output image.tar {IMAGE}
crun spec
"""


def run(*command: str | Path) -> None:
    subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, check=True)


@contextlib.contextmanager
def busybox(folder: Path) -> Iterator[str]:
    """Makes an image, its archive and a bundle. Yields the options with which a node finds it."""
    subprocess.run(["sh", "-ec", PACK], cwd=folder, stdout=subprocess.DEVNULL, check=True)
    try:
        config = json.loads((folder / "config.json").read_text())
        config["process"] |= {"args": SLEEP, "terminal": False}
        (folder / "config.json").write_text(json.dumps(config))
        yield f"--image-archives {folder}"
    finally:
        run("docker", "rmi", IMAGE)


async def containers(options: Options) -> None:
    ours, crun, docker = Cost(), Cost(), Cost()
    names = [f"quorate-bench-{os.getpid()}-{number}" for number in range(CONTAINERS)]
    with busybox(options.work) as archives:
        for _ in range(options.rounds):
            async with quorate(options.folder(), 1, archives) as plane:
                pods, pod = Pods(plane.api), spec("oci", IMAGE, command=SLEEP)
                await pods.start(pod)
                async with ours.round(CONTAINERS):
                    for _ in names:
                        await pods.start(pod)
            with contextlib.ExitStack() as started:
                async with crun.round(CONTAINERS):
                    for name in names:
                        run("crun", "run", "--detach", "--bundle", options.work, name)
                        started.callback(run, "crun", "delete", "--force", name)
                async with docker.round(CONTAINERS):
                    for name in names:
                        run("docker", "run", "-d", "--pull=never", "--name", name, IMAGE, *SLEEP)
                        started.callback(run, "docker", "rm", "--force", name)
    for name, peer in (("crun run", crun), ("docker run", docker)):
        report(f"start of a container, beside `{name}`: ms", ours.time, peer.time)
        report(f"start of a container, beside `{name}`: ms of CPU", ours.cpu, peer.cpu)


async def processes(options: Options) -> None:
    ours, bare = Cost(), Cost()
    for _ in range(options.rounds):
        async with quorate(options.folder(), 1) as plane:
            pods, pod = Pods(plane.api), spec("process", "file:///bin/sleep", args=["600"])
            await pods.start(pod)
            async with ours.round(PROCESSES):
                await asyncio.gather(*(pods.start(pod) for _ in range(PROCESSES)))
            with Processes(options.work) as started:
                async with bare.round(PROCESSES):
                    for _ in range(PROCESSES):
                        started.start("/bin/sleep", 600)
    report(f"each of {PROCESSES} process pods, beside a bare start: ms of CPU", ours.cpu, bare.cpu)
