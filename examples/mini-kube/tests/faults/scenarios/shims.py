"""The shim of the StatefulSet's pod fails."""

import time
from collections.abc import Iterator
from contextlib import contextmanager

from harness.api import path
from harness.daemon import Daemon
from harness.scenario import scenario
from harness.testbed import Testbed
from harness.workloads import SINGLETON


@scenario()
def kill_shim(bed: Testbed) -> None:
    """kill -9 of a pod's shim, of shim and reaper, and of both with the agent."""
    for what, count in (("shim", 1), ("shim and reaper", 2)):
        bed.note(f"{what} killed")
        _kill(bed.singleton_agent(), count)
        time.sleep(10)
        bed.converge()
    agent = bed.singleton_agent()
    with agent.killed():
        bed.note("agent, shim and reaper killed")
        _kill(agent, 2)
        time.sleep(5)


@scenario()
def pause_shim(bed: Testbed) -> None:
    """SIGSTOP of a pod's shim; meanwhile the pod is deleted and the agent restarted."""
    api, agent = bed.cluster.api, bed.singleton_agent()
    with _shim_paused(agent):
        api.call("DELETE", path("pods", "one-0"))
        bed.inject("shim paused, agent killed", agent.killed(), 2)
        spec = {**bed.workloads.job(1)["template"]["spec"], "nodeName": agent.name}
        metadata = {"name": "beside", "labels": {"app": "job"}}
        api.call("POST", path("pods"), {"metadata": metadata, "spec": spec})
        time.sleep(60)
        phase = api.call("GET", path("pods", "beside"))["status"]["phase"]
        bed.expect(
            phase == "Succeeded",
            f"because of one paused shim, a new pod on its node is {phase} after 60 s",
        )
    api.call("DELETE", path("pods", "beside"))


def _shim_and_reaper(agent: Daemon) -> list[int]:
    """The process IDs of the shim and of its child, the reaper."""
    processes = agent.machine.processes()
    uid = next(one.environment["POD"] for one in processes.values() if SINGLETON in one.command)
    return sorted(
        pid
        for pid, process in processes.items()
        if "quorate-shim" in process.command and uid in process.command[-1]
    )


def _kill(agent: Daemon, count: int) -> None:
    shim, *reaper = _shim_and_reaper(agent)[:count]
    # Neither may react to the other's death: a reaper without its shim exits by itself.
    agent.machine.check_output("kill", "-STOP", shim)
    agent.machine.check_output("kill", "-KILL", *reaper, shim)


@contextmanager
def _shim_paused(agent: Daemon) -> Iterator[None]:
    shim = _shim_and_reaper(agent)[0]
    agent.machine.check_output("kill", "-STOP", shim)
    yield
    # The agent may have killed it.
    agent.machine.run("kill", "-CONT", shim)
