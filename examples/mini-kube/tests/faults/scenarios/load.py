"""Load without faults."""

import time

from harness.api import has_condition, path
from harness.scenario import scenario
from harness.testbed import Options, Testbed
from support.waiting import wait_for, wait_until_resolved


@scenario(Options(undisturbed=True))
def calm(_: Testbed) -> None:
    """No faults."""
    time.sleep(30)


@scenario(Options(undisturbed=True, server_arguments=["--history", "20s"]))
def churn(bed: Testbed, rounds: str = "8") -> None:
    """churn[:ROUNDS]: 2,000 short pods; memory and open files must not grow with them."""
    daemons, usages = bed.cluster.daemons, []
    for number in range(int(rounds)):
        _run_short_pods(bed, f"churn-{number}")
        usages.append([daemon.usage() for daemon in daemons])
        bed.note(f"MiB and files after {250 * (number + 1)} pods: {[*map(tuple, usages[-1])]}")
    second_half = usages[len(usages) // 2 - 1 :]
    for place, daemon in enumerate(daemons):
        memory = [usage[place].anonymous_mib for usage in second_half]
        bed.expect(
            min(memory[-2:]) < 1.5 * memory[0] + 10,
            f"the memory of {daemon.name} grows: {memory} MiB",
        )

    def leaked_files() -> str | None:
        for place, daemon in enumerate(daemons):
            files = [usage[place].open_files for usage in usages] + [daemon.usage().open_files]
            if files[-1] >= min(files) + 20:
                return f"the open files of {daemon.name} have grown: {files}"
        return None

    # Pods that have ended are deleted at once, and agents remove their directories afterwards.
    wait_until_resolved("the last pod", leaked_files, 20)


def _run_short_pods(bed: Testbed, name: str) -> None:
    api, job = bed.cluster.api, path("jobs", name)
    api.create("jobs", name, bed.workloads.job(250, "sleep 0.5", parallelism=12))
    wait_for("250 short pods", lambda: has_condition(api.call("GET", job), "Complete"), 400)
    api.call("DELETE", job, {"propagationPolicy": "Foreground"})
    wait_for("the Job's deletion", lambda: bed.cluster.get(bed.servers[0], job).status == 404)
