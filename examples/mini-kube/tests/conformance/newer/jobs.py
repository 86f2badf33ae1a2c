"""Jobs: indexes, and the policies for failure and success."""

from harness.case import READY, Case, condition, pod, shell
from harness.resource import merged
from newer.operations import change_status, conditions
from support.api import Object
from support.waiting import equal, expect

INDEX = "batch.kubernetes.io/job-completion-index"
FOREVER = "trap 'exit 1' TERM; sleep 3600 & wait"
FIRST_SUCCEEDS = f"[ $JOB_COMPLETION_INDEX = 0 ] && exit; {FOREVER}"
ODD_FAIL = "exit $((JOB_COMPLETION_INDEX % 2 * 42))"
ON_42 = {"onExitCodes": {"operator": "In", "values": [42]}}


def job(template: Object, **spec: object) -> Object:
    template = merged(template, {"spec": {"restartPolicy": "Never"}})
    indexed = {"completionMode": "Indexed", "completions": 3, "parallelism": 3}
    return {"spec": indexed | {"template": template} | spec}


def ended(kinds: str, reason: str, **status: object) -> Object:
    """No pod is left, and there are conditions of these kinds."""
    wanted = [{"type": kind, "status": "True", "reason": reason} for kind in kinds.split()]
    idle = {"active": {None, 0}, "ready": 0, "terminating": 0}
    return {"status": idle | {"conditions": wanted} | status}


FAILED, COMPLETE = "FailureTarget Failed", "SuccessCriteriaMet Complete"
# The script of the pods, fields of the Job's spec, and its final status.
OUTCOMES: dict[str, tuple[str, Object, Object]] = {
    "fail-job": (
        "exit 42",
        {
            "completionMode": "NonIndexed",
            "parallelism": 1,
            "podFailurePolicy": {"rules": [{"action": "FailJob"} | ON_42]},
        },
        ended(FAILED, "PodFailurePolicy", failed=1),
    ),
    "backoff-limit-per-index": (
        ODD_FAIL,
        {"backoffLimitPerIndex": 1},
        ended(FAILED, "FailedIndexes", failedIndexes="1", completedIndexes="0,2", failed=2),
    ),
    "fail-index": (
        ODD_FAIL,
        {
            "backoffLimitPerIndex": 1,
            "podFailurePolicy": {"rules": [{"action": "FailIndex"} | ON_42]},
        },
        ended(FAILED, "FailedIndexes", failedIndexes="1", failed=1, succeeded=2),
    ),
    "max-failed-indexes": (
        "exit 1",
        {"parallelism": 1, "backoffLimitPerIndex": 0, "maxFailedIndexes": 1},
        ended(FAILED, "MaxFailedIndexesExceeded", failedIndexes="0,1", failed=2),
    ),
    "all-succeed": (
        "true",
        {"successPolicy": {"rules": [{"succeededCount": 3}]}},
        ended(COMPLETE, "SuccessPolicy", succeeded=3),
    ),
    "succeeded-count": (
        FIRST_SUCCEEDS,
        {"successPolicy": {"rules": [{"succeededCount": 1}]}},
        ended(COMPLETE, "SuccessPolicy", completedIndexes="0"),
    ),
    "succeeded-indexes": (
        FIRST_SUCCEEDS,
        {"successPolicy": {"rules": [{"succeededIndexes": "0"}]}},
        ended(COMPLETE, "SuccessPolicy", completedIndexes="0"),
    ),
}


def outcome(case: Case, name: str) -> None:
    script, spec, status = OUTCOMES[name]
    jobs = case.resource("jobs")
    jobs.create("work", job(pod(shell(script)), **spec))
    last = {"status": {"conditions": [{"type": {"Complete", "Failed"}, "status": "True"}]}}
    expect(jobs.wait("work", last), status)


def indexes(case: Case) -> None:
    jobs = case.resource("jobs")
    jobs.create("work", job(pod(shell("echo $JOB_COMPLETION_INDEX $(hostname)"))))
    jobs.wait("work", condition("Complete"))
    seen = [
        (one["annotations"][INDEX], one["labels"][INDEX], case.log(one["name"]))
        for one in (item["metadata"] for item in case.resource("pods").items())
    ]
    equal(sorted(seen), [(index, index, f"{index} work-{index}\n") for index in "012"])


def status(case: Case) -> None:
    jobs = case.resource("jobs")
    jobs.create("work", job(pod(), parallelism=1))
    jobs.wait("work", {"status": {"ready": 1}})
    change_status(jobs, "work", conditions())


def disruptions_are_ignored(case: Case) -> None:
    """Each first pod is evicted and fails. With a backoffLimit of 0, that would end the Job."""
    jobs, pods, maps = map(case.resource, ("jobs", "pods", "configmaps"))
    maps.create("orders", {})
    container = shell("trap 'exit 1' TERM; until [ -e /orders/end ]; do sleep 1; done")
    container["volumeMounts"] = [{"name": "orders", "mountPath": "/orders"}]
    template = pod(container, volumes=[{"name": "orders", "configMap": {"name": "orders"}}])
    rule = {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}
    jobs.create("work", job(template, backoffLimit=0, podFailurePolicy={"rules": [rule]}))
    for item in pods.wait_for_count(3, "app=main", READY):
        name = item["metadata"]["name"]
        equal(case.evict(name), 201)
        pods.wait_until_gone(name)
    maps.patch("orders", {"data": {"end": ""}})
    done = ended(COMPLETE, "CompletionsReached", succeeded=3, failed={None, 0})
    jobs.wait("work", done)
