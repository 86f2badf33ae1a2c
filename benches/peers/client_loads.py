"""What the loads of kubectl, Helm, informers and operators cost, on both sides.

Each round of a group has new servers and no warm-up, so a cost that falls on the first read counts.
"""

import asyncio
import base64
import contextlib
import random
import statistics
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from pathlib import Path

import objects
from api_requests import waiting
from clients import PROTOBUF, TABLE, TYPED, User, metadata, start_webhook
from figures import Options, report
from objects import CORE, DEFINITIONS, PODS, ROLE_BINDINGS
from servers import ControlPlane, kubernetes, quorate
from support.api import JSON, Json, Object
from support.waiting import wait_for

Figures = defaultdict[str, list[float]]


class Run(User):
    """One round of a group of loads, on one side."""

    def __init__(self, plane: ControlPlane, figures: Figures, scale: float) -> None:
        super().__init__(plane)
        self.figures, self.scale = figures, scale

    def some(self, count: int) -> range:
        return range(max(1, round(count * self.scale)))

    def settle(self) -> None:
        """Waits until the servers use less than a twentieth of a core, or for a minute."""
        for _ in range(300):
            before = self.plane.cpu()
            time.sleep(0.2)
            if self.plane.cpu() - before < 0.01:
                return

    @contextlib.contextmanager
    def measure(self, what: str) -> Iterator[None]:
        processes = [Path(f"/proc/{child.pid}") for child in self.plane.children]
        self.settle()
        for process in processes:
            (process / "clear_refs").write_text("5")  # resets the peak
        before = self.plane.cpu()
        yield
        self.settle()
        self.figures[f"{what}: ms of CPU"].append(1000 * (self.plane.cpu() - before))
        peaks = [(it / "status").read_text().split("VmHWM:")[1].split()[0] for it in processes]
        self.figures[f"{what}: peak MiB"].append(sum(map(int, peaks)) / 1024)

    def lists(self, what: str, path: str, accept: str, query: str = "") -> None:
        with self.measure(f"{what}, 10 times"):
            for _ in range(10):
                self.pages(path, accept, query)

    def define(self, definition: Json) -> str:
        self.call("POST", DEFINITIONS, definition)
        path = objects.custom_path(definition["spec"]["names"]["kind"])
        wait_for(path, lambda: self.request("GET", path).ok, 60)
        # Kubernetes delays the objects of a kind that is younger than this.
        time.sleep(5)
        return path


def pods(run: Run) -> None:
    run.create_all(PODS, [waiting(f"pod-{it}", f"group-{it // 20}") for it in run.some(2000)])
    run.lists("pods by label", PODS, TYPED, "labelSelector=app%3Dgroup-0")
    run.lists("pods by node", PODS, TYPED, "fieldSelector=spec.nodeName%3Dnone")
    run.lists("pods by phase", PODS, TYPED, "fieldSelector=status.phase%3DFailed")
    run.lists("an informer's list of pods", PODS, TYPED)
    run.lists("the same in protobuf alone", PODS, PROTOBUF)
    run.lists("kubectl get pods", PODS, TABLE)
    query = "sendInitialEvents=true&allowWatchBookmarks=true&resourceVersionMatch=NotOlderThan"
    with run.measure("a streaming list of pods, 10 times"):
        for _ in range(10):
            run.follow(PODS, query, TYPED, "initial-events-end")()
    forms = {"typed": TYPED, "metadata": metadata("PartialObjectMetadata"), "protobuf": PROTOBUF}
    for form, accept in forms.items():
        added = [waiting(f"{form}-{it}", "new") for it in run.some(150)]
        with run.measure(f"new pods with 20 watchers, {form}"):
            run.create_watched(PODS, added, PODS, accept)


def release(number: int) -> Object:
    """Helm compresses a release, and encodes it twice."""
    data = base64.b64encode(base64.b64encode(random.randbytes(300_000))).decode()
    labels = {"owner": "helm", "name": f"chart-{number // 10}"}
    named = {"name": f"release-{number}", "labels": labels}
    return {"metadata": named, "type": "helm.sh/release.v1", "data": {"release": data}}


def helm(run: Run) -> None:
    path, releases = f"{CORE}/secrets", [release(it) for it in run.some(100)]
    with run.measure("writing Helm's releases"):
        run.create_all(path, releases, writers=2)
    run.lists("kubectl get secrets", path, TABLE)
    run.lists("the metadata of Secrets", path, metadata("PartialObjectMetadataList"))
    run.lists("Secrets without Helm's", path, TYPED, "fieldSelector=type!%3Dhelm.sh/release.v1")
    with run.measure("helm history, 10 times"):
        for _ in range(10):
            run.read(f"{path}?labelSelector=owner%3Dhelm,name%3Dchart-0", TYPED)


def operators(run: Run) -> None:
    path = run.define(objects.definition("Build"))
    run.create_all(path, [objects.custom("Build", it) for it in run.some(1000)])
    run.lists("custom objects by label", path, JSON, "labelSelector=team%3D0")
    run.lists("an informer's list of custom objects", path, JSON)
    with run.measure("installing definitions"):
        run.create_all(DEFINITIONS, [objects.definition(f"Kind{it}") for it in run.some(100)], 1)
    with run.measure("a label on a definition, 10 times"):
        for number in range(10):
            labels = {"metadata": {"labels": {"release": str(number)}}}
            run.call("PATCH", f"{DEFINITIONS}/builds.bench.test", labels)


def reports(run: Run) -> None:
    path = run.define(objects.report_definition("Report"))
    run.create_all(path, [objects.report("Report", it) for it in run.some(300)], writers=2)
    run.lists("kubectl get of large custom objects", path, TABLE)
    run.lists("the same in a version that is not stored", path.replace("/v1/", "/v2/"), TABLE)


def webhooks(run: Run) -> None:
    config = {"clientConfig": start_webhook(run.plane.folder)}
    webhook = config | {"conversionReviewVersions": ["v1"]}
    conversion = {"strategy": "Webhook", "webhook": webhook}
    path = run.define(objects.definition("Build", conversion=conversion))
    converted, builds = path.replace("/v1/", "/v2/"), run.some(200)
    with run.measure("converted objects with 20 watchers"):
        run.create_watched(path, [objects.custom("Build", it) for it in builds], converted, JSON)
    run.lists("a list of converted objects", converted, JSON)
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["*"], "resources": ["pods"]}
    hook = config | {"rules": [rule], "sideEffects": "None", "admissionReviewVersions": ["v1"]}
    hooks = [hook | {"name": f"hook-{it}.bench.test"} for it in range(3)]
    path = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
    run.call("POST", path, {"metadata": {"name": "bench"}, "webhooks": hooks})
    with run.measure("new pods under three webhooks"):
        run.create_all(PODS, [waiting(f"pod-{it}", "new") for it in run.some(300)], writers=1)


def teams(run: Run) -> None:
    run.create_all(ROLE_BINDINGS, [objects.role_binding(f"old-{it}") for it in run.some(3000)])
    added = [objects.role_binding(f"new-{it}") for it in run.some(100)]
    with run.measure("new RoleBindings beside 30 times as many"):
        run.create_all(ROLE_BINDINGS, added, writers=1)
    services = [objects.service(f"web-{it}", type="NodePort") for it in run.some(200)]
    with run.measure("Services with node ports"):
        run.create_all(f"{CORE}/services", services, writers=1)
    path = f"{CORE}/resourcequotas"
    run.call("POST", path, {"metadata": {"name": "team"}, "spec": {"hard": {"pods": "1M"}}})
    wait_for("the quota", lambda: run.get(f"{path}/team").get("status", {}).get("used"), 60)
    with run.measure("64 writers under a quota"):
        run.create_all(PODS, [waiting(f"pod-{it}", "new") for it in run.some(640)], writers=64)


async def compare(group: Callable[[Run], None], options: Options) -> list[float]:
    """Reports the figures of a group of loads, and returns the ratios of CPU."""
    sides: list[Figures] = [defaultdict(list) for _ in range(1 if options.ours_only else 2)]
    for _ in range(options.rounds):
        for figures in sides:
            start = quorate if figures is sides[0] else kubernetes
            async with start(options.folder()) as plane:
                await plane.use_token()
                await asyncio.to_thread(group, Run(plane, figures, options.scale))
    ratios = []
    for what in sides[0]:
        report(what, *(figures[what] for figures in sides))
        if what.endswith("CPU") and not options.ours_only:
            ratios.append(statistics.median(sides[0][what]) / statistics.median(sides[1][what]))
    return ratios


async def large_objects(options: Options) -> None:
    await compare(reports, options)


async def loads(options: Options) -> None:
    ratios = []
    for group in (pods, helm, operators, webhooks, teams):
        ratios += await compare(group, options)
    if ratios:
        report("loads of clients, the highest ratio of CPU", [max(ratios)])
        report("loads of clients, the geometric mean", [statistics.geometric_mean(ratios)])
