"""The tests of kubectl in Kubernetes' `test/cmd`. Each gets a new control plane without nodes."""

import os
import re
import shutil
import subprocess
import sys
from contextlib import closing, suppress
from pathlib import Path
from typing import TextIO

from harness import exceptions
from harness.cluster import Cluster
from harness.paths import HERE, KUBECTL, OUT, SOURCE
from support import kube_apiserver, processes
from support.api import Client
from support.namespaces import isolated
from support.processes import Launcher, mini_kube
from support.tls import admin_tls, unverified_tls
from support.waiting import wait_for

PREFIX = "cmd/"
ADDRESS = "127.0.0.1:6443"
# Upstream's options.
ADMISSION = (
    "--disable-admission-plugins=ServiceAccount,DefaultStorageClass,DefaultTolerationSeconds,"
    "StorageObjectInUseProtection"
)


def names() -> list[str]:
    script = (SOURCE / "test/cmd/legacy-script.sh").read_text()
    functions = re.findall(r"^ +(?:record_command )?(run_\w+)$", script, re.M)
    return [PREFIX + name for name in [*functions, "inline"]]


def run(name: str, _: Cluster, log: TextIO) -> bool:
    """Passes if only such lines fail as the table of exceptions lists."""
    command = [sys.executable, "-B", str(HERE / "run.py"), "--kubectl", name.removeprefix(PREFIX)]
    with isolated(command, log) as child:
        child.wait()
    output = Path(log.name).read_text(errors="replace")
    failed = {PREFIX + line for line in re.findall(r"failed at (\S+:\d+)$", output, re.M)}
    unexpected = sorted(line for line in failed if not exceptions.reason(line))
    print("unexpected:", *unexpected or ["none"], file=log)
    return "reached the end" in output and not unexpected


def start_quorate(launcher: Launcher, data: Path) -> str:
    """Returns a token."""
    options = "dev --tls --port 6443 --agents 0 --pod-networks --service-cidr 10.0.0.0/24"
    log = launcher.start(mini_kube(), *options.split(), "--data-dir", data)
    wait_for(f"mini-kube to start, see {log}", lambda: "export KUBECONFIG" in log.read_text())
    with closing(Client(ADDRESS, admin_tls(data / "kubeconfig", data))) as client:
        allow_everything(client)
        accounts = "/api/v1/namespaces/kube-system/serviceaccounts"
        client.call("POST", accounts, {"metadata": {"name": "admin"}})
        return str(client.call("POST", f"{accounts}/admin/token", {"spec": {}})["status"]["token"])


def start_kubernetes(launcher: Launcher, data: Path) -> str:
    """Returns a token."""
    real = Path(os.environ["REAL"])
    token = kube_apiserver.start(launcher, real / "kube-apiserver", real / "etcd", data, ADMISSION)
    with closing(Client(ADDRESS, unverified_tls())) as client:
        client.headers["Authorization"] = f"Bearer {token}"

        def is_ready() -> bool:
            with suppress(OSError):
                return client.request("GET", "/readyz").ok
            return False

        wait_for("kube-apiserver to start", is_ready, 300)
        allow_everything(client)
    for command in (
        f"set-cluster peer --server=https://{ADDRESS} --insecure-skip-tls-verify",
        f"set-credentials peer --token={token}",
        "set-context peer --cluster=peer --user=peer",
        "use-context peer",
    ):
        processes.run(KUBECTL, f"--kubeconfig={data}/kubeconfig", "config", *command.split())
    options = f"--kubeconfig={data}/kubeconfig", "--leader-elect=false", "--kube-api-qps=1000"
    log = launcher.start(real / "kube-controller-manager", *options)
    wait_for(f"the controllers, see {log}", lambda: "garbage" in log.read_text(), 300)
    return token


def allow_everything(client: Client) -> None:
    """Upstream authorizes with `AlwaysAllow`."""
    binding = {
        "metadata": {"name": "always-allow"},
        "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [
            {"kind": "Group", "name": name} for name in ("system:authenticated", "the-group")
        ],
    }
    client.call("POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", binding)


def serve(function: str) -> None:
    """Starts the servers in this process's namespaces, and runs a function against them."""
    directory = OUT / "clusters" / function
    shutil.rmtree(directory, ignore_errors=True)
    (directory / "data").mkdir(parents=True)
    processes.run("ip", "link", "set", "lo", "up")
    processes.run("mount", "--types", "tmpfs", "tmpfs", "/run")
    with Launcher(directory) as launcher:
        start = start_kubernetes if "REAL" in os.environ else start_quorate
        environment = {
            "TOKEN": start(launcher, directory / "data"),
            "PATH": f"{KUBECTL.parent}:{os.environ['PATH']}",
            "GOGC": "400",
        }
        limit = ["timeout", os.environ.get("TIME_LIMIT", "600"), "unshare", "--mount"]
        command = [*limit, str(HERE / "kubectl-test.sh"), function]
        subprocess.run(command, cwd=SOURCE, env=environment, stdin=subprocess.DEVNULL, check=False)
    shutil.rmtree(directory / "data")
