"""A `mini-kube server` or `mini-kube agent` on its machine, and the faults of its process."""

import os
import re
import shutil
import signal
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from harness.machine import Machine, Outcome
from support.processes import mini_kube
from support.waiting import TIMEOUT_SCALE, CheckError, wait_for


class Usage(NamedTuple):
    anonymous_mib: int
    open_files: int


class Daemon:
    """Nothing restarts it by itself."""

    _process: subprocess.Popen[str]

    def __init__(self, machine: Machine, arguments: Sequence[str]) -> None:
        self.machine = machine
        self.name = machine.name
        self.address = machine.address
        self.data = machine.dir / "data"
        self.arguments = [*arguments, "--data-dir", str(self.data)]
        self.environment = {**os.environ, "NO_COLOR": "1"}
        self._log = machine.dir / "log"
        self._log.touch()

    @property
    def pid(self) -> int:
        """On the host."""
        return self._process.pid

    def start(self) -> None:
        with self._log.open("a") as log:
            command = [mini_kube(), *self.arguments]
            self._process = self.machine.spawn(command, log, self.environment)

    def stop(self, how: signal.Signals = signal.SIGKILL) -> None:
        self._process.send_signal(how)
        self._process.wait(60 * TIMEOUT_SCALE)

    def is_running(self) -> bool:
        return self._process.poll() is None

    def check_running(self) -> None:
        if not self.is_running():
            raise CheckError(f"{self.name} has ended: {self.last_message()}")

    def wait_until_started(self, log_offset: int = 0) -> None:
        ready, what = re.compile("^mini-kube (serves|runs pods)", re.M), f"the start of {self.name}"
        wait_for(what, lambda: not self.is_running() or bool(ready.search(self.log(), log_offset)))
        self.check_running()

    def admin(self, *arguments: object) -> Outcome:
        """Runs a command of mini-kube against this server."""
        return self.machine.run(mini_kube(), *arguments, "--data-dir", self.data)

    def log(self) -> str:
        return self._log.read_text(errors="replace")

    def last_message(self) -> str:
        """The error with which it has ended, or else the last line of its log."""
        log = "\n" + self.log().rstrip()
        start = "\nerror: " if not self.is_running() and "\nerror: " in log else "\n"
        return " ".join(log[log.rfind(start) :].replace(str(self.machine.dir), "").split())

    def wipe(self) -> None:
        shutil.rmtree(self.data)

    def open_files(self) -> list[Path]:
        return list(Path(f"/proc/{self.pid}/fd").iterdir())

    def usage(self) -> Usage:
        kib = re.findall(r"RssAnon:\s*(\d+)", Path(f"/proc/{self.pid}/status").read_text())
        files = 0
        for file in self.open_files():
            # One flush of RocksDB adds twenty tables. Those that it has deleted still count.
            with suppress(FileNotFoundError):
                files += file.readlink().suffix != ".sst"
        return Usage(int(kib[0]) // 1024, files)

    @contextmanager
    def killed(self, how: signal.Signals = signal.SIGKILL) -> Iterator[None]:
        self.stop(how)
        yield
        self.start()

    @contextmanager
    def paused(self) -> Iterator[None]:
        self._process.send_signal(signal.SIGSTOP)
        yield
        self._process.send_signal(signal.SIGCONT)

    @contextmanager
    def powered_off(self) -> Iterator[None]:
        self.machine.power_off()
        yield
        self.machine.power_on()
        self.start()
