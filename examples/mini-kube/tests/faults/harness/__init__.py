"""Machines, a cluster on them, its workloads and clients, and the checks of every scenario."""
