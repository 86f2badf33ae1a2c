"""results.tsv, to which each test appends a line as it ends. The last line of a test counts."""

import shutil

from harness import catalogue, exceptions, kubectl
from harness.catalogue import OURS, WIDER, Test
from harness.paths import OUT, UPSTREAM

FILE = OUT / "results.tsv"
LOGS = OUT / "logs"
# Upstream's tests, by the beginning of their names.
SUITES = {
    f"Kubernetes' conformance tests of {UPSTREAM or '1.20'}": "[",
    "its other end-to-end tests": WIDER,
    "its tests of kubectl": kubectl.PREFIX,
}


def prepare(keep: bool) -> None:
    if not keep:
        shutil.rmtree(LOGS, ignore_errors=True)
        FILE.unlink(missing_ok=True)
    LOGS.mkdir(parents=True, exist_ok=True)
    FILE.touch()


def record(name: str, has_passed: bool, seconds: float, log: str) -> None:
    line = f"{'passed' if has_passed else 'FAILED'}\t{seconds:.0f} s\t{log}\t{name}\n"
    with FILE.open("a") as file:
        file.write(line)
    print(line, end="", flush=True)


def rows() -> list[list[str]]:
    return [line.split("\t") for line in FILE.read_text().splitlines()]


def passed() -> set[str]:
    return {name for name, row in {row[3]: row for row in rows()}.items() if row[0] == "passed"}


def summarize(chosen: list[Test]) -> bool:
    """Returns whether all have passed that apply."""
    names = {test.name for test in chosen}
    excluded = set(filter(exceptions.reason, names))
    names -= excluded
    good = passed() & names
    logs = {name: log for verdict, _, log, name in rows() if verdict != "passed"}
    for name in sorted(names - good):
        print(f"FAILED, see {OUT / logs[name]}: {name}" if name in logs else f"NOT RUN: {name}")
    for title, prefix in SUITES.items():
        theirs = {name for name in names if name.startswith(prefix)}
        more = sum(name.startswith(prefix) for name in excluded)
        if theirs or more:
            print(f"{title}: {len(good & theirs)} of {len(theirs)} passed, {more} more are listed")
    if ours := {name for name in names if name.startswith(OURS)}:
        later = [row.test for row in catalogue.requirements() if row.test in ours]
        print(
            f"our tests of later releases: {len(good & ours)} of {len(ours)} passed;"
            f" they stand for {sum(test in good for test in later)} of {len(later)} upstream tests"
        )
    if repeated := good & logs.keys():
        print(f"{len(repeated)} of those that passed had failed before --resume")
    return good == names
