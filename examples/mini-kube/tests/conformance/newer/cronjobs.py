"""CronJobs that are due each minute, and whose Jobs do not end."""

from harness.case import READY, Case, pod
from harness.resource import labelled
from support.api import Object
from support.waiting import check, equal, eventually, expect

# Fields of the spec, and how many Jobs are left when the CronJob has been due twice.
POLICIES: dict[str, tuple[Object, range]] = {
    "suspend": ({"suspend": True}, range(1)),
    "forbid": ({"concurrencyPolicy": "Forbid"}, range(1, 2)),
    "replace": ({"concurrencyPolicy": "Replace"}, range(1, 2)),
    "allow": ({"concurrencyPolicy": "Allow"}, range(2, 9)),
}


def policy(case: Case, name: str) -> None:
    """A second CronJob, whose Jobs have no pods, shows how often the first has been due."""
    cronjobs, jobs, pods = map(case.resource, ("cronjobs", "jobs", "pods"))
    spec, counts = POLICIES[name]

    def create(name: str, spec: Object, parallelism: int) -> None:
        job = {"parallelism": parallelism, "template": pod(restartPolicy="Never")}
        template = {"metadata": {"labels": {"of": name}}, "spec": job}
        cronjobs.create(name, {"spec": spec | {"schedule": "* * * * *", "jobTemplate": template}})

    create("subject", spec, 1)
    create("clock", {}, 0)
    eventually(lambda: check(jobs.names("of=clock"), "a first Job"))
    # The name of a Job ends with the minute for which it was due.
    first = min(jobs.names("of=clock")).replace("clock", "subject")
    eventually(lambda: check(len(jobs.names("of=clock")) >= 2, "a second Job"))
    # The controller has then been through the minute, so a Job that must not come would be there.
    eventually(lambda: check(len(cronjobs.get("clock")["status"]["active"]) >= 2, "its status"))

    def settled() -> None:
        names = jobs.names("of=subject")
        check(len(names) in counts, f"{counts} Jobs, found {names}")
        active = cronjobs.get("subject").get("status", {}).get("active", [])
        equal(sorted(job["name"] for job in active), names)
        if names:
            equal(names[0] > first, name == "replace")
        running = pods.items()
        equal(len(running), len(names))
        expect(running, [READY | labelled(**{"job-name": job}) for job in names])

    eventually(settled, 50)
