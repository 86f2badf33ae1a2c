"""Clusters, the queue of tests, and what tests are written with."""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2]))  # for `support`
