"""Wall clocks that jump. libfaketime offsets the clock of each program by itself."""

import time
from pathlib import Path

from harness.cluster import Cluster
from harness.daemon import Daemon
from harness.scenario import scenario
from harness.testbed import Options, Testbed


def _preload_faketime(cluster: Cluster) -> None:
    library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
    if library is None:
        raise RuntimeError("libfaketime is not installed")
    # A server whose clock is behind rightly refuses certificates that were issued just now.
    cluster.issue_peer_certificates(f"LD_PRELOAD={library}", "FAKETIME=-1d")
    for daemon in cluster.daemons:
        _set_offset(daemon, 0)
        daemon.environment.update(
            LD_PRELOAD=str(library),
            FAKETIME_TIMESTAMP_FILE=str(daemon.machine.dir / "clock"),
            FAKETIME_CACHE_DURATION="1",
            FAKETIME_DONT_FAKE_MONOTONIC="1",
            NO_FAKE_STAT="1",
        )


@scenario(Options(undisturbed=True, prepare=_preload_faketime))
def clocks(bed: Testbed) -> None:
    """Wall clocks jump: servers' by ten minutes, agents' by an hour; each server leads once."""
    for daemon, seconds in zip(bed.cluster.daemons, (600, 0, -600, 3600, -3600, 0), strict=True):
        _set_offset(daemon, seconds)
    for server in bed.servers:
        bed.cluster.make_leader(server)
        time.sleep(25)
    for agent in bed.agents:
        bed.inject(f"{agent.name} killed", agent.killed(), 1)
    time.sleep(20)


def _set_offset(daemon: Daemon, seconds: int) -> None:
    (daemon.machine.dir / "clock").write_text(f"{seconds:+d}\n")
