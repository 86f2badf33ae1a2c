"""Plugins on grpcio. Fields of protobuf go by their numbers, so that no code is generated."""

import inspect
import io
import queue
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import grpc

from machine import KUBELET

Message = dict[int, list[bytes]]


def varint(value: int) -> bytes:
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + varint(value >> 7)


def field(number: int, value: int | str | bytes) -> bytes:
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    data = value.encode() if isinstance(value, str) else value
    return varint(number << 3 | 2) + varint(len(data)) + data


def message(*values: int | str | bytes) -> bytes:
    """A message with the fields 1, 2 and so on."""
    return b"".join(field(number, value) for number, value in enumerate(values, 1))


def parse(data: bytes) -> Message:
    """The values of each field; integers in decimal digits."""
    stream, fields = io.BytesIO(data), defaultdict(list)

    def integer() -> int:
        byte = stream.read(1)[0]
        return byte if byte < 128 else byte & 127 | integer() << 7

    while stream.tell() < len(data):
        key, value = integer(), integer()
        fields[key >> 3].append(stream.read(value) if key & 7 == 2 else b"%d" % value)
    return fields


def text(of: Message, number: int) -> str:
    return b"".join(of[number]).decode()


@contextmanager
def serve(socket: Path, service: str, **methods: Callable[..., object]) -> Iterator[None]:
    def handler(method: Callable[..., object]) -> object:
        if inspect.isgeneratorfunction(method):
            return grpc.unary_stream_rpc_method_handler(method, parse)
        return grpc.unary_unary_rpc_method_handler(lambda request, _: method(request) or b"", parse)

    socket.parent.mkdir(parents=True, exist_ok=True)
    table = {name: handler(method) for name, method in methods.items()}
    server = grpc.server(
        ThreadPoolExecutor(8), [grpc.method_handlers_generic_handler(service, table)]
    )
    server.add_insecure_port(f"unix:{socket}")
    server.start()
    try:
        yield
    finally:
        server.stop(None).wait()


@contextmanager
def registered(kind: str, name: str, socket: Path, version: str) -> Iterator[None]:
    """Announces a plugin in plugins_registry, and waits until the node has accepted it."""
    statuses = queue.Queue[Message]()
    with serve(
        KUBELET / "plugins_registry" / socket.name,
        "pluginregistration.Registration",
        GetInfo=lambda _: message(kind, name, str(socket), version),
        NotifyRegistrationStatus=statuses.put,
    ):
        status = statuses.get(timeout=90)
        assert text(status, 1) == "1", status
        yield
