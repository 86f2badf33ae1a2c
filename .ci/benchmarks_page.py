#!/usr/bin/env -S python3 -B
"""Runs the commands of docs/reference/benchmarks.md, and writes their figures into its tables.

Usage: BIN=DIRECTORY benchmarks_page.py [WORD...]
       COMMAND | benchmarks_page.py -

Benches print rows in Markdown. In each table that directly follows a block of commands, a row
gets the cells that were printed under its name.

The output of each command is kept for this build and this machine, so a run that has failed
goes on where it stopped. With words, only the commands that contain one of them run, and anew.
The page is written only when all commands have an output.

With `-`, it runs nothing, and writes only the tables that its input has figures for.
"""

import hashlib
import os
import re
import shlex
import socket
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
PAGE = ROOT / "docs/reference/benchmarks.md"
SECTION = re.compile(
    r"```sh\n(?P<commands>(?:make .*\n)+)```\n\n(?:\|.*\n){2}(?P<rows>(?:\|.*\n)+)"
)
# A figure that is negative, or whose range begins below zero.
NEGATIVE = re.compile(r"(^|\()-\d")


def cells(row: str) -> tuple[str, ...]:
    return tuple(cell.strip() for cell in row.split("|")[1:-1])


def above_noise(figure: str) -> str:
    """The figure, unless it is an added cost that some round has measured as less than nothing.

    >>> [above_noise(it) for it in ("2 ms (1 to 3)", "3 % (-14 to 27)", "-0.7 us", "1.0-2")]
    ['2 ms (1 to 3)', 'below the noise', 'below the noise', '1.0-2']
    """
    return "below the noise" if NEGATIVE.search(figure) else figure


def filled(page: str, output: str) -> str:
    r"""The page with the figures of the output. No earlier figure stays.

    >>> page = "```sh\nmake bench\n```\n\n| | ours | peer |\n|---|--:|--:|\n| get | 1 | 2 |\n"
    >>> filled(page, "noise\n| put | 4 |\n 12 s: | get   | 3 ms |\n").splitlines()[-1]
    '| get | 3 ms |  |'
    >>> filled("| by hand | |\n|---|---|\n| get | 1 |\n", "| get | 3 |").splitlines()[-1]
    '| get | 1 |'
    >>> filled(page, "| put | 4 |")
    Traceback (most recent call last):
    SystemExit: 0 figures have the name 'get'
    >>> filled(page, "| get | 3 |\n| get | 4 |")
    Traceback (most recent call last):
    SystemExit: 2 figures have the name 'get'
    """
    printed = {cells(line) for line in output.splitlines()}

    def new_row(row: str) -> str:
        old = cells(row)
        found = [figure for figure in printed if figure[:1] == old[:1]]
        if len(found) != 1:
            raise SystemExit(f"{len(found)} figures have the name {old[0]!r}")
        name, *figures = found[0]
        padding = [""] * (len(old) - len(found[0]))
        return f"| {' | '.join([name, *map(above_noise, figures), *padding])} |\n"

    def new_section(section: re.Match[str]) -> str:
        rows = section["rows"]
        return section[0].removesuffix(rows) + "".join(map(new_row, rows.splitlines()))

    return SECTION.sub(new_section, page)


def partly_filled(page: str, output: str) -> str:
    r"""Like `filled`, but a table stays as it is if the output has none of its figures.

    >>> page = "```sh\nmake bench\n```\n\n| | ours |\n|---|--:|\n| get | 1 |\n"
    >>> [partly_filled(page, it).splitlines()[-1] for it in ("| get | 3 |", "| put | 4 |")]
    ['| get | 3 |', '| get | 1 |']
    """
    names = {cells(line)[:1] for line in output.splitlines()}

    def new_section(section: re.Match[str]) -> str:
        is_measured = any(cells(row)[:1] in names for row in section["rows"].splitlines())
        return filled(section[0], output) if is_measured else section[0]

    return SECTION.sub(new_section, page)


def machine() -> str:
    models = re.findall(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    model = models[0] if models else os.uname().machine
    gib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / (1 << 30)
    return f"| machine | {model}, {os.cpu_count()} cores, {gib:.0f} GiB |\n"


def outputs_folder() -> Path:
    digest = hashlib.sha256((socket.gethostname() + machine()).encode())
    for name in ("mini-kube", "quorate-etcd", "quorate-shim"):
        digest.update(Path(os.environ["BIN"], name).read_bytes())
    cache = os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache"
    return Path(cache, "quorate/figures", digest.hexdigest()[:16])


def run(command: str, output: Path) -> None:
    partial = output.with_suffix(".partial")
    print(f"{command} >{partial}", flush=True)
    output.unlink(missing_ok=True)
    with partial.open("w") as file:
        status = subprocess.call(shlex.split(command), cwd=ROOT, stdout=file, stderr=file)
    if status == 0:
        partial.rename(output)
    else:
        print(partial.read_text()[-2000:], flush=True)


def main(words: list[str]) -> str | None:
    """Returns a message if the page was not written."""
    if words == ["-"]:
        before = PAGE.read_text()
        after = partly_filled(before, sys.stdin.read())
        PAGE.write_text(after)
        return "The page is unchanged" if after == before else None
    if "BIN" not in os.environ:
        return __doc__
    folder = outputs_folder()
    folder.mkdir(parents=True, exist_ok=True)
    outputs = {
        command: folder / "-".join(re.findall(r"\w+", command))
        for section in SECTION.finditer(PAGE.read_text())
        for command in section["commands"].splitlines()
        if command != "make bench-page"
    }
    for word in words:
        if not any(word in command for command in outputs):
            return f"no command of the page contains {word!r}"
    for command, output in outputs.items():
        if any(word in command for word in words) if words else not output.exists():
            run(command, output)
    if missing := [command for command, output in outputs.items() if not output.exists()]:
        return "\n  ".join(["The page is unchanged, because these have no output yet:", *missing])
    printed = machine() + "".join(output.read_text() for output in outputs.values())
    PAGE.write_text(filled(PAGE.read_text(), printed))
    print(f"{PAGE} is written")
    return None


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
