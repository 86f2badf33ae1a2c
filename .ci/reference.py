#!/usr/bin/env python3
"""Fails if the manual or a documented signature names an item that the API reference hides.

It also fails if a signature of the runtime names a type that its users cannot import from it.

It reads a folder with rustdoc's JSON of each crate, hidden items included: see `.ci/rustdoc`.
"""

import re
import sys
from collections.abc import Iterable, Iterator
from itertools import pairwise
from pathlib import Path

from rustdoc_json import Api, Item

ROOT = Path(__file__).resolve().parent.parent
API = Api(Path(sys.argv[1]))
# Only the users of `quorate` need `Keyring::to_encryption`.
FOR_THE_API_SERVER = {"Encryption"}
# In the manual, these are kinds of Kubernetes, and not the hidden types of the same name.
KINDS = {"Eviction"}


def reachable(roots: Iterable[Item], *, with_hidden: bool) -> dict[Item, set[str]]:
    """Each item with its names, bare and after that of its parent."""
    found: dict[Item, set[str]] = {root: set() for root in roots}
    for parent in (queue := list(found)):
        for name, item, is_shown in API.members(parent):
            # What derives call has the names of their attributes, and the views of pods have
            # those of k8s-openapi.
            is_namesake = name == "derive" or (API[parent]["name"], name) == ("pod", "view")
            if is_shown or (with_hidden and not is_namesake):
                if item not in found:
                    queue.append(item)
                found.setdefault(item, set()).add(f"{API[parent]['name']}::{name}")
                if not (with_hidden and "variant" in API[item]["inner"]):
                    found[item].add(name)
    return found


def in_signatures(shown: dict[Item, set[str]]) -> Iterator[str]:
    for item, names in shown.items():
        for named in API.named_by(item):
            if named not in shown:
                yield f"{item.crate}: {max(names, key=len)} names {API[named]['name']}"


def unnameable() -> Iterator[str]:
    """Leaves out the crates that the runtime re-exports whole, and the causes within errors."""
    root = API.roots["quorate_runtime"]
    shown = reachable([root], with_hidden=False)
    own = [it for _, it, is_shown in API.members(root) if is_shown and it not in API.roots.values()]
    for item, names in reachable(own, with_hidden=False).items():
        if "function" not in API[item]["inner"]:
            continue
        for named in API.named_by(item):
            if named not in shown and API[named]["name"] not in FOR_THE_API_SERVER:
                yield f"quorate_runtime does not export {API[named]['name']}, of {max(names)}"


def in_manual(hidden: set[str]) -> Iterator[str]:
    for page in [ROOT / "README.md", *ROOT.glob("docs/**/*.md")]:
        text = page.read_text()
        blocks = re.findall(r"^```rust.*?^```", text, re.MULTILINE | re.DOTALL)
        code = " ".join(blocks + re.findall(r"`([^`\n]+)`", text))
        # A single word in lower case is rarely meant as an item.
        for name in re.findall(r"\w+(?:::\w+)+|\b[A-Z]\w+|\w+_\w+", code):
            words = name.split("::")
            if hidden & {name, *map("::".join, pairwise(words))}:
                yield f"{page.relative_to(ROOT)} names {name}"


def main() -> None:
    shown = reachable(API.roots.values(), with_hidden=False)
    everything = reachable(API.roots.values(), with_hidden=True)
    names = set[str]().union(*shown.values())
    if not {"quorate::ClusterBuilder", "ClusterBuilder::start", "store::Store"} <= names:
        sys.exit("reference: rustdoc's JSON is missing, or has a new format")
    hidden = set[str]().union(*everything.values()) - names - KINDS
    if faults := sorted({*in_signatures(shown), *in_manual(hidden)}):
        sys.exit("\n".join(f"reference: {fault}, which is not documented" for fault in faults))
    if faults := sorted(set(unnameable())):
        sys.exit("\n".join(f"reference: {fault}" for fault in faults))


if __name__ == "__main__":
    main()
