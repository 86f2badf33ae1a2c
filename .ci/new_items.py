#!/usr/bin/env python3
"""Lists the items that the API reference shows, and that an earlier release did not have.

    .ci/new_items.py EARLIER CURRENT

Both are folders with rustdoc's JSON, as `.ci/semver` writes them. A release freezes these items.
"""

import sys
from collections import defaultdict
from pathlib import Path

from rustdoc_json import Api, Item

ItemPath = tuple[str, ...]


def paths(api: Api, *, with_hidden: bool) -> dict[Item, list[ItemPath]]:
    """Each item with all the paths by which a program can name it."""
    found: dict[Item, list[ItemPath]] = defaultdict(list)
    members: dict[Item, list[tuple[str, Item, bool]]] = {}

    def visit(item: Item, path: ItemPath, parents: frozenset[Item]) -> None:
        found[item].append(path)
        if item not in members:
            members[item] = list(api.members(item))
        for name, member, is_shown in members[item]:
            if (is_shown or with_hidden) and member not in parents:
                visit(member, (*path, name), parents | {member})

    for crate, root in api.roots.items():
        visit(root, (crate,), frozenset({root}))
    return found


def main() -> None:
    earlier = paths(Api(Path(sys.argv[1])), with_hidden=True)
    released = {path for names in earlier.values() for path in names}
    # An item that has only moved to another crate still has a released path.
    new = [
        min(names, key=lambda path: (path[0] != item.crate, len(path), path))
        for item, names in paths(Api(Path(sys.argv[2])), with_hidden=False).items()
        if released.isdisjoint(names)
    ]
    by_parent: dict[ItemPath, list[str]] = defaultdict(list)
    for *parent, name in sorted(new):
        by_parent[tuple(parent)].append(name)
    for path, names in sorted(by_parent.items()):
        print(f"new: {'::'.join(path) or 'crates'}: {', '.join(names)}")
    print(f"new: {len(new)} public items, counting each method, field and variant")


if __name__ == "__main__":
    main()
