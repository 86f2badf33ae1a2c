"""Namespaces and cgroups on the host that runs the scenarios."""

import ctypes
import threading
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")

LIBC = ctypes.CDLL(None, use_errno=True)


def enter_namespace(namespace: str) -> None:
    """Moves the calling thread, or for a PID namespace its future children, into a namespace."""
    with Path(namespace).open() as file:
        if LIBC.setns(file.fileno(), 0):
            raise OSError(ctypes.get_errno(), "setns", namespace)


def in_namespace(namespace: str, function: Callable[[], T]) -> T | None:
    """Calls a function on a thread of its own in a namespace. Returns None if that is gone."""
    result: T | None = None

    def call() -> None:
        nonlocal result
        try:
            enter_namespace(namespace)
        except OSError:
            return
        result = function()

    thread = threading.Thread(target=call)
    thread.start()
    thread.join()
    return result


def cpu_hierarchy() -> Path:
    """The mount point of the cgroups that have the CPU controller."""
    mounts = [line.split() for line in Path("/proc/mounts").read_text().splitlines()]
    v1 = [mount[1] for mount in mounts if mount[2] == "cgroup" and "cpu" in mount[3].split(",")]
    v2 = [mount[1] for mount in mounts if mount[2] == "cgroup2"]
    return Path((v1 or v2)[0])
