#!/usr/bin/env -S python3 -B
"""Runs WASI's test suite with its own runner, each test as a pod of mini-kube. Needs root.

Usage: BIN=DIRECTORY run.py SUITE [REGEX]

  SUITE  a checkout of the branch prod/testsuite-base of WebAssembly/wasi-testsuite
  REGEX  runs only the tests whose names match
  BIN    the directory that contains mini-kube, built with the feature `wasm`

The suite's runner needs Python 3.12, with the packages colorama and requests.
"""

import json
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))  # for `support`

from relay import in_background
from support.namespaces import isolated
from support.processes import Launcher, mini_kube, require, run
from support.waiting import wait_for

HERE = Path(__file__).resolve().parent


def copy_tests(suite: Path, pattern: str, work: Path) -> list[Path]:
    """Returns folders that have only the tests that match."""

    def unwanted(_: str, names: list[str]) -> list[str]:
        modules = [name for name in names if name.endswith(".wasm")]
        return [name for name in modules if not re.search(pattern, name.removesuffix(".wasm"))]

    return [
        shutil.copytree(folder, work / folder.relative_to(suite), symlinks=True, ignore=unwanted)
        for folder in sorted(suite.glob("tests/*/testsuite/*/"))
    ]


def deny_all_names(server: socket.socket) -> None:
    """Some tests expect a name not to exist. Answers each query with itself, as NXDOMAIN."""
    while True:
        query, client = server.recvfrom(4096)
        server.sendto(query[:2] + b"\x81\x83" + query[4:], client)


def start_cluster(launcher: Launcher) -> None:
    resolver = launcher.folder / "resolv.conf"
    resolver.write_text("nameserver 127.0.0.1\n")
    run("ip", "link", "set", "lo", "up")
    run("mount", "--bind", resolver, "/etc/resolv.conf")
    run("mount", "--types", "tmpfs", "tmpfs", "/run")
    names = socket.socket(type=socket.SOCK_DGRAM)
    names.bind(("127.0.0.1", 53))
    in_background(deny_all_names, names)
    options = ["--tls", "--data-dir=data", "--pod-networks", "--host-path", launcher.folder]
    log = launcher.start(mini_kube(), "dev", *options)
    wait_for("mini-kube to start", lambda: "export KUBECONFIG" in log.read_text())
    os.environ["KUBECONFIG"] = str(launcher.folder / "data/kubeconfig")


def report(results: Path) -> bool:
    """Returns whether exactly those tests have failed that are known to."""
    known = tomllib.loads((HERE / "failures.toml").read_text())
    tests = [
        test for suite in json.loads(results.read_text())["results"] for test in suite["tests"]
    ]
    as_expected = bool(tests)
    passed = 0
    for test in sorted(tests, key=lambda test: test["name"]):
        name = test["name"]
        has_passed = test["executed"] and not test["failures"]
        passed += has_passed
        as_expected &= has_passed != (name in known)
        if not has_passed:
            print(f"FAILED {name}:", known.get(name) or "\n".join(test["failures"]) or "skipped")
        elif name in known:
            print(f"{name} passes: remove it from failures.toml")
    print(f"{passed} of {len(tests)} tests pass")
    return as_expected


def run_suite(suite: Path, pattern: str, work: Path) -> bool:
    results = work / "results.json"
    command: list[str | Path] = [sys.executable, "-B", "-m", "wasi_test_runner", "--disable-colors"]
    command += ["--runtime-adapter", HERE / "adapter.py", "--json-output-location", results]
    command += ["--test-suite", *copy_tests(suite, pattern, work)]
    with Launcher(work) as launcher:
        start_cluster(launcher)
        paths = {"BIN": str(mini_kube().parent), "PYTHONPATH": str(suite / "test-runner")}
        subprocess.run(command, cwd=work, env=os.environ | paths, check=False)
    return results.exists() and report(results)


def main(arguments: list[str]) -> int | str:
    """Returns the exit status, or a message to exit with."""
    match arguments:
        case ["--isolated", work, suite, *pattern]:
            return 0 if run_suite(Path(suite).resolve(), "".join(pattern), Path(work)) else 1
        case [suite] | [suite, _] if "BIN" in os.environ and Path(suite, "test-runner").is_dir():
            require("ip", "kubectl", "mount", "setpriv", "unshare")
            with (
                tempfile.TemporaryDirectory(prefix="wasi-") as work,
                isolated([sys.executable, "-B", __file__, "--isolated", work, *arguments]) as child,
            ):
                return child.wait()
    return str(__doc__)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
