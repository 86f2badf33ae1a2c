"""Waiting for conditions, and the error of a check that ends a scenario."""

import os
import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")

TIMEOUT_SCALE = float(os.environ.get("TIMEOUT_SCALE", "1"))

# Pods record the same clock: all machines share it.
now = time.monotonic


class CheckError(Exception):
    """The product does not do what it should, and the scenario cannot go on."""


def wait_for(what: str, condition: Callable[[], T | None], seconds: float = 120) -> T:
    """Returns the first true result of `condition`."""
    began = now()
    while not (result := condition()):
        if now() - began > seconds * TIMEOUT_SCALE:
            raise CheckError(f"waited {now() - began:.0f} s for {what}")
        time.sleep(1)
    return result


def wait_until_resolved(after: str, problem: Callable[[], str | None], seconds: float) -> float:
    """Waits until `problem` reports nothing. Returns how long that took."""
    began = now()
    while found := problem():
        if now() - began > seconds * TIMEOUT_SCALE:
            raise CheckError(f"{now() - began:.0f} s after {after}, {found}")
        time.sleep(2)
    return now() - began
