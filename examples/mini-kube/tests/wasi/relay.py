"""Joins the loopback of a pod with that of the suite's runner, which takes them for one."""

import ctypes
import os
import socket
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from threading import Thread

CLONE_NEWNET = 0x40000000
OURS = Path(f"/proc/{os.getpid()}/ns/net")


def network_of(pod_uid: str) -> Path:
    """The network namespace of a pod's worker, whose arguments contain the pod's UID."""
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            network = process / "ns/net"
            if pod_uid.encode() in (process / "cmdline").read_bytes() and not network.samefile(
                OURS
            ):
                return network
    raise SystemExit("the pod has no worker in a network of its own")


def socket_in(network: Path) -> socket.socket:
    def create() -> socket.socket:
        with network.open("rb") as file:
            if ctypes.CDLL(None, use_errno=True).setns(file.fileno(), CLONE_NEWNET):
                raise OSError(ctypes.get_errno(), f"cannot enter {network}")
        return socket.socket()

    # Only this thread changes its namespace.
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(create).result()


def in_background(work: Callable[..., None], *arguments: object) -> None:
    Thread(target=work, args=arguments, daemon=True).start()


def copy(source: socket.socket, sink: socket.socket) -> None:
    with suppress(OSError):
        while data := source.recv(1 << 16):
            sink.sendall(data)
    with suppress(OSError):
        sink.shutdown(socket.SHUT_WR)


def relay(port: int, clients: Path, server: Path) -> None:
    """Offers a port of the server's loopback in the network of its clients."""
    listener = socket_in(clients)
    listener.bind(("127.0.0.1", port))
    listener.listen()

    def accept() -> None:
        while True:
            near, _ = listener.accept()
            far = socket_in(server)
            far.connect(("127.0.0.1", port))
            in_background(copy, near, far)
            in_background(copy, far, near)

    in_background(accept)


def is_open(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0
