"""Runs commands and servers."""

import os
import shlex
import shutil
import subprocess
from pathlib import Path
from typing import Self


def mini_kube() -> Path:
    return Path(os.environ["BIN"]).resolve() / "mini-kube"


def require(*programs: str) -> None:
    """Exits unless this is root, and there are mini-kube and these programs, such as `a or b`."""
    missing = [one for one in programs if not any(map(shutil.which, one.split(" or ")))]
    missing += [str(mini_kube())] * (not mini_kube().is_file()) + ["root"] * (os.geteuid() != 0)
    if missing:
        raise SystemExit(f"this needs {', '.join(missing)}")


def run(*command: object, stdin: str | None = None) -> None:
    words = [str(word) for word in command]
    done = subprocess.run(
        words, input=stdin, capture_output=True, text=True, timeout=120, check=False
    )
    if done.returncode:
        raise RuntimeError(f"{shlex.join(words)}: {done.stderr.strip()}")


class Launcher:
    """Starts processes in a folder, which gets their logs. The end of a `with` kills them."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.children: list[subprocess.Popen[bytes]] = []

    def start(self, program: str | Path, *arguments: object) -> Path:
        """Returns the log."""
        log, words = self.folder / f"{Path(program).name}.log", [program, *map(str, arguments)]
        with log.open("ab") as file:
            self.children.append(subprocess.Popen(words, stdout=file, stderr=file, cwd=self.folder))
        return log

    def kill(self) -> None:
        while self.children:
            self.children[-1].kill()
            self.children.pop().wait()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()
