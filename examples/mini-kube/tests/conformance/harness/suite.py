"""Kubernetes' own suite, of version 1.20."""

import os
import re
import subprocess
from pathlib import Path
from typing import TextIO
from xml.etree import ElementTree

from harness.cluster import Cluster
from harness.paths import CACHE, HERE, KUBECTL, SOURCE

# A few names stand for more than one test.
PASSED = re.compile(r"SUCCESS! -- [1-9]\d* Passed")
AGGREGATOR = (
    "[sig-api-machinery] Aggregator Should be able to support the 1.17 Sample API Server"
    " using the current Aggregator [Conformance]"
)


def build(pattern: str | None = None) -> None:
    """Builds the suite, and the programs that the tests matching `pattern` run."""
    needs_sample = pattern is not None and re.search(pattern, AGGREGATOR)
    flags = ["--sample-apiserver"] if needs_sample else []
    subprocess.run([HERE / "build.sh", CACHE, *flags], check=True)


def names(file: Path = SOURCE / "test/conformance/testdata/conformance.yaml") -> list[str]:
    """Of the tests in one of upstream's lists."""
    quoted = re.findall(r"^  codename: '((?:[^']|'')*)'", file.read_text(), re.M)
    return [" ".join(name.replace("''", "'").split()) for name in quoted]


def wider() -> list[str]:
    """The names of the tests that are not on the conformance list, from a dry run."""
    cases = ElementTree.parse(CACHE / "junit_01.xml").iter("testcase")
    found = {" ".join(case.attrib["name"].split()) for case in cases}
    return sorted(name for name in found if "[Conformance]" not in name)


def time_limit(name: str) -> int:
    """In seconds. One test waits for ten minutes to see that a pod is not scheduled."""
    return int(os.environ.get("TIME_LIMIT", "900")) * (4 if "[Slow]" in name else 1)


def run(name: str, cluster: Cluster, log: TextIO) -> bool:
    """In a process of its own, so that a hang costs only this test. A skipped test fails."""
    focus = " +".join(map(re.escape, name.split())) + " *$"
    command = [
        *("timeout", "--signal=INT", "--kill-after=20", str(time_limit(name))),
        *(f"{CACHE}/bin/e2e.test", "--provider=skeleton", f"--repo-root={SOURCE}"),
        *(f"--kubeconfig={cluster.kubeconfig}", f"--kubectl-path={KUBECTL}"),
        *("--ginkgo.noColor", "--ginkgo.v", f"--ginkgo.focus={focus}"),
    ]
    # kubectl caches discovery in the home directory, by the server's address. It does not refresh
    # that for an unknown short name, which one test uses.
    home = cluster.directory / ("explain" if "kubectl explain" in name else "")
    environment = os.environ | {"HOME": str(home), "GOGC": "400"}
    status = subprocess.run(command, stdout=log, stderr=log, env=environment, check=False)
    return status.returncode == 0 and bool(
        PASSED.search(Path(log.name).read_text(errors="replace"))
    )
