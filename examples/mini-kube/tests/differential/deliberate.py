#!/usr/bin/env -S python3 -B
"""Checks that deliberate.toml lists each difference that a run has found.

Usage: deliberate.py DIFFERENCES.JSONL
"""

import json
import re
import sys
import tomllib
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

SHOWN = 40
ENTRIES: dict[str, dict[str, str]] = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())


def parts(line: dict[str, Any]) -> Iterator[dict[str, str]]:
    """The differences of one answer, as texts. Each warning that one side lacks is one."""
    for path, real, ours in line["differences"]:
        pairs = [(real, ours)]
        if path.endswith(".warnings") and isinstance(real, list) and isinstance(ours, list):
            pairs = [(text, "<absent>") for text in (Counter(real) - Counter(ours)).elements()]
            pairs += [("<absent>", text) for text in (Counter(ours) - Counter(real)).elements()]
        for pair in pairs:
            real, ours = (side if isinstance(side, str) else json.dumps(side) for side in pair)
            yield {"case": line["case"], "path": path, "kubernetes": real, "quorate": ours}


def explanation(part: dict[str, str]) -> str | None:
    for name, entry in ENTRIES.items():
        if all(re.search(entry[key], part[key]) for key in entry.keys() - {"reason"}):
            return name
    return None


def judge(file: Path) -> int:
    """Prints the verdict, and returns the exit status."""
    used: Counter[str] = Counter()
    faults = []
    for line in map(json.loads, file.read_text().splitlines()):
        found = [(explanation(part), part) for part in parts(line)]
        if unexplained := [part for name, part in found if not name]:
            faults.append(unexplained[0])
        else:
            used.update({name for name, _ in found if name})
    for name, count in sorted(used.items()):
        print(f"  {count:6}  {name}")
    for fault in faults[:SHOWN]:
        print("{case}, at {path}\n  Kubernetes: {kubernetes:.300}".format(**fault))
        print("  Quorate:    {quorate:.300}".format(**fault))
    print(f"{len(faults)} answers differ in a way that is not listed")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(judge(Path(sys.argv[1])) if len(sys.argv) == 2 else __doc__)
