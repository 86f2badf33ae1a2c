"""A minimal client of the Kubernetes API."""

import http.client
import json
import ssl
import time
from collections.abc import Sequence
from contextlib import closing
from typing import Any, NamedTuple

from harness.waiting import TIMEOUT_SCALE, CheckError, now

Object = dict[str, Any]

GROUPS = {
    "cronjobs": "batch",
    "deployments": "apps",
    "endpointslices": "discovery.k8s.io",
    "jobs": "batch",
    "statefulsets": "apps",
}
NODE_LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"


def path(resource: str, name: str = "") -> str:
    prefix = f"/apis/{GROUPS[resource]}/v1" if resource in GROUPS else "/api/v1"
    namespace = "" if resource == "nodes" else "/namespaces/default"
    return f"{prefix}{namespace}/{resource}/{name}".rstrip("/")


def has_condition(item: Object, kind: str) -> bool:
    conditions = item.get("status", {}).get("conditions", [])
    return any(one["type"] == kind and one["status"] == "True" for one in conditions)


def is_terminating(item: Object) -> bool:
    return "deletionTimestamp" in item["metadata"]


class Response(NamedTuple):
    """The status is 0 if there was no complete answer. A body that is no object is in `text`."""

    status: int
    body: Object
    text: str

    def __str__(self) -> str:
        return f"{self.status} {self.text[:300]}"


class Connection:
    """To one server."""

    def __init__(self, address: str, tls: ssl.SSLContext, timeout: float = 4) -> None:
        self.http = http.client.HTTPSConnection(
            address, 6443, context=tls, timeout=timeout * TIMEOUT_SCALE
        )

    def request(self, method: str, path: str, body: Object | None = None) -> Response:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        try:
            self.http.request(
                method, path, json.dumps(body) if body else None, {"Content-Type": kind}
            )
            response = self.http.getresponse()
            text = response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            self.close()
            return Response(0, {}, str(error))
        try:
            return Response(response.status, json.loads(text) if text.startswith("{") else {}, text)
        except ValueError:
            return Response(0, {}, f"status {response.status}, broken JSON ends in {text[-60:]!r}")

    def close(self) -> None:
        self.http.close()


class Client:
    """Of several servers."""

    def __init__(self, addresses: Sequence[str], tls: ssl.SSLContext) -> None:
        self.addresses = addresses
        self.tls = tls

    def without(self, address: str) -> "Client":
        return Client([other for other in self.addresses if other != address], self.tls)

    def request(
        self, address: str, method: str, path: str, body: Object | None = None, timeout: float = 4
    ) -> Response:
        """Asks one server once."""
        with closing(Connection(address, self.tls, timeout)) as connection:
            return connection.request(method, path, body)

    def call(self, method: str, path: str, body: Object | None = None) -> Object:
        """Tries the servers in turn for a minute. An earlier try may have taken effect."""
        end = now() + 60 * TIMEOUT_SCALE
        while True:
            for address in self.addresses:
                response = self.request(address, method, path, body)
                is_repeated = (method, response.status) in (("POST", 409), ("DELETE", 404))
                if 200 <= response.status < 300 or is_repeated:
                    return response.body
            if now() > end:
                raise CheckError(f"{method} {path} fails on all servers: {response}")
            time.sleep(1)

    def create(self, resource: str, name: str, spec: Object) -> None:
        self.call("POST", path(resource), {"metadata": {"name": name}, "spec": spec})

    def items(self, resource: str, app: str | None = None) -> list[Object]:
        query = f"?labelSelector=app%3D{app}" if app else ""
        return list(self.call("GET", path(resource) + query)["items"])

    def ready_nodes(self) -> list[str]:
        nodes = self.items("nodes")
        return [node["metadata"]["name"] for node in nodes if has_condition(node, "Ready")]

    def endpoint_slices(self, service: str) -> list[Object]:
        return [
            one
            for one in self.items("endpointslices")
            if one["metadata"]["labels"]["kubernetes.io/service-name"] == service
        ]

    def ready_endpoints(self, service: str) -> list[str]:
        return sorted(
            endpoint["addresses"][0]
            for one in self.endpoint_slices(service)
            for endpoint in one.get("endpoints") or []
            if endpoint.get("conditions", {}).get("ready", True)
        )
