"""Puts to quorate-etcd and to etcd."""

import contextlib
import functools
import json
import os
import shutil
import time
from collections.abc import AsyncIterator
from http.client import HTTPConnection
from pathlib import Path

from figures import Options, percentile, report
from http2 import Connection
from servers import CACHE, ETCD, OURS, Processes
from support.api import Json


def programs(options: Options) -> list[Path]:
    return [OURS / "quorate-etcd"] + [ETCD] * (not options.ours_only)


def post(connection: HTTPConnection, path: str, body: Json) -> Json:
    connection.request("POST", path, json.dumps(body))
    return json.load(connection.getresponse())


@contextlib.asynccontextmanager
async def cluster(
    program: Path, folder: Path, members: int
) -> AsyncIterator[tuple[Processes, int]]:
    """The processes, and the client port of the leader."""
    peers = ",".join(f"m{at}=http://127.0.0.1:{2390 + at}" for at in range(members))
    ports, leaders = [2370 + at for at in range(members)], []

    async def has_leader() -> bool:
        for port in ports:
            status = post(HTTPConnection("127.0.0.1", port), "/v3/maintenance/status", {})
            if "leader" in status and status["leader"] == status["header"]["member_id"]:
                leaders.append(port)
        return bool(leaders)

    with Processes(folder) as processes:
        for at, port in enumerate(ports):
            client, peer = f"http://127.0.0.1:{port}", f"http://127.0.0.1:{2390 + at}"
            options = (
                f"--name=m{at} --data-dir={folder}/m{at} --initial-cluster={peers} "
                f"--listen-client-urls={client} --advertise-client-urls={client} "
                f"--listen-peer-urls={peer} --initial-advertise-peer-urls={peer} "
                f"--quota-backend-bytes={64 << 30}"
            )
            processes.start(program, *options.split())
        await processes.until("there is a leader", has_leader)
        yield processes, leaders[0]
    shutil.rmtree(folder)
    os.sync()


async def put_times(port: int) -> list[float]:
    """The milliseconds that each put of 256 bytes takes, one after the other, for two seconds."""
    connection, end = await Connection.open(port, None), time.monotonic() + 2
    times: list[float] = []
    send = functools.partial(connection.send, "POST", "/etcdserverpb.KV/Put")
    while (began := time.monotonic()) < end:
        message = b"\x0a\x08%08d\x12\x80\x02" % len(times) + os.urandom(256)
        answer: list[bytes] = []
        await send(len(message).to_bytes(5) + message, "application/grpc", answer.append)
        if not answer:
            raise SystemExit("a put has failed")
        times.append(1000 * (time.monotonic() - began))
    return times


async def sequential(options: Options) -> None:
    results: list[list[list[float]]] = [[] for _ in programs(options)]
    for _ in range(options.rounds):
        for program, side in zip(programs(options), results, strict=True):
            async with cluster(program, options.folder(), 3) as (_, port):
                await put_times(port)
                side.append(await put_times(port))
    for percent in (50, 99):
        figures = ([percentile(times, percent) for times in side] for side in results)
        report(f"one client's put, three members, p{percent}: ms", *figures)


def follow(processes: Processes, port: int, seconds: int) -> tuple[float, float, float]:
    """Puts a second and µs of CPU for each in the second half, and the longest gap in seconds."""
    connection, request = HTTPConnection("127.0.0.1", port), {"key": "AA==", "serializable": True}
    began = changed = time.monotonic()
    revision, longest, middle = 1, 0.0, None
    while (now := time.monotonic()) < began + seconds:
        if now >= began + seconds / 2 and not middle:
            middle = (now, revision, processes.cpu())
        if revision > 1:
            longest = max(longest, now - changed)
        seen = int(post(connection, "/v3/kv/range", request)["header"]["revision"])
        if seen != revision:
            revision, changed = seen, now
        time.sleep(0.01)
    if not middle or revision == middle[1]:
        raise SystemExit("nothing was written in the second half")
    puts = revision - middle[1]
    return puts / (now - middle[0]), 1e6 * (processes.cpu() - middle[2]) / puts, longest


async def sustained(options: Options) -> None:
    """One round. The revision is read every 10 ms, which limits how precise a gap is."""
    results = []
    for program in programs(options):
        async with cluster(program, options.folder(), 1) as (processes, port):
            with Processes(options.folder()) as load:
                words = (
                    f"put --endpoints=127.0.0.1:{port} --clients=256 --conns=32 --val-size=4096 "
                    f"--key-space-size={options.keys} --total=100000000"
                )
                load.start(CACHE / "etcd-benchmark", *words.split())
                results.append(follow(processes, port, options.seconds))
    names = ("each second", "µs of CPU for each", "longest gap, s")
    for at, what in enumerate(names):
        report(f"sustained puts of 4 KiB: {what}", *([result[at]] for result in results))
