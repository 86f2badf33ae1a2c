"""Checks, and waiting for conditions."""

import json
import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")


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


def eventually(attempt: Callable[[], T], seconds: float = 180) -> T:
    """Repeats `attempt` until none of its checks fails."""
    end = time.monotonic() + seconds
    while True:
        try:
            return attempt()
        except CheckError as error:
            if time.monotonic() > end:
                raise CheckError(f"for {seconds} s: {error}") from None
        time.sleep(1)
