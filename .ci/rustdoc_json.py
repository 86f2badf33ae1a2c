"""The items of Quorate's crates, from a folder with rustdoc's JSON, hidden items included."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple


class Item(NamedTuple):
    crate: str
    id: int


def values(tree: object, *keys: str) -> Iterator[Any]:
    """What stands under these keys, at any depth."""
    if isinstance(tree, dict):
        yield from (tree[key] for key in keys if tree.get(key) is not None)
        tree = list(tree.values())
    for child in tree if isinstance(tree, list) else ():
        yield from values(child, *keys)


class Api:
    def __init__(self, folder: Path) -> None:
        self.crates = {it.stem: json.loads(it.read_text()) for it in folder.glob("quorate*.json")}
        self.roots = {name: Item(name, crate["root"]) for name, crate in self.crates.items()}
        self.defined = {
            (about["kind"], *about["path"]): Item(name, int(number))
            for name, crate in self.crates.items()
            for number, about in crate["paths"].items()
            if about["crate_id"] == 0 and number in crate["index"]
        }

    def __getitem__(self, item: Item) -> Any:  # noqa: ANN401
        return self.crates[item.crate]["index"][str(item.id)]

    def is_hidden(self, item: Item) -> bool:
        return "doc(hidden)" in str(self[item]["attrs"])

    def resolve(self, crate: str, number: int | None) -> Item | None:
        """None for the items of others' crates."""
        index = self.crates[crate]["index"]
        if number is not None and index.get(str(number), {}).get("crate_id") == 0:
            return Item(crate, number)
        about = self.crates[crate]["paths"].get(str(number))
        return self.defined.get((about["kind"], *about["path"])) if about else None

    def members(self, item: Item) -> Iterator[tuple[str, Item, bool]]:
        """Each name in a module, type or trait, its item, and whether it is shown there."""
        lists = values(self[item]["inner"], "items", "impls", "variants", "fields", "tuple")
        numbers = (number for numbers in lists for number in numbers if isinstance(number, int))
        for member in filter(None, (self.resolve(item.crate, number) for number in numbers)):
            use = self[member]["inner"].get("use")
            impl = self[member]["inner"].get("impl")
            target = self.resolve(member.crate, use["id"]) if use else member
            # Variants, blocks and the items of traits have the visibility "default".
            is_public = self[member]["visibility"] in ("public", "default")
            if not target or not is_public or (impl and impl["trait"]):
                continue
            if impl or (use and use["is_glob"]):
                yield from (
                    (name, it, is_shown and not self.is_hidden(member))
                    for name, it, is_shown in self.members(target)
                )
            else:
                is_shown = not (self.is_hidden(member) or self.is_hidden(target))
                yield (use or self[member])["name"], target, is_shown

    def named_by(self, item: Item) -> Iterator[Item]:
        """The types and traits in an item's signature."""
        paths = values(self[item]["inner"], "resolved_path", "trait")
        return filter(None, (self.resolve(item.crate, path.get("id")) for path in paths))
