"""Machines, a cluster on them, its workloads and clients, and the checks of every scenario."""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2]))  # for `support`
