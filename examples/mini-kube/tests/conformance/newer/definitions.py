"""CustomResourceDefinitions, and what discovery says of them and of built-in resources."""

from urllib.parse import quote

from harness.case import VERSIONS, Case, condition
from harness.resource import Resource
from support.api import Object, root_of
from support.waiting import equal, eventually, expect

TEXT = {"type": "string"}
AGGREGATED = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
# A program's own request, and that of client-go.
ACCEPT = (AGGREGATED, f"{AGGREGATED},{AGGREGATED.replace('v2', 'v2beta1')},application/json")
BUILT_IN = VERSIONS | {
    "apiservices": "apiregistration.k8s.io/v1",
    "certificatesigningrequests": "certificates.k8s.io/v1",
    "events": "events.k8s.io/v1",
    "horizontalpodautoscalers": "autoscaling/v2",
    "ingresses": "networking.k8s.io/v1",
    "leases": "coordination.k8s.io/v1",
    "namespaces": "v1",
    "selfsubjectaccessreviews": "authorization.k8s.io/v1",
    "tokenreviews": "authentication.k8s.io/v1",
}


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


def expect_in_aggregated_discovery(case: Case, resources: dict[str, str]) -> None:
    for accept in ACCEPT:
        served = set()
        for root in ("/api", "/apis"):
            document = case.client.request("GET", root, headers={"Accept": accept}).body
            equal(document["kind"], "APIGroupDiscoveryList")
            served |= {
                (one["resource"], f"{group['metadata'].get('name', '')}/{version['version']}")
                for group in document["items"]
                for version in group["versions"]
                for one in version.get("resources", [])
            }
        equal(resources.items() - {(name, text.lstrip("/")) for name, text in served}, set())


def aggregated_discovery(case: Case) -> None:
    expect_in_aggregated_discovery(case, BUILT_IN)


def aggregated_discovery_of_definitions(case: Case) -> None:
    [widgets] = define(case, version("v1", fields()))
    eventually(lambda: expect_in_aggregated_discovery(case, {"widgets": widgets.version}))


def discovery(case: Case) -> None:
    for name, text in [*BUILT_IN.items(), ("horizontalpodautoscalers", "autoscaling/v1")]:
        expect(
            case.client.get(root_of(text)), {"groupVersion": text, "resources": [{"name": name}]}
        )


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

    def selected() -> list[str]:
        found = (case.client.get(f"{resource.path()}?{query}") for resource, query in queries)
        return ["".join(item["metadata"]["name"] for item in one["items"]) for one in found]

    watches = [resource.watch(query) for resource, query in queries]
    for name, host, port in (("a", "one", "80"), ("b", "one", "81"), ("c", "two", "80")):
        new.create(name, {"host": host, "port": port})
    equal(selected(), ["ab", "a", "a"])
    new.delete("a")
    new.update("b", {"host": "two"})
    equal(selected(), ["", "", ""])
    new.create("d", {"host": "one", "port": "80"})
    expected = ["ADDED a,ADDED b,DELETED a,DELETED b,ADDED d", *["ADDED a,DELETED a,ADDED d"] * 2]
    for watch, events in zip(watches, expected, strict=True):
        for event in events.split(","):
            found = next(watch.events)
            equal(f"{found['type']} {found['object']['metadata']['name']}", event)
