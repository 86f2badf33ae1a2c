"""A cluster of two nodes with a registry of its own, in namespaces without a way out."""

import json
import os
import shutil
import subprocess
from contextlib import closing
from pathlib import Path

from harness import images, webhooks
from harness.paths import CACHE, HERE, OUT
from support.api import MERGE, Client
from support.processes import Launcher, mini_kube, run
from support.tls import admin_tls
from support.waiting import check, eventually, expect, wait_for

EXECUTOR = os.environ.get("EXECUTOR") or "oci"
FORM = os.environ.get("FORM") or "server"
SERVER = "192.168.7.1"
NODES = ("node-1", "node-2")
CLASS_ANNOTATION = "quorate.node.kubernetes.io/runtime-class"


def cover_tmp() -> None:
    """Tests use all of /tmp as a volume, and one gives it to its `fsGroup`, which spares mounts."""
    own = Path("/run/tmp")
    own.mkdir()
    run("mount", "--types", "tmpfs", "tmpfs", own)
    for needed in sorted([HERE.parent, CACHE, OUT, mini_kube().parent]):
        if needed.is_relative_to("/tmp"):
            place = own / needed.relative_to("/tmp")
            place.mkdir(parents=True, exist_ok=True)
            run("mount", "--bind", needed, place)
    run("mount", "--rbind", own, "/tmp")


class Cluster:
    def __init__(self, directory: Path) -> None:
        check(os.getppid() == 1, "namespaces of its own for a cluster")
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True)
        self.directory, self.launcher = directory, Launcher(directory)
        self.kubeconfig = directory / "data/kubeconfig"
        self.prepare_namespaces()
        self.start_registry()
        if EXECUTOR == "docker":
            self.start_engine()
        self.start_mini_kube()
        self.tls = admin_tls(self.kubeconfig, directory)
        eventually(self.check_nodes, 120)
        self.webhooks = webhooks.Server(directory)
        self.keep_images_local()
        self.unset_default_ingress_class()

    def prepare_namespaces(self) -> None:
        resolver = self.directory / "resolv.conf"
        resolver.write_text("nameserver 127.0.0.1\n")
        run("ip", "link", "set", "lo", "up")
        run("mount", "--bind", resolver, "/etc/resolv.conf")
        run("mount", "--types", "tmpfs", "tmpfs", "/run")
        cover_tmp()
        run("mount", "--make-rshared", "/")

    def start_registry(self) -> None:
        log = self.launcher.start(*images.registry(self.directory))
        eventually(lambda: check("listening on" in log.read_text(), f"a registry, see {log}"), 120)
        images.push()

    def start_engine(self) -> None:
        """The machine's engine would give the machine's network to pods with `hostNetwork`."""
        (self.directory / "docker.json").write_text("{}")
        options = (
            "--config-file docker.json --data-root /run/engine --storage-driver overlay2"
            f" --bridge none --iptables=false --cgroup-parent /{os.environ['CGROUP']}"
        )
        log = self.launcher.start("dockerd", *options.split())

        def answers() -> None:
            status = subprocess.run(["docker", "version"], capture_output=True, check=False)
            check(status.returncode == 0, f"the Docker Engine to start, see {log}")

        eventually(answers, 120)

    def start_mini_kube(self) -> None:
        node = "--host-path /"
        if EXECUTOR == "docker":
            node += " --docker /var/run/docker.sock"
        if FORM == "dev":
            self.start_server(f"dev --tls --agents {len(NODES)} {node}")
            return
        run("ip", "link", "add", "name", "lan", "up", "type", "bridge")
        run("ip", "address", "add", f"{SERVER}/24", "dev", "lan")
        self.start_server(f"server --advertise {SERVER} --disable-agent")
        # Joined by loopback, each node has an address of its own, as on separate machines.
        agent = f"agent --server https://127.0.0.1:6443 --token-file data/join-token {node}"
        for name in NODES:
            self.launcher.start(mini_kube(), *agent.split(), "--name", name, "--kubelet-dir=none")

    def start_server(self, line: str) -> None:
        log = self.launcher.start(mini_kube(), *line.split(), "--data-dir=data", "--pod-networks")
        wait_for(f"mini-kube to start, see {log}", lambda: "export KUBECONFIG" in log.read_text())

    def check_nodes(self) -> None:
        with closing(self.connect()) as client:
            nodes = client.call("GET", "/api/v1/nodes")["items"]
        check(len(nodes) == len(NODES), "all nodes to register")
        for node in nodes:
            conditions = node.get("status", {}).get("conditions", [])
            is_ready = any(it["type"] == "Ready" and it["status"] == "True" for it in conditions)
            check(is_ready and not node["spec"].get("taints"), f"a ready node, not {node}")

    def connect(self) -> Client:
        url = json.loads(self.kubeconfig.read_text())["clusters"][0]["cluster"]["server"]
        return Client(url.removeprefix("https://"), self.tls)

    def keep_images_local(self) -> None:
        """Some tests name images that are not in the suite's table."""
        hook = self.webhooks.admission("local_images", "pods", "CREATE", "UPDATE")
        hook["reinvocationPolicy"] = "IfNeeded"
        metadata = {"name": "local-images"}
        pod = {"metadata": metadata, "spec": {"containers": [{"name": "a", "image": "pause:3.2"}]}}
        with closing(self.connect()) as client:
            path = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations"
            client.call("POST", path, {"metadata": metadata, "webhooks": [hook]})

            def is_in_effect() -> None:
                created = client.call("POST", "/api/v1/namespaces/default/pods?dryRun=All", pod)
                # The class is the default from when a node has registered.
                expect(created["metadata"], {"annotations": {CLASS_ANNOTATION: EXECUTOR}})
                expect(created["spec"], {"containers": [{"image": images.PAUSE}]})

            eventually(is_in_effect, 60)

    def unset_default_ingress_class(self) -> None:
        """The test of the Ingress API writes a status, and assumes that no controller does."""
        path = "/apis/networking.k8s.io/v1/ingressclasses/quorate"
        annotations = {"ingressclass.kubernetes.io/is-default-class": "false"}
        change = {"metadata": {"annotations": annotations}}
        with closing(self.connect()) as client:
            eventually(lambda: client.call("PATCH", path, change, MERGE), 60)
