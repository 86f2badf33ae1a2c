"""The order of tests, and how many run at once."""

import hashlib
import re
import shutil
import threading
import time
from pathlib import Path

from harness import catalogue, results, upstream
from harness.catalogue import Test
from harness.cluster import Cluster
from harness.paths import OUT, UPSTREAM

QUEUE = OUT / "queue"
# Tests that wait for minutes start first, in this order, so that they wait while others work.
LONGEST = (
    r"cap back-off|back-off timer|token rotation|has been compacted|fail non-optional|CronJob",
    r"exists conflict between pods|should \*not\* be restarted",
    r"monotonically|failing subpath|NoExecuteTaintManager|newer/cronjobs",
    r"SchedulerPreemption|readiness probe|StatefulSet|session affinity|Aggregator|\[Slow\]",
    r"Garbage collector|Watch|ResourceQuota|Probing|Guestbook|Update Demo|DNS|newer/jobs",
)
# So many tests run at once even on a busy machine.
MIN_JOBS = 3
# The share of time for which the CPUs must be idle if a further test is to start. Without that
# margin, tests miss their deadlines.
MIN_IDLE = 0.1
SAMPLE_SECONDS = 0.5
# A start of the suite in UPSTREAM costs more CPU than most of its tests, so one process runs up to
# so many of them in turn.
MAX_BATCH = 10 if UPSTREAM else 1
# No batch has more than this share of the waiting tests, so that the last ones run side by side.
MAX_BATCH_SHARE = 0.1
# Tests of the first ranks of LONGEST are in no batch.
UNBATCHED_RANKS = 3


def key(test: Test) -> str:
    return hashlib.sha256(test.name.encode()).hexdigest()[:8]


def position(test: Test) -> tuple[int, str]:
    """By hash within a rank, which spreads tests that load the same part of the cluster."""
    ranks = (rank for rank, pattern in enumerate(LONGEST) if re.search(pattern, test.name))
    return next(ranks, len(LONGEST)), key(test)


def idle_share() -> float:
    """Of the CPUs' time, during the next moment. Processes of low priority count as idle."""

    def ticks() -> list[int]:
        return [int(count) for count in Path("/proc/stat").read_text().split()[1:9]]

    before = ticks()
    time.sleep(SAMPLE_SECONDS)
    spent = [after - earlier for after, earlier in zip(ticks(), before, strict=True)]
    return (spent[1] + spent[3]) / max(sum(spent), 1)


class Queue:
    """A directory with a file for each test. A cluster takes a test by deleting its file."""

    @staticmethod
    def fill(tests: list[Test]) -> None:
        shutil.rmtree(QUEUE, ignore_errors=True)
        QUEUE.mkdir()
        for test in tests:
            (QUEUE / key(test)).touch()

    def __init__(self, serial: bool) -> None:
        tests = (test for test in catalogue.matching("") if test.serial == serial)
        self.all = sorted(tests, key=position)
        self.tests = iter(self.all)

    def take(self) -> Test | None:
        for test in self.tests:
            try:
                (QUEUE / key(test)).unlink()
            except FileNotFoundError:
                continue
            return test
        return None

    def take_batch(self) -> list[Test]:
        if not (first := self.take()):
            return []
        if MAX_BATCH == 1 or position(first)[0] < UNBATCHED_RANKS:
            return [first]
        waiting = sum((QUEUE / key(test)).exists() for test in self.all)
        size = min(MAX_BATCH, int(waiting * MAX_BATCH_SHARE))
        return [first, *filter(None, (self.take() for _ in range(size - 1)))]

    def work(self, cluster: Cluster, jobs: int) -> None:
        """Runs tests until none is left."""
        running: list[threading.Thread] = []
        while True:
            idle = idle_share()
            running = [thread for thread in running if thread.is_alive()]
            if len(running) >= (jobs if idle >= MIN_IDLE else min(jobs, MIN_JOBS)):
                continue
            if not (batch := self.take_batch()):
                break
            running.append(threading.Thread(target=run_batch, args=(batch, cluster), daemon=True))
            running[-1].start()
        for thread in running:
            thread.join()


def run_batch(tests: list[Test], cluster: Cluster) -> None:
    """A test that its batch leaves without a verdict runs alone."""
    log, verdicts = results.LOGS / f"batch-{key(tests[0])}-{time.time():.0f}.log", {}
    if len(tests) > 1:
        names = [test.name for test in tests]
        with log.open("w") as file:
            print(*names, f"on the cluster in {cluster.directory}", sep="\n", file=file, flush=True)
            verdicts = upstream.run_together(names, cluster, file)
    for name, verdict in verdicts.items():
        results.record(name, verdict.has_passed, verdict.seconds, str(log.relative_to(OUT)))
    for test in tests:
        if test.name not in verdicts:
            run(test, cluster)


def run(test: Test, cluster: Cluster) -> None:
    log, began = results.LOGS / f"{key(test)}.log", time.monotonic()
    with log.open("w") as file:
        print(f"{test.name}\non the cluster in {cluster.directory}", file=file, flush=True)
        has_passed = test.run(cluster, file)
    results.record(test.name, has_passed, time.monotonic() - began, str(log.relative_to(OUT)))
