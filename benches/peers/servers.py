"""Starts the servers, and reads what their processes use."""

import asyncio
import contextlib
import json
import os
import ssl
import subprocess
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from pathlib import Path

from http2 import Connection, RefusedError
from support import kube_apiserver
from support.processes import Launcher
from support.tls import unverified_tls

CACHE = Path(os.environ["CACHE"])
OURS = Path(os.environ["BIN"]).resolve()
ETCD = CACHE / "etcd/unstable/etcd"


def memory(pids: Iterable[int], field: str) -> float:
    """The sum of a field of `smaps_rollup`, in MiB."""
    texts = [Path(f"/proc/{pid}/smaps_rollup").read_text() for pid in pids]
    return sum(int(text.split(f"\n{field}:")[1].split()[0]) for text in texts) / 1024


def cpu(pids: Iterable[int]) -> float:
    """Seconds of user and system time, from the clock of each process."""
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)


class Processes(Launcher):
    """The processes of one side."""

    def cpu(self) -> float:
        return cpu(child.pid for child in self.children)

    def memory(self, field: str = "Rss") -> float:
        return memory((child.pid for child in self.children), field)

    async def until(self, what: str, holds: Callable[[], Awaitable[object]]) -> None:
        deadline, error = time.monotonic() + 600, ""
        while time.monotonic() < deadline and all(it.poll() is None for it in self.children):
            try:
                if await holds():
                    return
            except (OSError, RefusedError) as refused:
                error = str(refused)
            await asyncio.sleep(0.05)
        logs = "\n".join(log.read_text()[-3000:] for log in self.folder.glob("*.log"))
        raise SystemExit(f"never: {what}: {error}\n{logs}")


def openssl(folder: Path, words: str) -> None:
    subprocess.run(["openssl", *words.split()], cwd=folder, check=True, capture_output=True)


def client_context() -> ssl.SSLContext:
    context = unverified_tls()
    context.set_alpn_protocols(["h2"])
    # Some machines prefer P-384, which costs several times as much.
    context.set_ecdh_curve("prime256v1")
    return context


class ControlPlane(Processes):
    """A Kubernetes API whose clients have certificates of the authority in `pki`."""

    api: Connection

    def __init__(self, folder: Path, port: int, pki: Path) -> None:
        super().__init__(folder)
        self.port, self.pki = port, pki

    def credentials(self, user: str, group: str) -> ssl.SSLContext:
        if not (self.folder / "client.key").exists():
            openssl(self.folder, "ecparam -genkey -noout -name prime256v1 -out client.key")
        openssl(
            self.folder,
            f"req -x509 -key client.key -subj /O={group}/CN={user} -config /dev/null -addext "
            f"extendedKeyUsage=clientAuth -CA {self.pki}/ca.crt -CAkey {self.pki}/ca.key "
            "-out client.crt",
        )
        context = client_context()
        context.load_cert_chain(self.folder / "client.crt", self.folder / "client.key")
        return context

    async def connect(self) -> None:
        """Waits until `api` is connected as an administrator."""

        async def is_ready() -> bool:
            if not (self.pki / "ca.crt").exists() or not (self.pki / "ca.key").exists():
                return False
            self.api = await Connection.open(self.port, self.credentials("bench", "system:masters"))
            return await self.api.call("GET", "/readyz") == b"ok"

        await self.until("the API server is ready", is_ready)

    async def use_token(self) -> None:
        """Connects `api` anew, as a service account that may do anything."""
        binding = {
            "metadata": {"name": "bench"},
            "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
            "subjects": [{"kind": "ServiceAccount", "namespace": "default", "name": "default"}],
        }
        rbac = "/apis/rbac.authorization.k8s.io/v1"
        await self.api.call("POST", f"{rbac}/clusterrolebindings", binding)
        account = "/api/v1/namespaces/default/serviceaccounts/default"
        issued = json.loads(await self.api.call("POST", f"{account}/token", {"spec": {}}))
        self.api = await Connection.open(self.port, client_context())
        self.api.token = issued["status"]["token"]
        await self.until("the token has its rights", lambda: self.api.get(account))

    async def takes_pods(self) -> None:
        account = "/api/v1/namespaces/default/serviceaccounts/default"
        await self.until("controllers run", lambda: self.api.get(account))


def start_quorate(plane: ControlPlane, agents: int, more: str = "") -> None:
    options = f"dev --tls --port {plane.port} --agents {agents} {more} --data-dir"
    plane.start(OURS / "mini-kube", *options.split(), plane.folder / "data")


@contextlib.asynccontextmanager
async def quorate(folder: Path, agents: int = 0, more: str = "") -> AsyncIterator[ControlPlane]:
    plane = ControlPlane(folder, 8001, folder / "data/pki")
    try:
        start_quorate(plane, agents, more)
        await plane.connect()
        await plane.takes_pods()
        yield plane
    finally:
        plane.kill()
        if agents:
            remove = [f"{OURS}/mini-kube", "uninstall", "--data-dir", f"{folder}/data"]
            remove += (it for it in more.split() if it.startswith("--docker="))
            subprocess.run(remove, check=True, stdout=subprocess.DEVNULL)


@contextlib.asynccontextmanager
async def kubernetes(folder: Path) -> AsyncIterator[ControlPlane]:
    """Its controllers and scheduler have no limit of requests, and take every node to be alive."""
    plane, programs = ControlPlane(folder, 6443, folder), CACHE / "kubernetes/bin"
    client = (
        f"--kubeconfig={folder}/kubeconfig --leader-elect=false --secure-port=0 "
        "--kube-api-qps=10000 --kube-api-burst=10000"
    ).split()
    with plane:
        no_taints = "--disable-admission-plugins=TaintNodesByCondition"
        token = kube_apiserver.start(plane, programs / "kube-apiserver", ETCD, folder, no_taints)
        cluster = {"server": "https://127.0.0.1:6443", "insecure-skip-tls-verify": True}
        config = {
            "clusters": [{"name": "a", "cluster": cluster}],
            "users": [{"name": "a", "user": {"token": token}}],
            "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
            "current-context": "a",
        }
        (folder / "kubeconfig").write_text(json.dumps(config))
        await plane.connect()
        controllers = "--controllers=*,-node-lifecycle-controller"
        plane.start(programs / "kube-controller-manager", controllers, *client)
        plane.start(programs / "kube-scheduler", *client)
        await plane.takes_pods()
        yield plane
