#!/usr/bin/env -S python3 -B
"""Runs Kubernetes' own tests, and ours of what joined its conformance suite later. Needs root.

Usage: BIN=DIRECTORY run.py [--resume] [REGEX]    runs the tests whose names match
       run.py --list                              names all tests, and why some are not run
       run.py --check CONFORMANCE.YAML            compares newer/upstream.tsv with upstream's list

  --resume         keep the results of the last run, and run only what has not passed in it
  BIN              the directory that contains mini-kube
  EXECUTOR         what runs the pods: `oci` or `docker` [oci]
  FORM             `server`, with two agents, or `dev` [server]
  JOBS             how many tests run at once at most; fewer do while the CPUs are busy
                   [24, or 12 with UPSTREAM]
  SERIAL_CLUSTERS  how many further clusters run the tests that need one to themselves [3]
  OUT              the directory of results and logs [`run` in the cache]
  REAL             the directory of Kubernetes' servers, to run the tests `cmd/` against those
  TIME_LIMIT       seconds after which a test is stopped; four times as many if `[Slow]` [900]
  UPSTREAM         a folder with e2e.test, agnhost, kubectl and sample-apiserver of Kubernetes 1.36,
                   to run the conformance tests of that release instead
"""

import os
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path

from harness import catalogue, exceptions, kubectl, results, suite, upstream
from harness.cluster import EXECUTOR, Cluster
from harness.paths import OUT, UPSTREAM
from harness.scheduling import Queue
from support.namespaces import isolated
from support.processes import require

PROGRAMS = ("ip", "mount", "openssl", "tar", "timeout", "unshare")
RUNTIMES = {"oci": "crun or runc", "docker": "dockerd"}
PARALLEL = "parallel"


def prepare(pattern: str | None = None) -> None:
    if UPSTREAM:
        upstream.prepare(Path(UPSTREAM))
    else:
        suite.build(pattern)


def serve(name: str) -> None:
    """Starts a cluster in this process's namespaces, and runs tests of the queue on it."""
    cluster = Cluster(OUT / "clusters" / name)
    if name == PARALLEL:
        Queue(serial=False).work(cluster, int(os.environ.get("JOBS", "12" if UPSTREAM else "24")))
    else:
        Queue(serial=True).work(cluster, 1)


def run(pattern: str, resume: bool) -> bool:
    """Returns whether all tests that match have passed."""
    chosen = catalogue.matching(pattern)
    if not chosen:
        sys.exit(f"the name of no test matches {pattern}")
    results.prepare(keep=resume)
    passed = results.passed()
    due = [test for test in chosen if test.name not in passed and not exceptions.reason(test.name)]
    Queue.fill(due)
    serial = sum(test.serial for test in due)
    clusters = min(serial, int(os.environ.get("SERIAL_CLUSTERS", "3")))
    names = [PARALLEL] * (serial < len(due)) + [f"serial-{n + 1}" for n in range(clusters)]
    print(f"{len(due)} tests; results and logs are in {OUT}", flush=True)
    began = time.monotonic()
    with ExitStack() as stack:
        command = [sys.executable, "-B", __file__, "--cluster"]
        for child in [stack.enter_context(isolated([*command, name])) for name in names]:
            child.wait()
    print(f"\nafter {time.monotonic() - began:.0f} s")
    return results.summarize(chosen)


def main(arguments: list[str]) -> int | str:
    """Returns the exit status, or a message to exit with."""
    match arguments:
        case ["--cluster", name]:
            serve(name)
            return 0
        case ["--kubectl", function]:
            kubectl.serve(function)
            return 0
        case ["--list"]:
            prepare()
            for test in catalogue.matching(""):
                print(*filter(None, [test.name, exceptions.reason(test.name)]), sep="\t")
            return 0
        case ["--check", file] if not UPSTREAM:
            suite.build()
            return "\n".join(catalogue.disagreements(Path(file))) or 0
    patterns = [argument for argument in arguments if argument != "--resume"]
    if "BIN" not in os.environ or len(patterns) > 1 or "".join(patterns).startswith("-"):
        return str(__doc__)
    if EXECUTOR not in RUNTIMES:
        return "EXECUTOR must be oci or docker"
    # For the suite of 1.20, build.sh installs nft.
    require(*PROGRAMS, RUNTIMES[EXECUTOR], *(["nft"] if UPSTREAM else []))
    prepare("".join(patterns))
    return 0 if run("".join(patterns), resume="--resume" in arguments) else 1


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except subprocess.CalledProcessError as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        sys.exit("interrupted; --resume continues")
