#!/usr/bin/env -S python3 -B
"""Runs the commands of docs/operations/recovery.md as they are printed. Needs root and kubectl.

Usage: BIN=DIRECTORY recovery_page.py

Three servers and an agent have a machine of namespaces each. One loss follows the other.
"""

import os
import re
import shutil
import signal
import sys
from pathlib import Path

from harness.daemon import Daemon
from harness.machine import Outcome
from harness.network import Network
from run import PROGRAMS, temporary_network, verdict
from support.processes import mini_kube, require
from support.waiting import CheckError, wait_for

PAGE = Path(__file__).resolve().parents[4] / "docs/operations/recovery.md"
# One pod with a volume on each node.
DATABASE = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db-NODE}
spec:
  selector: {matchLabels: {app: db-NODE}}
  template:
    metadata: {labels: {app: db-NODE}}
    spec:
      nodeSelector: {kubernetes.io/hostname: NODE}
      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: file:///bin/sleep
        args: ["4711"]
        volumeMounts: [{name: data, mountPath: /mnt}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
"""
GREETER = """
apiVersion: v1
kind: Pod
metadata: {name: POD}
spec:
  nodeName: NODE
  restartPolicy: Never
  containers: [{name: main, image: "file:///bin/echo", args: [hi]}]
"""


def expect(holds: object, otherwise: str) -> None:
    if not holds:
        raise CheckError(otherwise)


class Site:
    def __init__(self, network: Network) -> None:
        self.daemons = {name: Daemon(network.add_machine(name), []) for name in "abcx"}
        sections = (text.partition("\n") for text in PAGE.read_text().split("\n## "))
        self.left = {
            title: "".join(blocks).splitlines()
            for title, _, text in sections
            if (blocks := re.findall(r"^```sh\n(.*?)^```", text, re.M | re.S))
        }

    def found(self) -> None:
        first = f"https://{self.daemons['a'].address}:6443"
        for name in "abc":
            server = self.daemons[name]
            config = f"name: {name}\nadvertise: {server.address}\ndata-dir: {server.data}\n"
            if name != "a":
                config += f"join: {first}\ntoken-file: server-token\n"
            (server.machine.dir / "server.yaml").write_text(config)
            self.start(name, "mini-kube server --config server.yaml")
            self.share(self.daemons["a"].data / "server-token")
        token = self.daemons["a"].data / "join-token"
        self.start("x", f"mini-kube agent --server {first} --token-file {token} --data-dir data")

    def share(self, file: Path) -> None:
        for daemon in self.daemons.values():
            shutil.copy(file, daemon.machine.dir)

    def start(self, name: str, line: str) -> None:
        daemon = self.daemons[name]
        daemon.arguments, logged = line.split()[1:], len(daemon.log())
        daemon.start()
        daemon.wait_until_started(logged)

    def attempt(self, name: str, line: str) -> Outcome:
        daemon, path = self.daemons[name], f"PATH={mini_kube().parent}:{os.environ['PATH']}"
        kubeconfig, home = f"KUBECONFIG={daemon.data}/kubeconfig", f"HOME={daemon.machine.dir}"
        return daemon.machine.run("env", path, kubeconfig, home, "sh", "-c", line)

    def run(self, name: str, line: str) -> str:
        outcome = self.attempt(name, line)
        expect(outcome.ok, f"{line}: {outcome.output}")
        return outcome.output

    def until(self, name: str, line: str) -> None:
        wait_for(line, lambda: self.attempt(name, line).ok)

    def follow(self, title: str) -> None:
        """Runs the commands of a section. Afterwards all servers must be one cluster."""
        print(f"    {title}", file=sys.stderr)
        for printed in self.left.pop(title):
            line, _, names = printed.partition("# on ")
            for name in names.split(" and "):
                (self.start if line.startswith("mini-kube server") else self.run)(name, line)
        for name in "abc":
            self.until(name, "[ $(mini-kube member list | grep -cE 'voter|leader') = 3 ]")
        self.until("a", "mini-kube store verify")

    def lose(self, names: str) -> None:
        for name in names:
            self.daemons[name].machine.power_off()
            self.daemons[name].wipe()
            self.daemons[name].machine.power_on()

    def stop(self, names: str) -> None:
        for name in names:
            self.daemons[name].stop(signal.SIGTERM)

    def databases(self, name: str) -> list[int]:
        processes = self.daemons[name].machine.processes()
        return [pid for pid, process in processes.items() if process.command[1:] == ["4711"]]

    def expect_running(self, names: str, before: dict[str, list[int]]) -> None:
        """These nodes run a new pod, and their databases are still the same processes."""
        for name in names:
            pod = f"new-{name}-{len(self.left)}"
            manifest = GREETER.replace("NODE", name).replace("POD", pod)
            self.run("a", f"kubectl create -f - <<END{manifest}END")
            self.until("a", f"kubectl logs {pod} | grep -x hi")
            expect(self.databases(name) == before[name], f"the database on {name} has changed")

    def expect_waiting(self, name: str) -> None:
        self.until("a", f"kubectl describe pod db-{name}-0 | grep 'is missing'")
        expect(not self.databases(name), f"the database on {name} runs without its data")


def check(site: Site) -> None:
    site.found()
    for name in site.daemons:
        site.run("a", f"kubectl create -f - <<END{DATABASE.replace('NODE', name)}END")
    site.until("a", "[ $(kubectl get pv -o yaml | grep -c local-volume-used) = 4 ]")
    before = {name: site.databases(name) for name in site.daemons}
    expect(all(len(pids) == 1 for pids in before.values()), f"the databases are {before}")
    site.run("a", "mini-kube store backup ../monday.backup")
    site.share(site.daemons["a"].machine.dir.parent / "monday.backup")
    site.run("a", "kubectl create configmap mistake")
    site.follow("Rehearse a restore")

    site.stop("abc")
    site.follow("Roll back")
    expect("mistake" not in site.run("c", "kubectl get configmaps"), "nothing was rolled back")
    site.expect_running("abcx", before)

    site.lose("a")
    site.until("b", "kubectl create configmap later-$(date +%s)")
    site.follow("One server is lost")
    site.expect_waiting("a")

    site.until("b", "kubectl get configmaps | grep later")
    site.daemons["a"].stop()
    site.lose("c")
    site.stop("b")
    site.follow("Most servers are lost")
    site.run("c", "kubectl get configmaps | grep later")
    site.expect_running("bx", before)
    site.expect_waiting("c")

    site.lose("abc")
    site.follow("All servers are lost")
    site.expect_running("x", before)
    site.expect_waiting("b")
    expect(not site.left, f"no loss leads to {list(site.left)}")

    site.stop("bc")
    refused = site.attempt("b", "mini-kube uninstall --data-dir data --delete-data")
    expect(not refused.ok and "member remove b" in refused.output, f"uninstall: {refused.output}")


def main() -> int | str:
    """Returns the exit status, or a message to exit with."""
    if "BIN" not in os.environ:
        return str(__doc__)
    require(*PROGRAMS, "kubectl")
    failures: list[str] = []
    with temporary_network("recovery-page", failures) as network:
        check(Site(network))
    print(f"recovery-page: {verdict(failures)}")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
