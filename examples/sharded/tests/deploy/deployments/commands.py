"""Runs the operator's tools."""

import shlex
import subprocess
from collections.abc import Container, Mapping

from support.waiting import TIMEOUT_SCALE, CheckError


def output(
    *command: object,
    stdin: str | bytes = "",
    environment: Mapping[str, str] | None = None,
    codes: Container[int] = (0,),
) -> str:
    """Fails unless the command exits with one of `codes`."""
    words = [str(word) for word in command]
    done = subprocess.run(
        words,
        input=stdin.encode() if isinstance(stdin, str) else stdin,
        env=environment,
        capture_output=True,
        timeout=300 * TIMEOUT_SCALE,
        check=False,
    )
    if done.returncode not in codes:
        said = (done.stdout + done.stderr).decode(errors="replace").strip()
        raise CheckError(f"{shlex.join(words)} has exited with {done.returncode}: {said}")
    return done.stdout.decode()
