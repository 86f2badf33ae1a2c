"""A minimal client of the Kubernetes API."""

import json
import ssl
from collections.abc import Iterator, Mapping
from contextlib import closing, suppress
from functools import partial
from http.client import HTTPMessage, HTTPSConnection
from typing import Any, TypeAlias

from support.waiting import CheckError, check, now

Json: TypeAlias = Any
Object = dict[str, Json]

JSON = "application/json"
MERGE = "application/merge-patch+json"
STRATEGIC = "application/strategic-merge-patch+json"
JSON_PATCH = "application/json-patch+json"
APPLY = "application/apply-patch+yaml"


def root_of(version: str) -> str:
    return f"/apis/{version}" if "/" in version else f"/api/{version}"


class Response:
    """`body` is the parsed JSON, or else the bytes."""

    def __init__(self, status: int, data: bytes, headers: HTTPMessage | None = None) -> None:
        self.status, self.ok = status, 200 <= status < 300
        self.text, self.headers = data.decode(errors="replace"), headers or HTTPMessage()
        self.body: Json = data
        with suppress(ValueError):
            self.body = json.loads(data)

    def __str__(self) -> str:
        return f"{self.status} {self.text[:1000]}"

    def expect_refusal(self, status: int, *texts: str) -> None:
        check(self.status == status, f"status {status}, found {self}")
        for text in texts:
            check(text in self.body["message"], f"{text!r} in {self.body['message']!r}")


class Client:
    """Keeps one connection, so it is for one thread."""

    def __init__(self, address: str, tls: ssl.SSLContext, timeout: float = 120) -> None:
        self.open = partial(HTTPSConnection, address, context=tls, timeout=timeout)
        self.connection, self.last_used = self.open(), 0.0
        self.headers = {"User-Agent": "harness"}

    def close(self) -> None:
        self.connection.close()

    def request(
        self,
        method: str,
        path: str,
        body: Json = None,
        content: str = "",
        headers: Mapping[str, str] | None = None,
    ) -> Response:
        """Text and bytes are sent as they are. A patch is a merge patch by default."""
        sent = {**self.headers, **(headers or {})}
        if body is not None:
            sent["Content-Type"] = content or (MERGE if method == "PATCH" else JSON)
            # Without spaces: Kubernetes compares embedded JSON, such as a revision's, as bytes.
            if not isinstance(body, str | bytes):
                body = json.dumps(body, separators=(",", ":"))
        if now() - self.last_used > 10:  # servers close idle connections
            self.close()
        self.connection.request(method, path, body, sent)
        response = self.connection.getresponse()
        data, self.last_used = response.read(), now()
        return Response(response.status, data, response.headers)

    def call(self, method: str, path: str, body: Json = None, content: str = "") -> Object:
        """A request that must succeed."""
        response = self.request(method, path, body, content)
        if not response.ok:
            raise CheckError(f"{method} {path}: {response}")
        return dict(response.body)

    def get(self, path: str) -> Object:
        return self.call("GET", path)

    def watch(self, path: str, query: str, seconds: int = 60) -> Iterator[Object]:
        with closing(self.open()) as connection:
            url = f"{path}?watch=1&timeoutSeconds={seconds}&{query}"
            connection.request("GET", url, headers=self.headers)
            response = connection.getresponse()
            check(response.status == 200, f"a watch of {path}, found {response.status}")
            yield from map(json.loads, response)
