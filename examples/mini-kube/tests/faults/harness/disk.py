"""Full disks and damaged files."""

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from harness.daemon import Daemon

MIB = 1 << 20
MAX_DISK_MIB = 512


def mount_small_disk(daemon: Daemon, mib: int) -> None:
    daemon.data.mkdir()
    options = f"size={mib}m,mode=700"
    daemon.machine.check_output("mount", "-t", "tmpfs", "-o", options, "disk", daemon.data)


@contextmanager
def disk_full(daemon: Daemon) -> Iterator[None]:
    """Fills a disk of `mount_small_disk`, and refuses to fill any other."""
    ballast = daemon.machine.view(daemon.data) / "ballast"
    if shutil.disk_usage(ballast.parent).total > MAX_DISK_MIB * MIB:
        raise RuntimeError(f"{daemon.data} is not on a small disk")
    with suppress(OSError), ballast.open("wb", buffering=0) as file:
        for _ in range(MAX_DISK_MIB):
            file.write(bytes(MIB))
    yield
    ballast.unlink()


def written_length(file: Path) -> int:
    """Without the space that is only preallocated."""
    return len(file.read_bytes().rstrip(b"\0"))


def flip_bit(file: Path, offset: int | None = None) -> None:
    """By default in the middle of what was written."""
    at = written_length(file) // 2 if offset is None else offset
    with file.open("r+b") as opened:
        byte = os.pread(opened.fileno(), 1, at)[0]
        os.pwrite(opened.fileno(), bytes([byte ^ 1]), at)


def truncate(file: Path) -> None:
    """To half of what was written."""
    os.truncate(file, written_length(file) // 2)
