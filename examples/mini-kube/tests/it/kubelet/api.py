"""Requests to the cluster of the kubeconfig."""

import json
import subprocess
import time
from collections.abc import Callable
from typing import Any


def kubectl(line: str, stdin: str | None = None, check: bool = True) -> str:
    words = ["kubectl", *line.split()]
    return subprocess.run(words, input=stdin, text=True, stdout=subprocess.PIPE, check=check).stdout


def get(what: str) -> dict[str, Any]:
    return dict(json.loads(kubectl(f"get {what} -o json")))


def create(kind: str, name: str, spec: object, version: str = "v1") -> None:
    manifest = {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}
    kubectl("create --validate=false -f -", json.dumps(manifest))


def reasons(name: str) -> set[str]:
    """The reasons of the events about an object."""
    events = get(f"events --field-selector involvedObject.name={name}")
    return {event["reason"] for event in events["items"]}


def until(what: str, holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + 90
    while not holds():
        assert time.monotonic() < deadline, f"never so: {what}"
        time.sleep(0.2)
