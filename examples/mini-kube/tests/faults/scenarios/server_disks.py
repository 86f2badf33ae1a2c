"""The disk of one server is full, damaged or out of date. Pods and nodes must not notice."""

import base64
import os
import shutil
import signal
import time
from contextlib import suppress
from pathlib import Path

from harness.api import path
from harness.cluster import Cluster
from harness.daemon import Daemon
from harness.disk import disk_full, flip_bit, mount_small_disk, truncate, written_length
from harness.scenario import scenario
from harness.testbed import Options, Testbed, together
from support.waiting import CheckError

UNDISTURBED = Options(undisturbed=True)
DAMAGES = (("flipped", flip_bit), ("truncated", truncate))


def _small_disk(cluster: Cluster) -> None:
    mount_small_disk(cluster.servers[0], 256)


@scenario(Options(undisturbed=True, prepare=_small_disk))
def full_server(bed: Testbed) -> None:
    """The leader's disk is full for a while."""
    server = bed.cluster.make_leader(bed.servers[0])
    with disk_full(server):
        _store_secrets(bed, 150)
        time.sleep(20)
        bed.note(f"ready: {bed.cluster.is_ready(server)}, {_state(server)}")
        if not server.is_running():
            server.start()
            time.sleep(10)
            bed.note(f"started on the full disk, {_state(server)}")
    if not server.is_running():
        server.start()


@scenario(UNDISTURBED)
def damaged_log(bed: Testbed) -> None:
    """A flipped bit in a server's log, and a truncated log."""
    server = bed.servers[0]
    for what, damage in DAMAGES:
        _store_secrets(bed, 5, what)
        with server.killed():
            damage(_largest(server, "log/*.log"))
        _expect_refusal_or_recovery(bed, server, f"{what} log")


@scenario(UNDISTURBED)
def damaged_state(bed: Testbed) -> None:
    """A flipped bit and a truncation in files of a server's state."""
    server = bed.servers[0]
    _store_secrets(bed, 20)
    for pattern in ("state/**/*.sst", "state/**/MANIFEST-*"):
        for what, damage in DAMAGES:
            server.admin("store", "defragment")
            with server.killed(signal.SIGTERM):
                damage(_largest(server, pattern))
            _expect_refusal_or_recovery(bed, server, f"{what} {pattern}")


@scenario(UNDISTURBED)
def rotting_leader(bed: Testbed) -> None:
    """A bit flips in the state of the running leader."""
    server = bed.cluster.make_leader(bed.servers[0])
    _store_secrets(bed, 20)
    server.admin("store", "defragment")
    flip_bit(_largest(server, "state/**/*.sst"))
    time.sleep(10)
    _expect_refusal_or_recovery(bed, server, "flipped bit in the running leader")


@scenario(UNDISTURBED)
def old_copy(bed: Testbed) -> None:
    """A server starts from an old copy of its data: beside its peers, and after all were down."""
    server, copy = bed.servers[0], bed.cluster.dir / "copy"
    for what, down in (("peers run", [server]), ("peers were down", bed.servers)):
        with server.killed():
            shutil.copytree(server.data, copy)
        bed.cluster.wait_until_ready()
        time.sleep(15)
        with together(*(one.killed() for one in down)):
            server.wipe()
            copy.rename(server.data)
        bed.cluster.wait_until_ready(*bed.servers[1:])
        _expect_refusal_or_recovery(bed, server, f"old copy, {what}")


def _expect_refusal_or_recovery(bed: Testbed, server: Daemon, what: str) -> None:
    """A damaged server has to serve all data, or else to end or to say that it is not ready.

    Unless it serves all data, it is replaced.
    """
    cluster = bed.cluster
    with suppress(CheckError):
        cluster.wait_until_ready_or_ended(server, 40)
    resources = ("secrets", "configmaps", "pods")
    responses = [cluster.get(server, path(resource), timeout=20) for resource in resources]
    time.sleep(10)
    if server.is_running() and cluster.is_ready(server):
        verify_error = server.admin("store", "verify").error()
        bed.note(f"{what}: serves; verify: {verify_error or 'ok'}")
        error = next((str(one) for one in responses if one.status != 200), verify_error)
        if error is None:
            return
        bed.expect(False, f"{what}: the server is ready, but {' '.join(error.split())}")
    bed.note(f"{what}: {_state(server)}")
    cluster.replace(server)


def _store_secrets(bed: Testbed, count: int, prefix: str = "bulk") -> None:
    for number in range(count):
        data = {"data": base64.b64encode(os.urandom(150_000)).decode()}
        secret = {"metadata": {"name": f"{prefix}-{number}"}, "data": data}
        bed.cluster.api.call("POST", path("secrets"), secret)
        time.sleep(0.1)


def _largest(server: Daemon, pattern: str) -> Path:
    return max((server.data / "member").glob(pattern), key=written_length)


def _state(server: Daemon) -> str:
    return f"runs: {server.is_running()}, says: {server.last_message()}"
