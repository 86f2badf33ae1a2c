#!/usr/bin/env python3
"""Fails if the manual or a documented signature names an item that the API reference hides.

It reads a folder with rustdoc's JSON of each crate, hidden items included: see `.ci/rustdoc`.
"""

import json
import re
import sys
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path
from typing import Any, NamedTuple

ROOT = Path(__file__).resolve().parent.parent
CRATES = {it.stem: json.loads(it.read_text()) for it in Path(sys.argv[1]).glob("quorate*.json")}


class Item(NamedTuple):
    crate: str
    id: int

    @property
    def data(self) -> Any:  # noqa: ANN401
        return CRATES[self.crate]["index"][str(self.id)]

    @property
    def is_hidden(self) -> bool:
        return "doc(hidden)" in str(self.data["attrs"])


DEFINED = {
    (about["kind"], *about["path"]): Item(name, int(number))
    for name, crate in CRATES.items()
    for number, about in crate["paths"].items()
    if about["crate_id"] == 0 and number in crate["index"]
}
ROOTS = {name: Item(name, crate["root"]) for name, crate in CRATES.items()}


def resolve(crate: str, number: int | None) -> Item | None:
    """None for the items of others' crates."""
    if number is not None and CRATES[crate]["index"].get(str(number), {}).get("crate_id") == 0:
        return Item(crate, number)
    about = CRATES[crate]["paths"].get(str(number))
    return DEFINED.get((about["kind"], *about["path"])) if about else None


def values(tree: object, *keys: str) -> Iterator[Any]:
    """What stands under these keys, at any depth."""
    if isinstance(tree, dict):
        yield from (tree[key] for key in keys if tree.get(key) is not None)
        tree = list(tree.values())
    for child in tree if isinstance(tree, list) else ():
        yield from values(child, *keys)


def members(item: Item) -> Iterator[tuple[str, Item, bool]]:
    """Each name in a module, type or trait, its item, and whether it is shown there."""
    lists = values(item.data["inner"], "items", "impls", "variants", "fields", "tuple")
    numbers = (number for numbers in lists for number in numbers if isinstance(number, int))
    for member in filter(None, (resolve(item.crate, number) for number in numbers)):
        use, impl = (member.data["inner"].get(kind) for kind in ("use", "impl"))
        target = resolve(member.crate, use["id"]) if use else member
        if not target or (impl and impl["trait"]):
            continue
        if impl or (use and use["is_glob"]):
            yield from (
                (name, it, is_shown and not member.is_hidden)
                for name, it, is_shown in members(target)
            )
        else:
            yield (use or member.data)["name"], target, not (member.is_hidden or target.is_hidden)


def reachable(*, with_hidden: bool) -> dict[Item, set[str]]:
    """Each item with its names, bare and after that of its parent."""
    found: dict[Item, set[str]] = {root: set() for root in ROOTS.values()}
    for parent in (queue := list(found)):
        for name, item, is_shown in members(parent):
            # What derives call has the names of their attributes, and the views of pods have
            # those of k8s-openapi.
            is_namesake = name == "derive" or (parent.data["name"], name) == ("pod", "view")
            if is_shown or (with_hidden and not is_namesake):
                if item not in found:
                    queue.append(item)
                found.setdefault(item, set()).add(f"{parent.data['name']}::{name}")
                if not (with_hidden and "variant" in item.data["inner"]):
                    found[item].add(name)
    return found


def in_signatures(shown: dict[Item, set[str]]) -> Iterator[str]:
    for item, names in shown.items():
        for path in values(item.data["inner"], "resolved_path", "trait"):
            named = resolve(item.crate, path.get("id"))
            if named and named not in shown and not item.data["deprecation"]:
                yield f"{item.crate}: {max(names, key=len)} names {named.data['name']}"


def in_manual(hidden: set[str]) -> Iterator[str]:
    for page in [ROOT / "README.md", *ROOT.glob("docs/**/*.md")]:
        # These pages say what has replaced an earlier form, and so have to name it.
        if page.name.startswith("upgrade-to-"):
            continue
        text = page.read_text().split("## Deprecated names")[0]
        blocks = re.findall(r"^```rust.*?^```", text, re.MULTILINE | re.DOTALL)
        code = " ".join(blocks + re.findall(r"`([^`\n]+)`", text))
        # A single word in lower case is rarely meant as an item.
        for name in re.findall(r"\w+(?:::\w+)+|\b[A-Z]\w+|\w+_\w+", code):
            words = name.split("::")
            if hidden & {name, *map("::".join, pairwise(words))}:
                yield f"{page.relative_to(ROOT)} names {name}"


def main() -> None:
    shown, everything = reachable(with_hidden=False), reachable(with_hidden=True)
    names = set[str]().union(*shown.values())
    if not {"quorate::ClusterBuilder", "ClusterBuilder::start", "store::Store"} <= names:
        sys.exit("reference: rustdoc's JSON is missing, or has a new format")
    hidden = set[str]().union(*everything.values()) - names
    if faults := sorted({*in_signatures(shown), *in_manual(hidden)}):
        sys.exit("\n".join(f"reference: {fault}, which is not documented" for fault in faults))


if __name__ == "__main__":
    main()
