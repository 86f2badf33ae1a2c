"""The runtime adapter that the suite's runner loads. It has `pod.py` run each test."""

import json
import os
import subprocess
import sys
from pathlib import Path


def get_name() -> str:
    return "mini-kube"


def get_version() -> str:
    command = [str(Path(os.environ["BIN"], "mini-kube")), "--version"]
    return subprocess.check_output(command, text=True).split()[1]


def get_wasi_versions() -> list[str]:
    return ["wasm32-wasip1", "wasm32-wasip3"]


def get_wasi_worlds() -> list[str]:
    return ["wasi:cli/command", "wasi:http/service"]


def get_timeout_seconds() -> float:
    return 60


def compute_argv(
    module: str,
    inputs: tuple[list[str], dict[str, str], Path | None],
    proposals: list[str],
    world: str,
    _version: str,
) -> list[str]:
    args, env, root = inputs
    test = {
        "module": module,
        "args": args,
        "env": env,
        "root": root and str(root),
        "has_sockets": "sockets" in proposals,
        "is_service": world == "wasi:http/service",
    }
    return [sys.executable, "-B", str(Path(__file__).with_name("pod.py")), json.dumps(test)]
