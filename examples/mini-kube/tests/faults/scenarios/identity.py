"""Nodes that are deleted, reinstalled or cloned."""

import shutil
import time

from harness.api import path
from harness.scenario import scenario
from harness.testbed import Testbed
from support.waiting import now, wait_for


@scenario()
def deleted_node(bed: Testbed) -> None:
    """A node is deleted while it is off, a new one gets its pod addresses, and it returns."""
    api, old, new = bed.cluster.api, bed.singleton_agent(), bed.cluster.new_agent("w")
    with old.powered_off():
        addresses = api.call("GET", path("nodes", old.name))["spec"]["podCIDR"]
        api.call("DELETE", path("nodes", old.name))
        # The cluster draws a free range at random; this spares the wait for the draw to hit.
        api.create("nodes", new.name, {"podCIDR": addresses, "podCIDRs": [addresses]})
        new.arguments += ["--token", bed.servers[0].admin("token", "create", "--node", "w").output]
        new.start()
        bed.agents.append(new)
        wait_for("the new node", lambda: new.name in api.ready_nodes())
        time.sleep(50)
        wait_for(
            "a successor of the deleted node's pod",
            lambda: bed.records.singleton_runs()[-1].node != old.name,
        )
    time.sleep(20)
    bed.note(f"the old agent says: {old.last_message()}")


@scenario()
def lost_agent_disk(bed: Testbed) -> None:
    """A machine comes back with an empty disk, and joins again under its name."""
    agent = bed.singleton_agent()
    with agent.powered_off():
        agent.wipe()
    time.sleep(10)
    if not agent.is_running():
        bed.note(f"with the first token: {agent.last_message()}")
        bed.cluster.api.call("DELETE", path("nodes", agent.name))
        agent.start()


@scenario()
def twin_agents(bed: Testbed) -> None:
    """A second machine uses a running node's name: with the common token, then as its clone."""
    agent = bed.singleton_agent()
    twin = bed.cluster.new_agent("twin", agent.name)
    twin.start()
    time.sleep(10)
    bed.expect(not twin.is_running(), "a second agent has joined under the name of a running node")
    bed.note(f"with the common token: {twin.last_message()}")
    twin.stop()
    for file in ("node.pem", "pod-addresses"):
        shutil.copy(agent.data / file, twin.data)
    began = now()
    twin.start()
    time.sleep(40)
    bed.note(
        f"with a copy, runs: {twin.is_running()}, says: {twin.last_message()}; "
        f"requests to the Service: {bed.monitor.web.errors(began)}"
    )
    twin.machine.power_off()
