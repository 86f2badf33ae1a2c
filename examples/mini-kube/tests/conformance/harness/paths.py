"""Where things are."""

import os
from pathlib import Path

HERE = Path(__file__).resolve().parent.parent
# The folder with the programs of a newer suite, if that is to run instead of the suite of 1.20.
UPSTREAM = os.environ.get("UPSTREAM")
CACHE = Path(
    os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"),
    "quorate-conformance-upstream" if UPSTREAM else "quorate-conformance",
)
SOURCE = CACHE / "go/src/k8s.io/kubernetes"
KUBECTL = CACHE / "bin/kubectl"
OUT = Path(os.environ.get("OUT", CACHE / "run")).resolve()
