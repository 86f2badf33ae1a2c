"""What it costs a full node to serve its metrics, and what it uses while nobody asks."""

import asyncio
import gzip
import re
import select
import statistics
import subprocess
import time
from collections import defaultdict
from http.client import HTTPSConnection

from container_pods import IMAGE, busybox
from figures import Options, row, spread
from footprint import shims
from servers import ControlPlane, cpu, quorate
from starts import Pods, spec
from support.tls import unverified_tls

PODS = 110
# Each page, and what it has once for every pod.
PAGES = {
    "/metrics": None,
    "/metrics/cadvisor": r'\ncontainer_memory_working_set_bytes{.*pod="(pod-\d+)"',
    "/metrics/resource": r'\ncontainer_cpu_usage_seconds_total{.*pod="(pod-\d+)"',
    "/metrics/probes": r'\nprober_probe_total{.*pod="(pod-\d+)"',
    "/stats/summary": r'"name":"(pod-\d+)"',
}
# Seconds after which a node has forgotten permissions and the usage of disks.
REST = 61
# Seconds after a response in which CPU still counts towards its scrape.
AFTERMATH = 0.05


class Scraper:
    """Has a token and one connection, as Prometheus does."""

    async def connect(self, plane: ControlPlane) -> None:
        await plane.use_token()
        self.headers = {"Authorization": f"Bearer {plane.api.token}", "Accept-Encoding": "gzip"}
        node = (await plane.api.get("/api/v1/nodes"))["items"][0]["status"]
        tls = unverified_tls()
        port = node["daemonEndpoints"]["kubeletEndpoint"]["Port"]
        self.node = HTTPSConnection(node["addresses"][0]["address"], port, timeout=60, context=tls)

    def get(self, path: str) -> None:
        if self.node.sock and select.select([self.node.sock], [], [], 0)[0]:
            print("  the node has closed the idle connection: the next scrape pays for a handshake")
            self.node.close()
        self.node.request("GET", path, headers=self.headers)
        answer = self.node.getresponse()
        body = answer.read()
        text = (gzip.decompress(body) if answer.getheader("Content-Encoding") else body).decode()
        if pattern := PAGES[path]:
            is_complete = len(set(re.findall(pattern, text))) == PODS
        else:
            is_complete = f"\nkubelet_running_pods {PODS}\n" in text
        if not is_complete:
            raise SystemExit(f"{path} does not have {PODS} pods: {answer.status} {text[:500]}")


def above_noise(costs: list[float], noise: float) -> str:
    return spread(costs) if statistics.median(costs) > noise else "below the noise"


async def measure(scraper: Scraper, pids: list[int], rounds: int) -> dict[str, str]:
    cores_at_rest = []
    costs = defaultdict(list)
    # The first scrape pays for what is set up once.
    for path in PAGES:
        scraper.get(path)
    for _ in range(rounds):
        before = cpu(pids)
        await asyncio.sleep(REST)
        idle = (cpu(pids) - before) / REST
        cores_at_rest.append(idle)
        for when in ["after a minute", *["again"] * 5]:
            for path in PAGES:
                before, began = cpu(pids), time.monotonic()
                scraper.get(path)
                # After 2 s a node answers with what it has, and goes on measuring.
                await asyncio.sleep(AFTERMATH if time.monotonic() - began < 2 else 20)
                used = cpu(pids) - before - idle * (time.monotonic() - began)
                costs[f"{path}, {when}: ms of CPU"].append(1000 * used)
    # Work at rest comes in bursts, so subtracting its mean can be wrong by as much as it subtracts.
    noise = 1000 * max(cores_at_rest) * AFTERMATH
    figures = {"nobody scrapes: % of a core": spread([100 * it for it in cores_at_rest])}
    return figures | {what: above_noise(values, noise) for what, values in costs.items()}


async def of_class(options: Options, name: str, image: str, flags: str) -> dict[str, str]:
    # Other probes would keep the node from resting.
    probe = {"exec": {"command": ["/bin/busybox", "true"]}, "periodSeconds": 1}
    pod = spec(
        name,
        image,
        command=["/bin/busybox", "sleep", "86400"],
        imagePullPolicy="Never",
        resources={"requests": {"cpu": "1m"}, "limits": {"cpu": "1", "memory": "32Mi"}},
        startupProbe=probe | {"timeoutSeconds": 60},
    )
    async with quorate(options.folder(), 1, flags) as plane:
        pods, scraper = Pods(plane.api), Scraper()
        await asyncio.gather(*(pods.start(pod) for _ in range(PODS)))
        await scraper.connect(plane)
        await asyncio.sleep(5)
        helpers = shims(plane.folder)
        if name == "docker":
            helpers += map(int, subprocess.check_output(["pgrep", "^(docker|container)d"]).split())
        print(f" {PODS} pods of the class {name}: mini-kube and {len(helpers)} other processes")
        return await measure(scraper, [plane.children[0].pid, *helpers], options.rounds)


async def scrape(options: Options) -> None:
    with busybox(options.work) as archives:
        oci = await of_class(options, "oci", IMAGE, archives)
        process = await of_class(options, "process", "file:///bin/busybox", "")
        docker = await of_class(options, "docker", IMAGE, "--docker=/var/run/docker.sock")
    row("page", "oci", "process", "docker")
    for what in oci:
        row(what, oci[what], process[what], docker[what])
