"""Where things are."""

import os
from pathlib import Path

HERE = Path(__file__).resolve().parent.parent
CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"), "quorate-conformance")
SOURCE = CACHE / "go/src/k8s.io/kubernetes"
KUBECTL = CACHE / "bin/kubectl"
OUT = Path(os.environ.get("OUT", CACHE / "run")).resolve()
