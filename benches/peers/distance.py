"""quorate-etcd and etcd with default flags, on members that are far apart."""

import base64
import os
import re
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from http.client import HTTPConnection, HTTPException
from itertools import combinations
from pathlib import Path
from typing import NamedTuple

from etcd_load import post, programs
from figures import Options, report, row
from servers import CACHE
from support.api import Json
from support.internet import Internet, Site
from support.processes import Launcher, run
from support.waiting import check, poll, wait_for

BENCHMARK = CACHE / "etcd-benchmark"
PUT = "put --val-size=256 --key-space-size=100000"
# Puts a second where the load is not what is measured.
RATE = 20
ROUND_TRIPS = (50, 150, 300)
STEADY = f"{PUT} --rate={RATE} --clients=30 --conns=3"


class Load(NamedTuple):
    mean_ms: float
    per_second: float
    errors: int


def ask(site: Site, path: str, **body: object) -> Json:
    """The answer has a header unless the request has failed."""
    connection = HTTPConnection(site.address, 2379, timeout=10)
    with closing(connection), suppress(OSError, HTTPException, ValueError):
        return post(connection, f"/v3/{path}", body)
    return {}


def revision(site: Site) -> int:
    return int(ask(site, "maintenance/status").get("header", {}).get("revision", 0))


def endpoints(sites: list[Site]) -> str:
    return "--endpoints=" + ",".join(f"{site.address}:2379" for site in sites)


def load(sites: list[Site], words: str) -> Load:
    """Runs etcd's `benchmark`, which is near to all members."""
    command = [str(BENCHMARK), *words.split(), "--precise", endpoints(sites)]
    text = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    mean, rate = map(float, re.findall(r"(?:Average|Requests/sec):\s+(\S+)", text) or ("nan", 0))
    errors = re.findall(r"\[(\d+)\]", text.partition("Error distribution")[2])
    return Load(1000 * mean, rate, sum(map(int, errors)))


class Cluster:
    """Three members, and a site for a fourth."""

    def __init__(self, program: Path, internet: Internet, processes: Launcher) -> None:
        self.program, self.internet, self.processes = program, internet, processes
        self.sites = [internet.add_site() for _ in range(4)]
        self.voters = self.sites[:3]

    def set_round_trip(self, milliseconds: int) -> None:
        for one, other in combinations(self.sites, 2):
            self.internet.set_round_trip(one, other, milliseconds)

    def start(self, site: Site) -> None:
        members, state = (self.voters, "new") if site in self.voters else (self.sites, "existing")
        peers = ",".join(f"{it.address}=http://{it.address}:2380" for it in members)
        client, peer = f"http://{site.address}:2379", f"http://{site.address}:2380"
        flags = (
            f"--name={site.address} --initial-cluster={peers} --initial-cluster-state={state} "
            f"--listen-client-urls={client} --advertise-client-urls={client} "
            f"--listen-peer-urls={peer} --initial-advertise-peer-urls={peer}"
        )
        network = f"--net=/run/netns/{namespace(site)}"
        self.processes.start("nsenter", network, self.program, *flags.split())

    def leader(self) -> Site:
        def leads(site: Site) -> bool:
            status = ask(site, "maintenance/status")
            return "leader" in status and status["leader"] == status["header"]["member_id"]

        return wait_for("a leader", lambda: next(filter(leads, self.voters), None))

    def term(self) -> int:
        return max(int(ask(site, "maintenance/status")["raftTerm"]) for site in self.voters)


def namespace(site: Site) -> str:
    return f"bench{os.getpid()}-{site.address}"


@contextmanager
def clusters(
    options: Options, internet: Internet, sides: list[tuple[Path, int]]
) -> Iterator[list[Cluster]]:
    """One for each program and round trip."""
    with ExitStack() as stack:
        started = []
        for program, round_trip in sides:
            cluster = Cluster(program, internet, stack.enter_context(Launcher(options.folder())))
            cluster.set_round_trip(round_trip)
            for site in cluster.sites:
                run("ip", "netns", "add", namespace(site))
                stack.callback(run, "ip", "netns", "del", namespace(site))
                site.plug(namespace(site))
                stack.callback(site.unplug)
            for site in cluster.voters:
                cluster.start(site)
            started.append(cluster)
        voters = [site for cluster in started for site in cluster.voters]
        wait_for("writes", lambda: all("header" in ask(it, "kv/put", key="aw==") for it in voters))
        yield started


def stability(options: Options, internet: Internet) -> None:
    """All clusters at once, with writes to all of their members."""
    sides = [(program, ms) for ms in ROUND_TRIPS for program in programs(options)]
    total = int(60 * options.minutes * RATE)

    def write(cluster: Cluster) -> tuple[int, int]:
        term, errors = cluster.term(), load(cluster.voters, f"{STEADY} --total={total}").errors
        return cluster.term() - term, errors

    with clusters(options, internet, sides) as started, ThreadPoolExecutor(len(sides)) as pool:
        results = dict(zip(sides, pool.map(write, started), strict=True))
    for ms in ROUND_TRIPS:
        counts = ("{}; {}".format(*results[program, ms]) for program in programs(options))
        row(f"{ms} ms, {total:,} puts in {options.minutes:g} minutes: elections; errors", *counts)


def requests(options: Options, internet: Internet, round_trip: int) -> None:
    count = 2400 // round_trip
    loads = {
        "one client's put: ms": f"{PUT} --total={count}",
        "one client's linearizable read: ms": f"range k --total={count}",
    }
    if round_trip == 150:
        loads["a read among eight readers: ms"] = (
            f"range k --clients=8 --conns=8 --total={8 * count}"
        )
        loads["puts a second of 256 clients"] = f"{PUT} --clients=256 --conns=32 --total=8000"
    with clusters(options, internet, [(it, round_trip) for it in programs(options)]) as started:
        for what, words in loads.items():
            figures: list[list[float]] = [[] for _ in started]
            for _ in range(options.rounds):
                for cluster, side in zip(started, figures, strict=True):
                    done = load([cluster.leader()], words)
                    check(not done.errors, f"no error of {cluster.program.name} at {what}")
                    side.append(done.mean_ms if what.endswith("ms") else done.per_second)
            report(f"{round_trip} ms, {what}", *figures)


def catch_up(cluster: Cluster) -> tuple[float, int]:
    """The seconds until a new member has what was stored at its start, and the elections."""
    leader, new = cluster.leader(), cluster.sites[3]
    for _ in range(400):
        key, value = (base64.b64encode(os.urandom(size)).decode() for size in (8, 128 << 10))
        check("header" in ask(leader, "kv/put", key=key, value=value), "a put to succeed")
    cluster.set_round_trip(150)
    new.set_line(mbit=20)
    # etcd admits no member until the others have been connected for five seconds.
    member = {"peerURLs": [f"http://{new.address}:2380"], "isLearner": True}
    wait_for("a new member", lambda: "header" in ask(leader, "cluster/member/add", **member))
    cluster.processes.start(BENCHMARK, *STEADY.split(), endpoints([leader]), "--total=10000")
    term, stored, began = cluster.term(), revision(leader), time.monotonic()
    cluster.start(new)
    check(poll(lambda: revision(new) > stored, 300), f"{cluster.program.name} to catch up")
    return time.monotonic() - began, cluster.term() - term


def new_member(options: Options, internet: Internet) -> None:
    results: dict[Path, list[tuple[float, int]]] = {program: [] for program in programs(options)}
    for _ in range(options.rounds):
        for program, side in results.items():
            with clusters(options, internet, [(program, 0)]) as (cluster,):
                side.append(catch_up(cluster))
    times = ([seconds for seconds, _ in side] for side in results.values())
    report("150 ms, a new member gets 50 MiB at 20 Mbit/s: s", *times)
    report("elections meanwhile", *([sum(count for _, count in it)] for it in results.values()))


async def distance(options: Options) -> None:
    with closing(Internet()) as internet:
        for round_trip in 50, 150:
            requests(options, internet, round_trip)
        new_member(options, internet)
        stability(options, internet)
