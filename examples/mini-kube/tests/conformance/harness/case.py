"""What a test in `newer` is given: a namespace, and a client of the cluster."""

import secrets
import subprocess
from contextlib import ExitStack
from typing import Any

from harness import images
from harness.cluster import Cluster
from harness.paths import KUBECTL
from harness.resource import Resource, labelled, merged
from support.api import Client, Object, root_of
from support.waiting import CheckError, check

# The resources outside of the core group that tests name.
GROUPS = {
    "admissionregistration.k8s.io": "mutatingwebhookconfigurations validatingadmissionpolicies"
    " validatingadmissionpolicybindings validatingwebhookconfigurations",
    "apiextensions.k8s.io": "customresourcedefinitions",
    "apps": "controllerrevisions daemonsets deployments replicasets statefulsets",
    "batch": "cronjobs jobs",
    "discovery.k8s.io": "endpointslices",
    "flowcontrol.apiserver.k8s.io": "flowschemas prioritylevelconfigurations",
    "networking.k8s.io": "ipaddresses servicecidrs",
    "node.k8s.io": "runtimeclasses",
    "policy": "poddisruptionbudgets",
    "rbac.authorization.k8s.io": "rolebindings",
    "scheduling.k8s.io": "priorityclasses",
    "storage.k8s.io": "csidrivers csinodes csistoragecapacities storageclasses volumeattachments",
}
VERSIONS = {plural: f"{group}/v1" for group, text in GROUPS.items() for plural in text.split()}


def condition(kind: str, status: str = "True", **fields: str) -> Object:
    return {"status": {"conditions": [{"type": kind, "status": status, **fields}]}}


READY = condition("Ready")


def pod(container: Object | None = None, **spec: Any) -> Object:  # noqa: ANN401
    """A pod or a template with the label `app=main`, whose container does nothing by default."""
    main = {"name": "main", "image": images.PAUSE} | (container or {})
    defaults = {"containers": [main], "terminationGracePeriodSeconds": 1}
    return labelled(app="main") | {"spec": defaults | spec}


def shell(script: str) -> Object:
    return {"image": images.BUSYBOX, "command": ["sh", "-c", script]}


def agnhost(*arguments: str) -> Object:
    return {"image": images.AGNHOST, "args": list(arguments)}


def workload(template: Object, **spec: int) -> Object:
    return {"spec": {"selector": {"matchLabels": {"app": "main"}}, "template": template, **spec}}


class Case:
    """`case.name` is the name of its namespace, and is free for objects outside of namespaces."""

    def __init__(self, cluster: Cluster, client: Client, cleanup: ExitStack) -> None:
        self.cluster, self.client, self.cleanup = cluster, client, cleanup
        self.name = self.new_namespace()

    def new_namespace(self) -> str:
        name = f"newer-{secrets.token_hex(4)}"
        self.resource("namespaces", namespace=name).create(name, {})
        self.resource("serviceaccounts", namespace=name).wait("default", {})
        return name

    def resource(self, plural: str, version: str = "", namespace: str = "") -> Resource:
        version = version or VERSIONS.get(plural, "v1")
        for found in self.client.get(root_of(version))["resources"]:
            if found["name"] == plural:
                scope = (namespace or self.name) if found["namespaced"] else None
                return Resource(self.client, self.cleanup, version, plural, found["kind"], scope)
        raise CheckError(f"discovery of {version} lacks {plural}")

    def start(self, name: str, body: Object) -> Object:
        """Creates a pod, and waits until it is ready."""
        pods = self.resource("pods")
        pods.create(name, body)
        return pods.wait(name, READY)

    def log(self, name: str, container: str = "main") -> str:
        path = self.resource("pods").path(f"{name}/log?container={container}")
        response = self.client.request("GET", path)
        check(response.status == 200, f"the log of {name}, found {response}")
        return response.text

    def output(self, body: Object) -> list[str]:
        """Runs a pod that must succeed. Returns the lines of its log."""
        pods, name = self.resource("pods"), f"once-{secrets.token_hex(2)}"
        pods.create(name, merged(body, {"spec": {"restartPolicy": "Never"}}))
        ended = pods.wait(name, {"status": {"phase": {"Succeeded", "Failed"}}})
        log = self.log(name)
        check(ended["status"]["phase"] == "Succeeded", f"success, found {ended['status']} {log}")
        return log.splitlines()

    def execute(self, name: str, script: str) -> str:
        """Runs a script in a pod. Returns its output, whatever its exit status is."""
        options = [f"--kubeconfig={self.cluster.kubeconfig}", f"--namespace={self.name}"]
        command = [str(KUBECTL), *options, "exec", name, "--", "sh", "-c", f"{script}; true"]
        result = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
        check(result.returncode == 0, f"kubectl exec to work, found {result.stderr}")
        return result.stdout.strip()

    def evict(self, name: str) -> int:
        """Returns the status."""
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        path = self.resource("pods").path(f"{name}/eviction")
        return self.client.request("POST", path, eviction).status
