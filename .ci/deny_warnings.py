#!/usr/bin/env python3
"""Runs a command of cargo, and fails if the compiler or cargo warns of anything.

    .ci/deny_warnings.py cargo build --workspace

Unlike `--deny warnings`, this changes no flag of the compiler, so other commands reuse the build.
"""

import json
import subprocess
import sys


def show(line: str) -> bool:
    """Prints a line of cargo's output for people, and returns whether it is a warning."""
    if not line.startswith("{"):
        # Cargo's own warnings, as of an unused key in a manifest, are plain text.
        print(line, end="", flush=True)
        return line.startswith("warning:") and "spurious network error" not in line
    event = json.loads(line)
    if event["reason"] != "compiler-message":
        return False
    print(event["message"]["rendered"], end="", flush=True)
    return bool(event["message"]["level"] == "warning")


def main() -> int:
    command = [*sys.argv[1:], "--message-format=json", "--color=never"]
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as cargo:
        warnings = sum(show(line) for line in cargo.stdout or ())
    if warnings:
        print(f"error: warnings are not allowed, and there are {warnings} above")
        return 1
    return cargo.returncode


if __name__ == "__main__":
    sys.exit(main())
