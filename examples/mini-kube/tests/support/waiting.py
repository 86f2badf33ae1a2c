"""Checks, and waiting for conditions."""

import json
import os
import time
from collections.abc import Callable, Iterator
from typing import TypeVar

T = TypeVar("T")

TIMEOUT_SCALE = float(os.environ.get("TIMEOUT_SCALE", "1"))

# Pods record the same clock: all machines share it.
now = time.monotonic


class CheckError(Exception):
    """The cluster does not do what it should."""


def check(condition: object, expectation: str) -> None:
    if not condition:
        raise CheckError(f"expected {expectation}")


def equal(actual: object, expected: object) -> None:
    check(actual == expected, f"{expected!r}, found {actual!r}")


def contains(actual: object, part: object) -> bool:
    """Whether all fields and items of `part` are in `actual`. A set lists alternatives."""
    if isinstance(part, dict):
        return isinstance(actual, dict) and all(
            contains(actual.get(key), value) for key, value in part.items()
        )
    if isinstance(part, list):
        items = actual if isinstance(actual, list) else []
        return all(any(contains(item, wanted) for item in items) for wanted in part)
    if isinstance(part, set):
        return any(actual == alternative for alternative in part)
    return actual == part


def expect(actual: object, part: object) -> None:
    if not contains(actual, part):
        raise CheckError(f"expected {part} in {json.dumps(actual)}")


def attempts(seconds: float, interval: float = 1) -> Iterator[None]:
    """Yields at once, and then after each interval until the time is over."""
    end = now() + seconds * TIMEOUT_SCALE
    yield
    while now() < end:
        time.sleep(interval)
        yield


def eventually(attempt: Callable[[], T], seconds: float = 180) -> T:
    """Repeats `attempt` until none of its checks fails."""
    for _ in attempts(seconds):
        try:
            return attempt()
        except CheckError as error:
            last = error
    raise CheckError(f"for {seconds * TIMEOUT_SCALE:.0f} s: {last}")


def poll(condition: Callable[[], T | None], seconds: float = 10, interval: float = 0.1) -> T | None:
    """Returns the first true result of `condition`, or None when the time is over."""
    return next(filter(None, (condition() for _ in attempts(seconds, interval))), None)


def wait_for(what: str, condition: Callable[[], T | None], seconds: float = 120) -> T:
    """Returns the first true result of `condition`."""
    if result := poll(condition, seconds, 1):
        return result
    raise CheckError(f"waited {seconds * TIMEOUT_SCALE:.0f} s for {what}")


def wait_until_resolved(after: str, problem: Callable[[], str | None], seconds: float) -> float:
    """Waits until `problem` reports nothing. Returns how long that took."""
    began = now()
    for _ in attempts(seconds, 2):
        if not (found := problem()):
            return now() - began
    raise CheckError(f"{now() - began:.0f} s after {after}, {found}")
