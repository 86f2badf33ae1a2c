"""The conformance tests of the programs in the folder UPSTREAM, which use Ginkgo 2."""

import json
import os
import re
import subprocess
import tempfile
from pathlib import Path
from typing import NamedTuple, TextIO

from harness import images, suite
from harness.cluster import Cluster
from harness.paths import CACHE, HERE, KUBECTL

PROGRAMS = ("e2e.test", "agnhost", "kubectl", "sample-apiserver")
E2E = CACHE / "bin/e2e.test"
NAMES = CACHE / "names.txt"
REGISTRY_LIST = CACHE / "registries.json"
# The keys of the file that KUBE_TEST_REPO_LIST names.
REGISTRIES = (
    *("promoterE2eRegistry", "buildImageRegistry", "invalidRegistry", "gcEtcdRegistry"),
    *("gcRegistry", "sigStorageRegistry", "privateRegistry", "dockerLibraryRegistry"),
    "cloudProviderGcpRegistry",
)
# For the cleanup and the report, after the time limit.
GRACE_SECONDS = 180


class Spec(NamedTuple):
    """A test in Ginkgo's report."""

    state: str
    seconds: float

    @property
    def has_passed(self) -> bool:
        return self.state == "passed"


def environment() -> dict[str, str]:
    return os.environ | {"KUBE_TEST_REPO_LIST": str(REGISTRY_LIST), "GOGC": "400"}


def prepare(folder: Path) -> None:
    """Makes the images' root directories, and asks the suite for its images and its tests."""
    if missing := [name for name in PROGRAMS if not (folder / name).is_file()]:
        raise SystemExit(f"UPSTREAM must be a folder with {', '.join(missing)}; {folder} is not")
    subprocess.run([HERE / "upstream.sh", CACHE, folder], check=True)
    if NAMES.exists():
        return
    REGISTRY_LIST.write_text(json.dumps(dict.fromkeys(REGISTRIES, images.REGISTRY.rstrip("/"))))
    offline = ["unshare", "--net", str(E2E), "--kubeconfig=none"]
    listed = subprocess.check_output([*offline, "--list-images"], env=environment())
    (CACHE / "images.txt").write_bytes(listed)
    report, log = CACHE / "dry-run.json", CACHE / "dry-run.log"
    report.unlink(missing_ok=True)
    options = ["--ginkgo.dry-run", r"--ginkgo.focus=\[Conformance\]"]
    with log.open("w") as file:
        command = [*offline, *options, f"--ginkgo.json-report={report}"]
        subprocess.run(command, stdout=file, stderr=file, env=environment(), check=False)
    if not (found := specs(report)):
        raise SystemExit(f"{folder}/e2e.test names no conformance test, see {log}")
    NAMES.write_text("\n".join(sorted(found)))


def names() -> list[str]:
    return NAMES.read_text().splitlines()


def specs(report: Path) -> dict[str, Spec]:
    """The tests that were not skipped, by name. A process that has crashed leaves no report."""
    try:
        rows = json.loads(report.read_bytes())[0]["SpecReports"] or []
    except (FileNotFoundError, json.JSONDecodeError):
        return {}
    found = {}
    for row in rows:
        if row["LeafNodeType"] == "It" and row["State"] not in ("skipped", "pending"):
            text = " ".join([*(row["ContainerHierarchyTexts"] or []), row["LeafNodeText"]])
            found[" ".join(text.split())] = Spec(row["State"], row["RunTime"] / 1e9)
    return found


def focus(name: str) -> str:
    """Ginkgo matches this against the suite's description and the test's name."""
    return r"^Kubernetes e2e suite\s+" + r"\s+".join(map(re.escape, name.split())) + r"\s*$"


def execute(tests: list[str], limit: int, cluster: Cluster, log: TextIO) -> dict[str, Spec]:
    """Runs the tests in turn in one process, for at most `limit` seconds in all."""
    with tempfile.TemporaryDirectory(dir=cluster.directory) as home:
        report = Path(home, "report.json")
        command = [
            *("timeout", "--signal=KILL", str(limit + GRACE_SECONDS)),
            *(str(E2E), "--provider=skeleton"),
            *(f"--kubeconfig={cluster.kubeconfig}", f"--kubectl-path={KUBECTL}"),
            *("--ginkgo.no-color", "--ginkgo.v", "--ginkgo.silence-skips"),
            *(f"--ginkgo.timeout={limit}s", f"--ginkgo.json-report={report}"),
            *(f"--ginkgo.focus={focus(name)}" for name in tests),
        ]
        variables = environment() | {"HOME": home}
        subprocess.run(command, stdout=log, stderr=log, env=variables, check=False)
        return {name: spec for name, spec in specs(report).items() if name in tests}


def run(name: str, cluster: Cluster, log: TextIO) -> bool:
    """A skipped test fails."""
    spec = execute([name], suite.time_limit(name), cluster, log).get(name)
    return spec is not None and spec.has_passed


def run_together(tests: list[str], cluster: Cluster, log: TextIO) -> dict[str, Spec]:
    """Leaves out the tests that did not start, or were stopped before their own time was up."""
    found = execute(tests, 2 * max(map(suite.time_limit, tests)), cluster, log)
    return {
        name: spec
        for name, spec in found.items()
        if spec.state != "timedout" or spec.seconds >= suite.time_limit(name)
    }
