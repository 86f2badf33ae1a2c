"""Requests to servers that may be down or cut off."""

import http.client
import ssl
from collections.abc import Sequence
from contextlib import closing

from support import api
from support.api import Object, Response
from support.waiting import TIMEOUT_SCALE, CheckError, attempts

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


def try_request(client: api.Client, method: str, path: str, body: Object | None = None) -> Response:
    """The status is 0 if there was no complete answer."""
    try:
        response = client.request(method, path, body)
    except (OSError, http.client.HTTPException) as error:
        client.close()
        return Response(0, str(error).encode())
    if isinstance(data := response.body, bytes) and data.startswith(b"{"):
        return Response(0, b"status %d, broken JSON ends in %b" % (response.status, data[-60:]))
    return response


class Client:
    """Of several servers."""

    def __init__(self, addresses: Sequence[str], tls: ssl.SSLContext) -> None:
        self.addresses = addresses
        self.tls = tls

    def without(self, address: str) -> "Client":
        return Client([other for other in self.addresses if other != address], self.tls)

    def connect(self, address: str, timeout: float = 4) -> api.Client:
        return api.Client(f"{address}:6443", self.tls, timeout * TIMEOUT_SCALE)

    def request(
        self, address: str, method: str, path: str, body: Object | None = None, timeout: float = 4
    ) -> Response:
        """Asks one server once."""
        with closing(self.connect(address, timeout)) as connection:
            return try_request(connection, method, path, body)

    def call(self, method: str, path: str, body: Object | None = None) -> Object:
        """Tries the servers in turn for a minute. An earlier try may have taken effect."""
        for _ in attempts(60):
            for address in self.addresses:
                response = self.request(address, method, path, body)
                is_repeated = (method, response.status) in (("POST", 409), ("DELETE", 404))
                if response.ok or is_repeated:
                    return response.body if isinstance(response.body, dict) else {}
        raise CheckError(f"{method} {path} fails on all servers: {response}")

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
