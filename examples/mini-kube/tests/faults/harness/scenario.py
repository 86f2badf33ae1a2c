"""The registry of scenarios."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import TypeVar

from harness.testbed import Options

# Takes a `Testbed`, and the words that follow the scenario's name after colons.
Function = Callable[..., None]
F = TypeVar("F", bound=Function)


@dataclass(frozen=True)
class Scenario:
    function: Function
    options: Options
    summary: str


SCENARIOS: dict[str, Scenario] = {}


def scenario(options: Options | None = None) -> Callable[[F], F]:
    """Registers a function under its name with hyphens, and its docstring as the summary."""

    def register(function: F) -> F:
        summary = function.__doc__ or ""
        name = function.__name__.replace("_", "-")
        SCENARIOS[name] = Scenario(function, options or Options(), summary)
        return function

    return register
