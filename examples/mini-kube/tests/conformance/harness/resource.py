"""The objects of one resource in one namespace, as a test handles them."""

from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass, replace
from urllib.parse import quote

from support.api import MERGE, Client, Object, root_of
from support.waiting import check, contains, eventually, expect


def merged(base: Object, change: Object) -> Object:
    """As by a merge patch."""
    result = dict(base)
    for key, value in change.items():
        if value is None:
            result.pop(key, None)
        else:
            result[key] = merged(base.get(key) or {}, value) if isinstance(value, dict) else value
    return result


def labelled(**labels: str) -> Object:
    return {"metadata": {"labels": labels}}


@dataclass
class Watch:
    events: Iterator[Object]

    def expect(self, kind: str, part: Object) -> None:
        """Skips events until one of this kind has all fields of `part`."""
        found = any(contains(event, {"type": kind, "object": part}) for event in self.events)
        check(found, f"an event {kind} with {part}")


@dataclass
class Resource:
    client: Client
    cleanup: ExitStack
    version: str  # with the group
    plural: str
    kind: str
    namespace: str | None  # None for all namespaces, and for a resource without them

    def path(self, name: str = "") -> str:
        """A name may end with a subresource, here and in all other methods."""
        namespace = f"/namespaces/{self.namespace}" if self.namespace else ""
        return f"{root_of(self.version)}{namespace}/{self.plural}/{name}".rstrip("/")

    def everywhere(self) -> "Resource":
        return replace(self, namespace=None)

    def named(self, name: str, body: Object) -> Object:
        head = {"apiVersion": self.version, "kind": self.kind, "metadata": {"name": name}}
        return merged(head, body)

    def create(self, name: str, body: Object) -> Object:
        created = self.client.call("POST", self.path(), self.named(name, body))
        if not self.namespace:
            self.cleanup.callback(self.client.request, "DELETE", self.path(name))
        return created

    def expect_refusal(self, name: str, body: Object, status: int, *texts: str) -> str:
        """Of a new object. Returns the message."""
        response = self.client.request("POST", f"{self.path()}?dryRun=All", self.named(name, body))
        response.expect_refusal(status, *texts)
        return str(response.body["message"])

    def get(self, name: str) -> Object:
        return self.client.get(self.path(name))

    def items(self, selector: str = "") -> list[Object]:
        return list(self.client.get(f"{self.path()}?labelSelector={quote(selector)}")["items"])

    def names(self, selector: str = "") -> list[str]:
        return sorted(item["metadata"]["name"] for item in self.items(selector))

    def patch(self, name: str, change: Object, content: str = MERGE) -> Object:
        """Checks that the answer has the change."""
        patched = self.client.call("PATCH", self.path(name), change, content)
        expect(patched, change)
        return patched

    def update(self, name: str, change: Object) -> Object:
        """Reads, changes and replaces, again after a conflict. Checks the answer, too."""
        for _ in range(20):
            response = self.client.request("PUT", self.path(name), merged(self.get(name), change))
            if response.status != 409:
                break
        check(response.status == 200, f"an update of {self.path(name)}, found {response}")
        expect(response.body, change)
        return dict(response.body)

    def delete(self, name: str) -> None:
        self.client.call("DELETE", self.path(name))

    def delete_collection(self, selector: str) -> None:
        self.client.call("DELETE", f"{self.path()}?labelSelector={quote(selector)}")

    def wait(self, name: str, part: Object) -> Object:
        """Until the object has all fields of `part`."""

        def attempt() -> Object:
            found = self.get(name)
            expect(found, part)
            return found

        return eventually(attempt)

    def wait_for_count(self, count: int, selector: str, part: Object | None = None) -> list[Object]:
        """Until exactly so many objects match the selector, and all have the fields of `part`."""

        def attempt() -> list[Object]:
            items = self.items(selector)
            check(len(items) == count, f"{count} {self.plural} {selector}, found {len(items)}")
            for item in items:
                expect(item, part or {})
            return items

        return eventually(attempt)

    def wait_until_gone(self, name: str) -> None:
        eventually(lambda: self.client.request("GET", self.path(name)).expect_refusal(404))

    def watch(self, query: str = "") -> Watch:
        """From now on."""
        version = self.client.get(f"{self.path()}?{query}")["metadata"]["resourceVersion"]
        return Watch(self.client.watch(self.path(), f"resourceVersion={version}&{query}"))
