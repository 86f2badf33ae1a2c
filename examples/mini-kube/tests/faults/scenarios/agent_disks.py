"""The disk of an agent is full, or its records are damaged."""

import time
from collections.abc import Callable
from pathlib import Path

from harness.api import path
from harness.cluster import Cluster
from harness.disk import disk_full, flip_bit, mount_small_disk, truncate
from harness.scenario import scenario
from harness.testbed import Options, Testbed


def _small_disks(cluster: Cluster) -> None:
    for agent in cluster.agents:
        mount_small_disk(agent, 64)


@scenario(Options(prepare=_small_disks))
def full_agent(bed: Testbed) -> None:
    """An agent's disk is full while pods start and end, and while the agent is restarted."""
    agent = bed.singleton_agent()
    with disk_full(agent):
        bed.note("disk full")
        time.sleep(40)
        bed.inject("agent killed", agent.killed(), 2)
        time.sleep(25)
        bed.expect(
            agent.is_running(), f"the agent does not start on a full disk: {agent.last_message()}"
        )
        bed.expect_singleton_kept("on the full disk")
        bed.cluster.api.call("DELETE", path("pods", "one-0"))
        time.sleep(20)
    if not agent.is_running():
        agent.start()


@scenario()
def damaged_journal(bed: Testbed) -> None:
    """Truncations and flipped bits in an agent's records of a running pod."""
    for what, pattern, damage in (
        ("truncated record", "journal/{}.json", truncate),
        ("truncated .task", "run/**/{}/*.task", truncate),
        ("truncated .run", "run/**/{}/*.run", truncate),
        ("flipped attempt", "journal/{}.json", _flip_near(b'"attempt":', 10)),
        ("flipped uid", "journal/{}.json", _flip_near(b'"uid":"', 21)),
        ("flipped address", "journal/{}.json", _flip_near(b'","grace_seconds', -1)),
    ):
        agent, uid = bed.singleton_agent(), bed.singleton()["metadata"]["uid"]
        with agent.killed():
            damage(max(agent.data.glob(pattern.format(uid))))
        time.sleep(15)
        bed.note(f"{what}: {len(bed.records.singleton_runs())} runs so far")
        bed.converge(f"a start with a {what}", 90)


def _flip_near(text: bytes, offset: int) -> Callable[[Path], None]:
    return lambda file: flip_bit(file, file.read_bytes().index(text) + offset)
