"""A minimal client of the Kubernetes API."""

import http.client
import json
import ssl
import time
from collections.abc import Iterator, Mapping
from contextlib import closing
from typing import Any, NamedTuple

from harness.waiting import CheckError, check

Object = dict[str, Any]

JSON = "application/json"
MERGE = "application/merge-patch+json"
STRATEGIC = "application/strategic-merge-patch+json"
APPLY = "application/apply-patch+yaml"


class Response(NamedTuple):
    status: int
    text: str

    @property
    def body(self) -> Object:
        return dict(json.loads(self.text))

    def expect_refusal(self, status: int, *texts: str) -> None:
        check(self.status == status, f"status {status}, found {self.status} {self.text}")
        for text in texts:
            check(text in self.body["message"], f"{text!r} in {self.body['message']!r}")


class Client:
    """Keeps one connection, so it is for one thread."""

    def __init__(self, address: str, tls: ssl.SSLContext) -> None:
        self.address, self.tls = address, tls
        self.connection = self.open()
        self.last_used = 0.0

    def open(self) -> http.client.HTTPSConnection:
        return http.client.HTTPSConnection(self.address, context=self.tls, timeout=120)

    def close(self) -> None:
        self.connection.close()

    def request(
        self,
        method: str,
        path: str,
        body: Object | str | None = None,
        content: str = JSON,
        headers: Mapping[str, str] | None = None,
    ) -> Response:
        if time.monotonic() - self.last_used > 10:  # the server closes idle connections
            self.close()
        text = json.dumps(body) if isinstance(body, dict) else body
        sent = {"Content-Type": content, "User-Agent": "conformance", **(headers or {})}
        self.connection.request(method, path, text, sent)
        response = self.connection.getresponse()
        answer = Response(response.status, response.read().decode())
        self.last_used = time.monotonic()
        return answer

    def call(
        self, method: str, path: str, body: Object | str | None = None, content: str = JSON
    ) -> Object:
        """A request that must succeed."""
        response = self.request(method, path, body, content)
        if response.status >= 300:
            raise CheckError(f"{method} {path}: {response.status} {response.text}")
        return response.body

    def get(self, path: str) -> Object:
        return self.call("GET", path)

    def watch(self, path: str, query: str) -> Iterator[Object]:
        """The events of a minute."""
        with closing(self.open()) as connection:
            connection.request("GET", f"{path}?watch=1&timeoutSeconds=60&{query}")
            response = connection.getresponse()
            check(response.status == 200, f"a watch of {path}, found {response.status}")
            yield from map(json.loads, response)
