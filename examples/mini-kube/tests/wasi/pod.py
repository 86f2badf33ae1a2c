"""Runs one test as a pod, and behaves towards the suite's runner as a runtime's command would.

It has the guest's standard streams and exit code. SIGINT deletes the pod.
"""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path
from threading import Event

sys.path.append(str(Path(__file__).resolve().parents[1]))  # for `support`

from relay import OURS, is_open, network_of, relay
from support.api import Client, Object
from support.tls import admin_tls
from support.waiting import poll

PODS = "/api/v1/namespaces/default/pods"
PORT = 8080
# The runner kills this program after a failure, and then waits for the end of its output.
KUBECTL = ["setpriv", "--pdeathsig", "KILL", "kubectl"]
LOOPBACK = re.compile(r"127\.0\.0\.1:(\d+)\s*")


def manifest(test: Object) -> Object:
    container = {
        "name": "main",
        "image": f"file://{test['module']}",
        "args": test["args"],
        "env": [{"name": name, "value": value} for name, value in test["env"].items()],
    }
    spec: Object = {
        "runtimeClassName": "wasm",
        "restartPolicy": "Never",
        "automountServiceAccountToken": False,
        "containers": [container],
    }
    # The finalizer keeps the exit code of a deleted pod.
    metadata: Object = {"generateName": "test-", "finalizers": ["example.com/exit-code"]}
    if test["root"]:
        container["volumeMounts"] = [{"name": "root", "mountPath": "/"}]
        spec["volumes"] = [{"name": "root", "hostPath": {"path": test["root"]}}]
    if test["is_service"]:
        container["ports"] = [{"containerPort": PORT}]
    else:
        container |= {"stdin": True, "stdinOnce": True}
        metadata["annotations"] = {"quorate.dev/start-on-attach": "main"}
    return {"metadata": metadata, "spec": spec}


class Pod:
    def __init__(self, test: Object) -> None:
        kubeconfig = Path(os.environ["KUBECONFIG"])
        url = json.loads(kubeconfig.read_text())["clusters"][0]["cluster"]["server"]
        self.client = Client(url.removeprefix("https://"), admin_tls(kubeconfig, Path.cwd()))
        metadata = self.client.call("POST", PODS, manifest(test))["metadata"]
        self.name: str = metadata["name"]
        self.uid: str = metadata["uid"]
        self.path = f"{PODS}/{self.name}"

    def status(self) -> Object:
        return dict(self.client.get(self.path)["status"])

    def wait_for(self, state: str, reason: str = "") -> Object:
        """Returns the details of a state of the container."""

        def details() -> Object | None:
            for container in self.status().get("containerStatuses", []):
                found: Object = container["state"].get(state, {})
                if not reason or found.get("reason") == reason:
                    return found
            return None

        if found := poll(details, 40, 0.05):
            return found
        raise SystemExit(f"the container is not {state}: {self.status()}")

    def remove(self) -> None:
        self.client.call("PATCH", self.path, {"metadata": {"finalizers": None}})
        self.client.request("DELETE", self.path)


def run_command(pod: Pod, has_sockets: bool) -> None:
    """A test with sockets prints the address to which the runner has to connect."""
    pod.wait_for("waiting", "WaitingForAttach")
    command = [*KUBECTL, "attach", "--stdin", "--quiet", pod.name]
    with subprocess.Popen(command, stdout=subprocess.PIPE if has_sockets else None) as kubectl:
        for line in kubectl.stdout or []:
            if address := LOOPBACK.fullmatch(line.decode(errors="replace")):
                relay(int(address[1]), clients=OURS, server=network_of(pod.uid))
            os.write(sys.stdout.fileno(), line)


def run_service(pod: Pod, env: dict[str, str]) -> None:
    """The variables name the runner's servers, and the runner reads the URL from standard error."""
    interrupted = Event()
    signal.signal(signal.SIGINT, lambda *_: interrupted.set())
    pod.wait_for("running")
    for address in filter(None, map(LOOPBACK.fullmatch, env.values())):
        if is_open(int(address[1])):
            relay(int(address[1]), clients=network_of(pod.uid), server=OURS)
    print(f"http://{pod.status()['podIP']}:{PORT}", file=sys.stderr, flush=True)
    with subprocess.Popen([*KUBECTL, "logs", "--follow", pod.name], stdout=sys.stderr):
        interrupted.wait()
        pod.client.call("DELETE", pod.path)


def main(test: Object) -> int:
    if test["root"]:
        # Some tests leave files behind, and others list their folder.
        copy = tempfile.mkdtemp(dir=Path.cwd())
        test["root"] = shutil.copytree(test["root"], copy, symlinks=True, dirs_exist_ok=True)
    pod = Pod(test)
    try:
        if test["is_service"]:
            run_service(pod, test["env"])
        else:
            run_command(pod, test["has_sockets"])
        return int(pod.wait_for("terminated")["exitCode"])
    finally:
        pod.remove()


if __name__ == "__main__":
    sys.exit(main(json.loads(sys.argv[1])))
