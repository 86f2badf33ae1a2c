"""A mini-kube of two nodes, and the steps that both forms take on it with kubectl."""

import json
import secrets
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress

from deployments import FILES, image, status
from deployments.client import Client
from deployments.commands import output
from harness.api import has_condition, is_terminating
from harness.cluster import Cluster
from harness.daemon import Daemon
from harness.network import Network
from support.api import Object
from support.namespaces import CGROUPS
from support.waiting import check, equal, eventually


class TwoNodes(Cluster):
    """A server that runs pods, and an agent. They find images in a folder, and pull none."""

    @property
    def nodes(self) -> list[Daemon]:
        return self.daemons

    def _add_machines(self) -> None:
        archives = self.dir / "images"
        archives.mkdir()
        output("docker", "save", "--output", archives / "sharded.tar", image.name(1), image.name(2))
        machine = self._network.add_machine("a")
        self.servers = [Daemon(machine, ["server", "--name", "a", "--advertise", machine.address])]
        self.agents = [self.new_agent("x")]
        for node in self.nodes:
            node.arguments += ["--image-archives", str(archives)]


class Kubernetes:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._followers: dict[str, subprocess.Popen[bytes]] = {}
        self._uids: set[str] = set()
        config = cluster.servers[0].data / "kubeconfig"
        server = f"https://{cluster.servers[0].address}:6443"
        self._kubectl = ["kubectl", f"--kubeconfig={config}", f"--server={server}"]
        self._kubectl.append(f"--cache-dir={cluster.dir / 'kubectl'}")

    def kubectl(self, *arguments: str, stdin: str = "", codes: tuple[int, ...] = (0,)) -> str:
        return output(*self._kubectl, *arguments, stdin=stdin, codes=codes)

    def create_secret(self, name: str, **values: str) -> None:
        literals = (f"--from-literal={key}={value}" for key, value in values.items())
        self.kubectl("create", "secret", "generic", name, *literals)

    def apply(self, file: str, release: int = 1) -> None:
        """Changes nothing but the image."""
        text = (FILES / file).read_text().replace(image.PLACEHOLDER, image.name(release))
        self.kubectl("apply", "--filename=-", stdin=text)

    def client(self) -> Client:
        """Connects from a node to the cluster IP of the Service."""
        address = self.kubectl("get", "service/sharded", "--output=jsonpath={.spec.clusterIP}")
        node = self._cluster.agents[0].machine
        # For two minutes, the kernel remembers a connection that a stopped pod has not answered,
        # and sends the next one from the same port to that pod. So no port is used again soon.
        ports = range(12000, 30000)
        return Client(lambda: nullcontext(address), f"/run/netns/{node.namespace}", ports)

    def pods(self) -> list[Object]:
        pods = self._cluster.api.items("pods", "sharded")
        for pod in pods:
            self._uids.add(pod["metadata"]["uid"])
            self._follow_log(pod)
        return pods

    def status(self, pod: str) -> Object:
        text = self.kubectl("exec", pod, "--", *status.COMMAND, codes=status.CODES)
        return dict(json.loads(text))

    def wait_until_settled(self, count: int, release: int) -> None:
        """Until there are exactly so many pods, which are ready and form one cluster."""

        def settled() -> list[Object]:
            pods = self.pods()
            names = [pod["metadata"]["name"] for pod in pods]
            ready = [pod for pod in pods if has_condition(pod, "Ready") and not is_terminating(pod)]
            images = [pod["spec"]["containers"][0]["image"] for pod in ready]
            check(len(pods) == count, f"{count} pods, found {names}")
            equal(images, [image.name(release)] * count)
            equal(len(self._cluster.api.ready_endpoints("sharded")), count)
            status.check_settled(self.status(names[0]), names)
            return pods

        for pod in eventually(settled, 300):
            restarts = pod["status"]["containerStatuses"][0]["restartCount"]
            check(restarts == 0, f"no restart of {pod['metadata']['name']}")

    def roll_and_scale(self, kind: str, client: Client) -> None:
        """From three pods of release 1 to three of release 2."""
        client.wait_until_reachable()
        with client.writing(f"{kind}, rollout"):
            self.apply(f"{kind}.yaml", release=2)
            self.wait_until_settled(3, release=2)
        for change, count in ("scaling out", 5), ("scaling in", 3):
            with client.writing(f"{kind}, {change}"):
                self.scale(kind, count)
                self.wait_until_settled(count, release=2)

    def scale(self, kind: str, count: int) -> None:
        self.kubectl("scale", f"{kind}/sharded", f"--replicas={count}")

    def stop_all(self, kind: str) -> None:
        self.scale(kind, 0)
        eventually(lambda: equal(len(self.pods()), 0))

    def close(self) -> None:
        """Keeps what explains a failure, and ends the nodes with their pods."""
        state = self.kubectl("get", "pods,events", "--output=wide", codes=(0, 1))
        (self._cluster.dir / "pods-and-events").write_text(state)
        for follower in self._followers.values():
            follower.kill()
            follower.wait()
        for node in self._cluster.nodes:
            node.machine.power_off()
        # With cgroup v1, a machine has only the hierarchy of the CPU to itself.
        for uid in self._uids:
            for cgroup in sorted(CGROUPS.glob(f"*/quorate/{uid}*/**"), reverse=True):
                with suppress(OSError):
                    cgroup.rmdir()

    def _follow_log(self, pod: Object) -> None:
        """A node deletes the log of a pod with it."""
        name, uid = pod["metadata"]["name"], pod["metadata"]["uid"]
        if uid not in self._followers and pod["status"].get("phase") in ("Running", "Failed"):
            command = [*self._kubectl, "logs", "--follow", "--all-containers", name]
            with (self._cluster.dir / f"{name}.log").open("ab") as log:
                self._followers[uid] = subprocess.Popen(command, stdout=log, stderr=log)


@contextmanager
def started(network: Network) -> Iterator[Kubernetes]:
    """With the cluster's secret, which both forms need."""
    cluster = TwoNodes(network)
    cluster.start()
    kubernetes = Kubernetes(cluster)
    try:
        level = "pod-security.kubernetes.io/enforce=restricted"
        kubernetes.kubectl("label", "namespace", "default", level)
        kubernetes.create_secret("sharded", QUORATE_SECRET=secrets.token_hex(32))
        yield kubernetes
    finally:
        kubernetes.close()
