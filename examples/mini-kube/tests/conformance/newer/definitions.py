"""CustomResourceDefinitions, and what discovery says of them and of built-in resources."""

from itertools import takewhile
from urllib.parse import quote

from harness.case import VERSIONS, Case, condition
from harness.resource import Resource
from support.api import Object, root_of
from support.waiting import check, equal, eventually, expect

TEXT = {"type": "string"}
AGGREGATED = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
# A program's own request, and that of client-go.
ACCEPT = (AGGREGATED, f"{AGGREGATED},{AGGREGATED.replace('v2', 'v2beta1')},application/json")
BUILT_IN = {
    *VERSIONS.items(),
    ("apiservices", "apiregistration.k8s.io/v1"),
    ("certificatesigningrequests", "certificates.k8s.io/v1"),
    ("events", "events.k8s.io/v1"),
    ("horizontalpodautoscalers", "autoscaling/v1"),
    ("horizontalpodautoscalers", "autoscaling/v2"),
    ("ingresses", "networking.k8s.io/v1"),
    ("leases", "coordination.k8s.io/v1"),
    ("namespaces", "v1"),
    ("selfsubjectaccessreviews", "authorization.k8s.io/v1"),
    ("tokenreviews", "authentication.k8s.io/v1"),
}
STREAMING = "sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true"


def fields(**properties: object) -> Object:
    return {"type": "object", "properties": properties}


def version(name: str, schema: Object, *selectable: str) -> Object:
    return {
        "name": name,
        "served": True,
        "storage": name == "v1",
        "schema": {"openAPIV3Schema": schema},
        "selectableFields": [{"jsonPath": f".{field}"} for field in selectable],
    }


def define(case: Case, *versions: Object, conversion: Object | None = None) -> list[Resource]:
    """Returns the resource `widgets` in each version."""
    group, definitions = f"{case.name}.conformance.test", case.resource("customresourcedefinitions")
    spec = {
        "group": group,
        "scope": "Namespaced",
        "names": {"kind": "Widget", "plural": "widgets"},
        "versions": list(versions),
        "conversion": conversion,
    }
    definitions.create(f"widgets.{group}", {"spec": spec})
    definitions.wait(f"widgets.{group}", condition("Established"))
    return eventually(lambda: [case.resource("widgets", f"{group}/{v['name']}") for v in versions])


def expect_in_aggregated_discovery(case: Case, resources: set[tuple[str, str]]) -> None:
    """client-go goes by the content type, and skips stale versions and resources without a kind."""
    for accept in ACCEPT:
        served = set()
        for root in ("/api", "/apis"):
            response = case.client.request("GET", root, headers={"Accept": accept})
            expect(response.headers["Content-Type"].split(";"), AGGREGATED.split(";"))
            equal(response.body["kind"], "APIGroupDiscoveryList")
            served |= {
                (one["resource"], f"{root}/{group['metadata'].get('name', '')}/{v['version']}")
                for group in response.body["items"]
                for v in group["versions"]
                for one in v.get("resources", [])
                if v.get("freshness") != "Stale" and one.get("responseKind", {}).get("kind")
            }
        wanted = {(name, root_of(text)) for name, text in resources}
        equal(wanted - {(name, path.replace("//", "/")) for name, path in served}, set())


def aggregated_discovery(case: Case) -> None:
    expect_in_aggregated_discovery(case, BUILT_IN)


def aggregated_discovery_of_definitions(case: Case) -> None:
    [widgets] = define(case, version("v1", fields()))
    eventually(lambda: expect_in_aggregated_discovery(case, {("widgets", widgets.version)}))


def discovery(case: Case) -> None:
    """The groups of other tests come and go, so only those of Kubernetes count."""
    groups = case.client.get("/apis")["groups"]
    own = [one for one in groups if "." not in one["name"] or one["name"].endswith(".k8s.io")]
    listed = [version["groupVersion"] for group in own for version in group["versions"]]
    served = set()
    for text in [*case.client.get("/api")["versions"], *listed]:
        document = case.client.get(root_of(text))
        expect(document, {"kind": "APIResourceList", "groupVersion": text})
        check(document["resources"], f"a resource in {text}")
        served |= {(one["name"], text) for one in document["resources"]}
    equal(BUILT_IN - served, set())


def field_selectors(case: Case) -> None:
    """They apply to the version that is asked for, after its conversion by a webhook."""
    client_config = case.cluster.webhooks.client_config("convert")
    webhook = {"clientConfig": client_config, "conversionReviewVersions": ["v1"]}
    old, new = define(
        case,
        version("v1", fields(address=TEXT), "address"),
        version("v2", fields(host=TEXT, port=TEXT), "host", "port"),
        conversion={"strategy": "Webhook", "webhook": webhook},
    )
    selections = [(new, "host=one"), (new, "host=one,port=80"), (old, "address=one:80")]
    queries = [(resource, f"fieldSelector={quote(text)}") for resource, text in selections]

    def selected(resource: Resource, query: str) -> list[str]:
        """By a list, and by the two requests with which an informer may begin."""
        path = resource.path()
        lists = [f"{path}?{query}", f"{path}?{query}&resourceVersion=0&limit=500"]
        found = [case.client.get(one)["items"] for one in lists]
        events = case.client.watch(path, f"{query}&{STREAMING}")
        found.append([one["object"] for one in takewhile(lambda e: e["type"] == "ADDED", events)])
        return ["".join(sorted(item["metadata"]["name"] for item in items)) for items in found]

    def expect_selected(*names: str) -> None:
        wanted = [[one] * 3 for one in names]
        eventually(lambda: equal([selected(*query) for query in queries], wanted), 20)

    watches = [resource.watch(query) for resource, query in queries]
    for name, host, port in (("a", "one", "80"), ("b", "one", "81"), ("c", "two", "80")):
        new.create(name, {"host": host, "port": port})
    expect_selected("ab", "a", "a")
    case.client.call("DELETE", f"{new.path()}?{queries[1][1]}")
    equal(new.names(), ["b", "c"])
    new.update("b", {"host": "two"})
    expect_selected("", "", "")
    new.create("d", {"host": "one", "port": "80"})
    expected = ["ADDED a,ADDED b,DELETED a,DELETED b,ADDED d", *["ADDED a,DELETED a,ADDED d"] * 2]
    for watch, events in zip(watches, expected, strict=True):
        for event in events.split(","):
            found = next(watch.events)
            equal(f"{found['type']} {found['object']['metadata']['name']}", event)
