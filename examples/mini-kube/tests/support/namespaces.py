"""Runs a cluster apart from the machine's network and processes."""

import os
import re
import subprocess
import uuid
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TextIO

CGROUPS = Path("/sys/fs/cgroup")


@contextmanager
def isolated(command: list[str], log: TextIO | None = None) -> Iterator[subprocess.Popen[bytes]]:
    """Starts a command in new namespaces, with no way out. All that it starts ends with it."""
    cgroup = f"conformance-{uuid.uuid4().hex[:8]}"
    environment = {
        name: value
        for name, value in os.environ.items()
        if not re.search("^DOCKER_|^MINI_KUBE_|_proxy$", name, re.IGNORECASE)
    }
    unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
    init = ["bash", "-c", '"$@"; exit', "init"]  # reaps the processes that lose their parent
    environment["CGROUP"] = cgroup
    child = subprocess.Popen([*unshare, *init, *command], env=environment, stdout=log, stderr=log)
    try:
        yield child
    finally:
        child.kill()
        child.wait()
        for top in [*CGROUPS.glob(cgroup), *CGROUPS.glob(f"*/{cgroup}")]:
            for directory, _, _ in os.walk(top, topdown=False):
                with suppress(OSError):
                    Path(directory).rmdir()
