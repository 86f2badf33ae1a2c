"""The tests that do not pass, and why."""

import functools
import re

from harness.paths import HERE, UPSTREAM

FILE = HERE / ("exceptions-upstream.txt" if UPSTREAM else "exceptions.txt")


@functools.cache
def table() -> list[tuple[re.Pattern[str], str]]:
    """Each pattern with its reason."""
    rows = []
    for paragraph in FILE.read_text().split("\n\n"):
        lines = [line for line in paragraph.splitlines() if not line.startswith("#")]
        text = " ".join(line.strip() for line in lines if line.startswith(" "))
        rows += [(re.compile(line), text) for line in lines if not line.startswith(" ")]
    return rows


def reason(name: str) -> str | None:
    return next((text for pattern, text in table() if pattern.search(name)), None)
