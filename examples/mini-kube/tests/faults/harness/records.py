"""What the pods have written about their own runs, and the checks of that."""

from collections import Counter
from collections.abc import Sequence, Set
from dataclasses import dataclass
from itertools import combinations
from pathlib import Path

from harness.api import has_condition
from support.api import Object


@dataclass
class Run:
    """One process of the StatefulSet's pod."""

    pod_uid: str
    node: str
    first_tick: float
    last_tick: float


class Records:
    def __init__(self, directory: Path) -> None:
        self._dir = directory

    def singleton_runs(self) -> list[Run]:
        """In the order of their starts."""
        runs: dict[str, Run] = {}
        for name, uid, node, at in self._lines("ticks"):
            runs.setdefault(name, Run(uid, node, float(at), float(at))).last_tick = float(at)
        return sorted(runs.values(), key=lambda run: run.first_tick)

    def overlaps(self) -> list[str]:
        for one, other in combinations(self.singleton_runs(), 2):
            if other.first_tick < one.last_tick:
                seconds = min(one.last_tick, other.last_tick) - other.first_tick
                return [
                    f"two copies of the StatefulSet's pod ran at once for {seconds:.1f} s, "
                    f"on {one.node} and {other.node}"
                ]
        return []

    def job_failures(self, jobs: Sequence[Object], submitted: Set[str]) -> list[str]:
        """A Job succeeds as often as asked. More runs may end well only if they count as failed."""
        lines = self._lines("runs")
        starts = Counter(pod for what, _, pod in lines if what == "start")
        done = Counter(job for what, job, _ in lines if what == "done")
        by_name = {job["metadata"]["name"]: job for job in jobs}
        failures = [
            f"pod {pod} ran {count} times despite restartPolicy Never"
            for pod, count in starts.items()
            if count > 1
        ]
        failures += [f"the acknowledged Job {name} is gone" for name in submitted - by_name.keys()]
        for name, job in by_name.items():
            asked = job["spec"]["completions"]
            succeeded, failed = job["status"].get("succeeded", 0), job["status"].get("failed", 0)
            is_exact = succeeded == asked <= done[name] <= asked + failed
            if has_condition(job, "Complete") and not is_exact:
                failures.append(
                    f"Job {name} asked for {asked}, ran {done[name]} times, "
                    f"and reports {succeeded} succeeded, {failed} failed"
                )
        return failures[:3]

    def _lines(self, name: str) -> list[list[str]]:
        """The words of each complete line."""
        file = self._dir / name
        return [line.split() for line in file.read_text().split("\n")[:-1]] if file.exists() else []
