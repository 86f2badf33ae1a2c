"""Kubernetes' own suite, of version 1.20."""

import os
import re
import subprocess
from pathlib import Path
from typing import TextIO

from harness.cluster import Cluster
from harness.paths import CACHE, HERE, KUBECTL, SOURCE


def build() -> None:
    subprocess.run([HERE / "build.sh", CACHE], check=True)


def names(file: Path = SOURCE / "test/conformance/testdata/conformance.yaml") -> list[str]:
    """Of the tests in one of upstream's lists."""
    quoted = re.findall(r"^  codename: '((?:[^']|'')*)'", file.read_text(), re.M)
    return [" ".join(name.replace("''", "'").split()) for name in quoted]


def run(name: str, cluster: Cluster, log: TextIO) -> bool:
    """In a process of its own, so that a hang costs only this test. A skipped test fails."""
    focus = " +".join(map(re.escape, name.split()))
    command = [
        *("timeout", "--signal=INT", "--kill-after=20", os.environ.get("TIME_LIMIT", "600")),
        *(f"{CACHE}/bin/e2e.test", "--provider=skeleton", f"--repo-root={SOURCE}"),
        *(f"--kubeconfig={cluster.kubeconfig}", f"--kubectl-path={KUBECTL}"),
        *("--ginkgo.noColor", "--ginkgo.v", f"--ginkgo.focus={focus}"),
    ]
    # kubectl caches discovery in the home directory, by the server's address.
    environment = os.environ | {"HOME": str(cluster.directory), "GOGC": "400"}
    status = subprocess.run(command, stdout=log, stderr=log, env=environment, check=False)
    return status.returncode == 0 and "SUCCESS! -- 1 Passed" in Path(log.name).read_text()
