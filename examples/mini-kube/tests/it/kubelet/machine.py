"""Runs the mini-kube that the variable PROGRAM names, and its pods, in the current directory."""

import os
import subprocess
from pathlib import Path
from typing import Self

from api import create, kubectl, until

HERE = Path.cwd()
KUBELET = HERE / "dev-kubelet"
SERVER = "127.0.0.1:6443"


class MiniKube:
    """A subcommand with directories of its name. It is uninstalled at the end of `with`.

    kubectl reads the kubeconfig in the data directory `dev`, and plugins register in `KUBELET`.
    """

    def __init__(
        self, command: str, options: str, data: str | None = None, kubelet: Path | None = None
    ) -> None:
        self.data = HERE / (data or command)
        kubelet = kubelet or HERE / f"{command}-kubelet"
        self.arguments = [command, *options.split(), "--disable-oci", f"--images={HERE}/images"]
        self.arguments += [f"--kubelet-dir={kubelet}", "--pod-logs-dir=none"]

    def line(self, *arguments: str) -> list[str]:
        return [os.environ["PROGRAM"], *arguments, f"--data-dir={self.data}"]

    def start(self, *more: str) -> None:
        self.process = subprocess.Popen(self.line(*self.arguments, *more), stdout=subprocess.PIPE)
        assert any(line.startswith(b"mini-kube ") for line in self.process.stdout or [])

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        if failure:
            print(kubectl("get pods,events --request-timeout 10s", check=False))
        self.kill()
        subprocess.run(self.line("uninstall", "--delete-data"), check=not failure)


def server(options: str = "") -> MiniKube:
    """A server without a node, which kubectl talks to."""
    own = f"--advertise {SERVER} --listen {SERVER} --disable-agent"
    return MiniKube("server", f"{own} {options}", data="dev")


def agent() -> MiniKube:
    """The node of that server, with which plugins register."""
    join = f"--server https://{SERVER} --token-file dev/join-token"
    return MiniKube("agent", join, kubelet=KUBELET)


def run_pod(
    name: str, script: str, volume: dict[str, object] | None = None, **more: object
) -> None:
    """Creates a pod that stays after its script. The volume is at /mnt."""
    main = {"name": "main", "image": "sh", "args": ["-c", f"{script}; exec sleep 600"], **more}
    spec = {"containers": [main], "terminationGracePeriodSeconds": 1}
    if volume:
        main["volumeMounts"] = [{"name": "data", "mountPath": "/mnt"}]
        spec["volumes"] = [{"name": "data", **volume}]
    create("Pod", name, spec)


def output(pod: str) -> str:
    """Waits for the one line that a pod prints."""
    kubectl(f"wait --for condition=Ready --timeout 90s pod/{pod}")
    until(f"{pod} prints", lambda: kubectl(f"logs {pod}", check=False))
    return kubectl(f"logs {pod}").strip()
