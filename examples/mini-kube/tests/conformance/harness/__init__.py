"""Clusters, the queue of tests, and what tests are written with."""
