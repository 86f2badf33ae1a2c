"""All tests: those of the suite, and ours."""

import functools
import importlib
import re
import traceback
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import NamedTuple, TextIO

from harness import kubectl, suite, upstream
from harness.case import Case
from harness.cluster import Cluster
from harness.paths import HERE, UPSTREAM

OURS = "newer/"
WIDER = "wider/"
# Tests that need a cluster to themselves. Those of the garbage collector fill the nodes.
SERIAL = re.compile(
    r"\[Serial\]|Garbage collector should (keep|orphan pods|not delete)"
    r"|NodeAuthorizer|has been compacted|Mount propagation|Clean up pods on node"
    r"|^newer/(operations.of:nodes|lists.after_compaction|pods.preemption)"
)


class Test(NamedTuple):
    name: str
    run: Callable[[Cluster, TextIO], bool]

    @property
    def serial(self) -> bool:
        return bool(SERIAL.search(self.name))


class Requirement(NamedTuple):
    """A row of newer/upstream.tsv."""

    release: str
    upstream: str
    test: str


def lines(file: str) -> list[str]:
    return [line for line in (HERE / file).read_text().splitlines() if line and line[0] != "#"]


def requirements() -> list[Requirement]:
    return [Requirement(*line.split("\t")) for line in lines("newer/upstream.tsv")]


def ours(name: str) -> Test:
    """The name is `newer/MODULE.FUNCTION`, and may end with `:ARGUMENT`."""
    path, *arguments = name.split(":")
    module, function = path.replace("/", ".").rsplit(".", 1)
    body = getattr(importlib.import_module(module), function)

    def run(cluster: Cluster, log: TextIO) -> bool:
        try:
            with closing(cluster.connect()) as client, ExitStack() as cleanup:
                body(Case(cluster, client, cleanup), *arguments)
        except Exception:
            traceback.print_exc(file=log)
            return False
        return True

    return Test(name, run)


def everything() -> list[Test]:
    if UPSTREAM:
        return [Test(name, functools.partial(upstream.run, name)) for name in upstream.names()]
    theirs = [Test(name, functools.partial(suite.run, name)) for name in suite.names()]
    theirs += [Test(WIDER + name, functools.partial(suite.run, name)) for name in suite.wider()]
    theirs += [Test(name, functools.partial(kubectl.run, name)) for name in kubectl.names()]
    names = sorted({row.test for row in requirements() if row.test.startswith(OURS)})
    return [*theirs, *map(ours, names)]


def matching(pattern: str) -> list[Test]:
    return [test for test in everything() if re.search(pattern, test.name)]


def untagged(name: str) -> str:
    """Tags such as `[sig-node]` change from release to release."""
    return " ".join(re.sub(r"\[.*?\]", "", name).split())


def disagreements(file: Path) -> Iterator[str]:
    """Each test in upstream's list must be in the suite or in our table, and no other in that."""
    wanted = set(map(untagged, suite.names(file)))
    listed = {row.upstream for row in requirements()}
    old = set(map(untagged, suite.names()))
    yield from (f"left out: {name}" for name in sorted(wanted - old - listed))
    yield from (f"not upstream: {name}" for name in sorted(listed - wanted))
    known = old | {test.name for test in matching(f"^{OURS}")}
    yield from (f"no such test: {row.test}" for row in requirements() if row.test not in known)
