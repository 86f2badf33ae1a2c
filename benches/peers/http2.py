"""A minimal client of HTTP/2. It does not decode the headers of responses.

It shares the cores with the servers, and takes 28 µs for a request where the library h2 4.4 takes
190 µs. That would add a sixth to the latency of a put, and a tenth of a core to `nodes`.
"""

import asyncio
import asyncio.sslproto
import json
import ssl
import struct
from collections.abc import Callable
from typing import cast

from support.api import Json

DATA, HEADERS, RESET, SETTINGS, PING, WINDOW_UPDATE = 0, 1, 3, 4, 6, 8
END_STREAM = ACK = 1
END_HEADERS = 4
WINDOW = 1 << 30

# By default each connection has a buffer of 256 KiB, and each read allocates another one.
asyncio.sslproto.SSLProtocol.max_size = 20 * 1024


class RefusedError(Exception):
    """The server has answered with a failure."""


def frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return struct.pack(">IBI", len(payload) << 8 | kind, flags, stream) + payload


def literal(text: str) -> bytes:
    """A string of HPACK, of fewer than 16,000 characters."""
    high, low = divmod(len(text) - 127, 128)
    length = [len(text)] if high < 0 else [127, low | 128, high] if high else [127, low]
    return bytes(length) + text.encode()


class Connection(asyncio.Protocol):
    """Ignores the server's flow control: bodies must be short, and few at a time."""

    def __init__(self, scheme: str) -> None:
        self.scheme, self.unread, self.received, self.last_stream = scheme, b"", 0, -1
        self.streams: dict[int, tuple[Callable[[bytes], object], asyncio.Future[None]]] = {}
        self.token = ""

    @classmethod
    async def open(cls, port: int, tls: ssl.SSLContext | None) -> "Connection":
        _, connection = await asyncio.get_running_loop().create_connection(
            lambda: cls("https" if tls else "http"), "127.0.0.1", port, ssl=tls
        )
        return connection

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)
        self.transport.write(
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
            + frame(SETTINGS, 0, 0, struct.pack(">HI", 4, WINDOW))
            + frame(WINDOW_UPDATE, 0, 0, WINDOW.to_bytes(4))
        )

    def connection_lost(self, exc: Exception | None) -> None:
        for stream in list(self.streams):
            self.end(stream, ConnectionError("the connection was lost"))

    def data_received(self, data: bytes) -> None:
        data, start = self.unread + data, 0
        while len(data) - start >= 9:
            head, flags, stream = struct.unpack_from(">IBI", data, start)
            end = start + 9 + (head >> 8)
            if end > len(data):
                break
            self.take(head & 255, flags, stream, data[start + 9 : end])
            start = end
        self.unread = data[start:]

    def take(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        if kind == DATA and stream in self.streams:
            self.streams[stream][0](payload)
            self.received += len(payload)
            if self.received > WINDOW // 2:
                self.transport.write(frame(WINDOW_UPDATE, 0, 0, self.received.to_bytes(4)))
                self.received = 0
        if kind in (DATA, HEADERS) and flags & END_STREAM:
            self.end(stream, None)
        elif kind == RESET:
            self.end(stream, ConnectionError("the stream was reset"))
        elif kind in (SETTINGS, PING) and not flags & ACK:
            self.transport.write(frame(kind, ACK, 0, payload if kind == PING else b""))

    def end(self, stream: int, error: Exception | None) -> None:
        _, ended = self.streams.pop(stream, (None, None))
        if ended and not ended.done():
            ended.set_exception(error) if error else ended.set_result(None)

    async def send(
        self, method: str, path: str, body: bytes, content: str, read: Callable[[bytes], object]
    ) -> None:
        """Passes the response to `read` as it arrives."""
        if self.transport.is_closing():
            raise ConnectionError("the connection is closed")
        self.last_stream += 2
        fields = (":method", method, ":scheme", self.scheme, ":authority", "127.0.0.1", ":path")
        texts = [*map(literal, (*fields, path, "content-type", content, "te", "trailers"))]
        texts += [literal("content-length"), literal(str(len(body)))]
        if self.token:
            texts += [literal("authorization"), literal(f"Bearer {self.token}")]
        block = b"".join(b"\0" + texts[at] + texts[at + 1] for at in range(0, len(texts), 2))
        sent = frame(HEADERS, END_HEADERS | (0 if body else END_STREAM), self.last_stream, block)
        ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self.streams[self.last_stream] = (read, ended)
        self.transport.write(sent + (body and frame(DATA, END_STREAM, self.last_stream, body)))
        await ended

    async def call(
        self, method: str, path: str, body: Json = None, content: str = "application/json"
    ) -> bytes:
        """A request to the Kubernetes API."""
        parts: list[bytes] = []
        text = b"" if body is None else json.dumps(body, separators=(",", ":")).encode()
        await self.send(method, path, text, content, parts.append)
        answer = b"".join(parts)
        if b'"status":"Failure"' in answer:
            raise RefusedError(f"{method} {path}: {answer.decode()}")
        return answer

    async def get(self, path: str) -> Json:
        return json.loads(await self.call("GET", path))

    async def watch(self, path: str, take: Callable[[bytes], object]) -> None:
        """Passes each line of a response to `take`, until the server ends it."""
        rest = b""

        def read(data: bytes) -> None:
            nonlocal rest
            *lines, rest = (rest + data).split(b"\n")
            for line in lines:
                take(line)

        await self.send("GET", path, b"", "application/json", read)
