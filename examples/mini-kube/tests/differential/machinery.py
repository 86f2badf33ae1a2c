"""What all kinds share: discovery, lists, watches, representations, patches and subresources.

A probe is a generator that takes a server and yields (name, observation).
"""

import base64
import functools
import json
from collections.abc import Callable, Iterator
from urllib.parse import quote

from compare import Comparison
from servers import Server
from support.api import APPLY, JSON_PATCH, STRATEGIC, Json, Object, Response
from support.waiting import poll

Observations = Iterator[tuple[str, object]]
Probe = Callable[[Server], Observations]

CORE = "/api/v1/namespaces/probes"
MAPS, PODS, SERVICES = f"{CORE}/configmaps", f"{CORE}/pods", f"{CORE}/services"
DEPLOYMENTS = "/apis/apps/v1/namespaces/probes/deployments"
TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"
METADATA = "application/json;as=PartialObjectMetadata%s;v=v1;g=meta.k8s.io"
PROTOBUF = "application/vnd.kubernetes.protobuf"
PROBES: list[Probe] = []


def probe(function: Probe) -> Probe:
    PROBES.append(function)
    return function


def seen(
    answer: Response, part: Callable[[Json], object] = lambda _: "accepted"
) -> Object | Response:
    """A part of an accepted answer, or the refusal."""
    return {"code": answer.status, "value": part(answer.body)} if answer.ok else answer


def names(body: Object) -> list[str]:
    return [item["metadata"]["name"] for item in body["items"]]


def spec(body: Object) -> object:
    return body.get("spec")


def pod(name: str, **fields: object) -> Object:
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "labels": {"app": name}},
        "spec": {
            "schedulerName": "nobody",
            "containers": [{"name": "main", "image": "web:1"}],
            **fields,
        },
    }


def deployment(name: str, **fields: object) -> Object:
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name},
        "spec": {
            "selector": {"matchLabels": {"app": name}},
            **fields,
            "template": {"metadata": {"labels": {"app": name}}, "spec": pod(name)["spec"]},
        },
    }


def config_map(name: str, **data: object) -> Object:
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": name, "labels": {"n": name}},
        "data": data,
    }


def resources(server: Server) -> Object:
    accept = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
    return {
        f"{group['metadata'].get('name', '')}/{version['version']}/{resource['resource']}": {
            "verbs": sorted(resource["verbs"]),
            "scope": resource["scope"],
            "names": sorted(resource.get("shortNames", []) + resource.get("categories", [])),
            "subresources": " ".join(
                sorted(sub["subresource"] for sub in resource.get("subresources", []))
            ),
        }
        for root in ("/api", "/apis")
        for group in server.get(root, accept=accept).body["items"]
        for version in group["versions"]
        for resource in version["resources"]
    }


def discovery(server: Server, real: Server) -> Observations:
    """Of everything that the real server serves."""
    served, roles = resources(server), "/apis/rbac.authorization.k8s.io/v1/clusterroles"
    for name in resources(real):
        yield f"discovery of {name}", served.get(name, "not served")
    for path in real.get("/openapi/v3").body["paths"]:
        if path == "api/v1" or (path.startswith("apis/") and path.count("/") == 2):
            yield f"OpenAPI v3 of {path}", seen(server.get(f"/openapi/v3/{path}"))
    for role in names(real.get(roles).body):
        if not role.startswith("system:controller:"):
            yield f"ClusterRole {role}", seen(server.get(f"{roles}/{role}"))


@probe
def fixed_paths(server: Server) -> Observations:
    system = "/api/v1/namespaces/kube-system"
    rbac = "/apis/rbac.authorization.k8s.io/v1/namespaces/kube-system"
    for path in [
        "/",
        "/version",
        "/healthz",
        "/livez/ping",
        "/readyz/etcd",
        "/metrics",
        "/openapi/v2",
        "/apis/apps",
        "/.well-known/openid-configuration",
        "/openid/v1/jwks",
        "/api/v1/componentstatuses",
        "/api/v1/namespaces/kube-public",
        "/api/v1/namespaces/kube-node-lease",
        "/api/v1/namespaces/default/services/kubernetes",
        "/apis/apiregistration.k8s.io/v1/apiservices/v1.apps",
        f"{system}/configmaps/extension-apiserver-authentication",
        f"{rbac}/roles/extension-apiserver-authentication-reader",
        "/apis/scheduling.k8s.io/v1/priorityclasses/system-node-critical",
        "/apis/nothing/v1",
        f"{CORE}/nothing",
    ]:
        yield path, seen(server.get(path, accept="*/*"))


@probe
def lists(server: Server) -> Observations:
    for name in "abcde":
        server.post(MAPS, config_map(name))
    mine = f"{MAPS}?labelSelector=n"
    first = server.get(f"{mine}&limit=2")
    yield "first page", seen(first, names)
    server.post(MAPS, config_map("ca"))
    rest = f"{mine}&continue={quote(first.body['metadata']['continue'])}"
    yield "later pages are of the same revision", seen(server.get(rest), names)
    version = first.body["metadata"]["resourceVersion"]
    yield (
        "exact revision",
        seen(server.get(f"{mine}&resourceVersion={version}&resourceVersionMatch=Exact"), names),
    )
    yield (
        "remainingItemCount",
        seen(server.get(f"{MAPS}?limit=1"), lambda b: "remainingItemCount" in b["metadata"]),
    )
    for query in [
        "continue=junk",
        "limit=junk",
        "resourceVersion=junk",
        "resourceVersion=99999999999",
        "resourceVersionMatch=Exact",
        "sendInitialEvents=true",
        "fieldSelector=data.a%3Db",
    ]:
        yield query, seen(server.get(f"{mine}&{query}"), names)
    for selector in [
        "n in (a,b)",
        "n,n notin (a)",
        "n,n!=a",
        "n==a",
        "n>1",
        "n in ()",
        "n=(",
        "n=a b",
    ]:
        yield (
            f"labelSelector {selector}",
            seen(server.get(f"{MAPS}?labelSelector={quote(selector)}"), names),
        )
    selectable = {
        "api/v1/pods": "spec.nodeName spec.restartPolicy spec.schedulerName "
        "spec.serviceAccountName spec.hostNetwork "
        "status.phase status.podIP status.nominatedNodeName spec.nothing",
        "api/v1/events": "involvedObject.kind involvedObject.uid involvedObject.fieldPath reason "
        "source type reportingComponent",
        "apis/events.k8s.io/v1/events": "regarding.name regarding.uid reason reportingController",
        "api/v1/secrets": "type",
        "api/v1/services": "spec.clusterIP spec.type",
        "api/v1/namespaces": "status.phase",
        "api/v1/nodes": "spec.unschedulable",
        "apis/batch/v1/jobs": "status.successful",
        "apis/certificates.k8s.io/v1/certificatesigningrequests": "spec.signerName",
    }
    for path, fields in selectable.items():
        for field in fields.split():
            yield (
                f"{path} by {field}",
                seen(server.get(f"/{path}?fieldSelector={field}%3Dtrue"), names),
            )


@probe
def watches(server: Server) -> Observations:
    def brief(events: list[Object] | Response) -> list[str] | Response:
        return (
            events
            if isinstance(events, Response)
            else [
                f"{one['type']} {one['object']['kind']} {one['object']['metadata'].get('name')}"
                for one in events
            ]
        )

    version = server.get(MAPS).body["metadata"]["resourceVersion"]
    server.post(MAPS, config_map("w"))
    for label in ("x", "w"):
        server.patch(f"{MAPS}/w", {"metadata": {"labels": {"n": label}}})
    server.call("DELETE", f"{MAPS}/w")
    since = f"resourceVersion={version}&labelSelector=n%3Dw"
    yield "leaving and entering a selector", brief(server.watch(MAPS, since))
    yield "as metadata", brief(server.watch(MAPS, since, accept=METADATA % ""))
    yield "as table", brief(server.watch(MAPS, since, accept=TABLE))
    yield "from the present", brief(server.watch(MAPS, "fieldSelector=metadata.name%3Da"))
    yield "sendInitialEvents without a match", brief(server.watch(MAPS, "sendInitialEvents=true"))


@probe
def representations(server: Server) -> Observations:
    for accept in [
        PROTOBUF,
        f"{PROTOBUF},application/json",
        "application/cbor",
        "application/cbor,application/json",
        "application/yaml",
        "*/*",
        "text/html",
    ]:
        answer = server.get(f"{MAPS}/a", accept=accept)
        yield f"Accept: {accept}", {"code": answer.status, "type": answer.headers["Content-Type"]}
    yield "metadata of one", server.get(f"{MAPS}/a", accept=METADATA % "")
    yield "metadata of a list", server.get(f"{MAPS}?labelSelector=n%3Da", accept=METADATA % "List")
    yield (
        "table without objects",
        seen(
            server.get(f"{MAPS}/a?includeObject=None", accept=TABLE),
            lambda body: body["rows"][0].get("object"),
        ),
    )
    tables = """
        pods services nodes namespaces secrets events endpoints persistentvolumes
        persistentvolumeclaims serviceaccounts resourcequotas apps/v1/deployments
        apps/v1/statefulsets apps/v1/daemonsets batch/v1/jobs batch/v1/cronjobs
        networking.k8s.io/v1/ingresses policy/v1/poddisruptionbudgets
        autoscaling/v2/horizontalpodautoscalers storage.k8s.io/v1/storageclasses
    """
    for name in tables.split():
        path = f"apis/{name}" if "/" in name else f"api/v1/{name}"
        yield (
            f"columns of {path}",
            seen(
                server.get(f"/{path}", accept=TABLE),
                lambda body: " ".join(
                    column["name"] + "*" * column["priority"]
                    for column in body["columnDefinitions"]
                ),
            ),
        )
    yield (
        "YAML body",
        server.post(MAPS, b"metadata: {name: yaml}\ndata: {a: b}", content="application/yaml"),
    )
    yield "unknown media type", server.post(MAPS, b"a", content="text/plain")
    yield "broken JSON", server.post(MAPS, b"{")
    yield "wrong type of a field", server.post(MAPS, config_map("typed", a=1))
    yield "wrong kind", server.post(MAPS, pod("kind"))
    yield "other namespace", server.post(MAPS, {"metadata": {"name": "n", "namespace": "default"}})
    for level in ("Ignore", "Warn", "Strict"):
        path = f"{MAPS}?dryRun=All&fieldValidation={level}"
        yield f"unknown field, {level}", server.post(path, {**config_map("u"), "dta": {}})
        yield (
            f"duplicate field, {level}",
            server.post(path, b'{"metadata": {"name": "u", "name": "v"}}'),
        )


@probe
def writes(server: Server) -> Observations:
    old = server.post(MAPS, config_map("put", a="1")).body
    yield "exists already", server.post(MAPS, config_map("put"))
    yield "unchanged", seen(server.call("PUT", f"{MAPS}/put", old), lambda body: body == old)
    yield "unconditional", server.call("PUT", f"{MAPS}/put", config_map("put", a="2"))
    yield "stale", server.call("PUT", f"{MAPS}/put", old)
    yield "absent", server.call("PUT", f"{MAPS}/absent", config_map("absent"))
    yield (
        "failed test",
        server.patch(f"{MAPS}/put", [{"op": "test", "path": "/data/a", "value": "0"}], JSON_PATCH),
    )
    yield (
        "failed precondition",
        server.call("DELETE", f"{MAPS}/put", {"preconditions": {"uid": "1"}}),
    )
    server.patch(f"{MAPS}/put", {"metadata": {"finalizers": ["example.com/a"]}})
    yield "deletion with a finalizer", server.call("DELETE", f"{MAPS}/put")
    yield (
        "finalizer added late",
        server.patch(f"{MAPS}/put", {"metadata": {"finalizers": ["example.com/b"]}}),
    )
    yield "last finalizer", seen(server.patch(f"{MAPS}/put", {"metadata": {"finalizers": None}}))
    yield "deletion", server.call("DELETE", f"{MAPS}/e")
    yield (
        "deletion of a collection",
        seen(server.call("DELETE", f"{MAPS}?labelSelector=n%3Dd"), names),
    )
    yield "absent namespace", server.post("/api/v1/namespaces/absent/configmaps", config_map("a"))
    yield (
        "deletion of default",
        seen(server.call("DELETE", "/api/v1/namespaces/default?dryRun=All")),
    )
    server.post(DEPLOYMENTS, deployment("patched", replicas=0))
    second = {"containers": [{"name": "second", "image": "b"}]}
    for name, patch in {
        "merge by key": {"template": {"spec": second}},
        "$patch": {"template": {"spec": {"containers": [{"name": "main", "$patch": "delete"}]}}},
        "$retainKeys": {"strategy": {"$retainKeys": ["type"], "type": "Recreate"}},
    }.items():
        yield name, seen(server.patch(f"{DEPLOYMENTS}/patched", {"spec": patch}, STRATEGIC), spec)
    server.post(
        SERVICES, {"metadata": {"name": "s"}, "spec": {"type": "NodePort", "ports": [{"port": 80}]}}
    )
    for change in [
        {"type": "ClusterIP"},
        {"clusterIP": "None"},
        {"type": "ExternalName", "externalName": "a.example"},
    ]:
        yield f"Service to {change}", seen(server.patch(f"{SERVICES}/s", {"spec": change}), spec)


@probe
def server_side_apply(server: Server) -> Observations:
    def apply(manager: str, thing: Object, query: str = "") -> Object | Response:
        def owned(body: Object) -> Object:
            entries = [
                entry
                for entry in body["metadata"]["managedFields"]
                if entry.get("subresource") != "status"
                and entry["manager"] in ("one", "two", "differential")
            ]
            return {
                "spec": body["spec"],
                "managedFields": sorted(entries, key=lambda entry: entry["manager"]),
            }

        return seen(
            server.patch(f"{DEPLOYMENTS}/applied?fieldManager={manager}{query}", thing, APPLY),
            owned,
        )

    yield "creation", apply("one", deployment("applied", replicas=0, paused=True))
    yield "shared fields", apply("two", deployment("applied", replicas=0))
    yield "conflict", apply("two", deployment("applied", replicas=1))
    yield "force", apply("two", deployment("applied", replicas=1), "&force=true")
    yield "field left out", apply("one", deployment("applied"))
    server.patch(f"{DEPLOYMENTS}/applied/scale", {"spec": {"replicas": 2}})
    yield "conflict with scale", apply("two", deployment("applied", replicas=1))
    yield "no manager", apply("", deployment("applied"))
    yield "unknown field", apply("one", deployment("applied", nothing=1))
    yield "null", apply("one", deployment("applied", strategy=None))
    twice = deployment("applied")
    twice["spec"]["template"]["spec"]["containers"][0]["env"] = [{"name": "A", "value": "1"}] * 2
    yield "key twice", apply("one", twice)


@probe
def subresources(server: Server) -> Observations:
    scale = f"{DEPLOYMENTS}/patched/scale"
    yield "scale", server.get(scale)
    yield "negative scale", server.patch(scale, {"spec": {"replicas": -1}})
    yield (
        "status leaves the spec",
        seen(server.patch(f"{DEPLOYMENTS}/patched/status", {"spec": {"replicas": 7}}), spec),
    )
    yield (
        "negative status",
        seen(server.patch(f"{DEPLOYMENTS}/patched/status", {"status": {"replicas": -1}})),
    )
    sized = pod("p")
    sized["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "100m"}}
    server.post(PODS, sized)
    yield "log of a pod without a node", seen(server.get(f"{PODS}/p/log"))
    change: Object = {
        "spec": {"containers": [{"name": "main", "resources": {"requests": {"cpu": "200m"}}}]}
    }
    yield "resize", seen(server.patch(f"{PODS}/p/resize", change, STRATEGIC))
    change = {"spec": {"ephemeralContainers": [{"name": "debug", "image": "shell:1"}]}}
    yield (
        "ephemeral container",
        seen(
            server.patch(f"{PODS}/p/ephemeralcontainers", change, STRATEGIC),
            lambda body: body["spec"]["ephemeralContainers"],
        ),
    )
    binding = {
        "apiVersion": "v1",
        "kind": "Binding",
        "metadata": {"name": "p"},
        "target": {"name": "elsewhere"},
    }
    yield "binding", server.post(f"{PODS}/p/binding", binding)
    yield "second binding", server.post(f"{PODS}/p/binding", binding)
    server.post(PODS, pod("q"))
    yield "bindings", server.post(f"{CORE}/bindings", {**binding, "metadata": {"name": "q"}})
    server.post(PODS, pod("r"))
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "r"}}
    yield "eviction", server.post(f"{PODS}/r/eviction", eviction)
    yield "eviction of an absent pod", server.post(f"{PODS}/r/eviction", eviction)


@probe
def identities(server: Server) -> Observations:
    def claims(body: Object) -> Object:
        payload = json.loads(base64.urlsafe_b64decode(body["status"]["token"].split(".")[1] + "=="))
        return {
            key: "SET" if key in ("exp", "iat", "nbf") else value for key, value in payload.items()
        }

    def status(body: Object) -> object:
        return body["status"]

    request = f"{CORE}/serviceaccounts/default/token"
    yield "short token", server.post(request, {"spec": {"expirationSeconds": 5}})
    yield "claims", seen(server.post(request, {"spec": {}}), claims)
    token = server.post(request, {"spec": {"audiences": ["vault"]}}).body["status"]["token"]
    reviews = "/apis/authentication.k8s.io/v1"
    for audiences in (["vault"], ["other"]):
        yield (
            f"TokenReview for {audiences}",
            seen(
                server.post(
                    f"{reviews}/tokenreviews", {"spec": {"token": token, "audiences": audiences}}
                ),
                status,
            ),
        )
    account = Server(server.port, token=server.post(request, {"spec": {}}).body["status"]["token"])
    yield "SelfSubjectReview", seen(account.post(f"{reviews}/selfsubjectreviews", {}), status)
    for path in (PODS, "/apis", "/version", "/openapi/v3", "/.well-known/openid-configuration"):
        yield f"{path} for a service account", seen(account.get(path))
        yield f"{path} for nobody", seen(Server(server.port).get(path))
    reviews, question = (
        "/apis/authorization.k8s.io/v1",
        {"verb": "get", "resource": "pods", "namespace": "probes"},
    )
    yield (
        "SelfSubjectAccessReview",
        seen(
            account.post(
                f"{reviews}/selfsubjectaccessreviews", {"spec": {"resourceAttributes": question}}
            ),
            status,
        ),
    )
    yield (
        "SelfSubjectRulesReview",
        seen(
            account.post(f"{reviews}/selfsubjectrulesreviews", {"spec": {"namespace": "probes"}}),
            lambda body: sorted(body["status"]),
        ),
    )
    for path in ("subjectaccessreviews", "namespaces/probes/localsubjectaccessreviews"):
        yield (
            path,
            seen(
                server.post(
                    f"{reviews}/{path}",
                    {
                        "metadata": {"namespace": "probes"} if "/" in path else {},
                        "spec": {"user": "ada", "resourceAttributes": question},
                    },
                ),
                status,
            ),
        )
    yield "impersonation", seen(server.get(PODS, headers={"Impersonate-User": "ada"}))


def is_refused(server: Server, thing: Object) -> bool:
    return not server.post(f"{MAPS}?dryRun=All", thing).ok


@probe
def admission(server: Server) -> Observations:
    for mode in ("enforce", "warn"):
        server.make_namespace(mode, {f"pod-security.kubernetes.io/{mode}": "restricted"})
        for path, thing in (
            ("api/v1/namespaces/%s/pods", pod("p")),
            ("apis/apps/v1/namespaces/%s/deployments", deployment("d")),
        ):
            answer = server.post(f"/{path % mode}?dryRun=All", thing)
            yield (
                f"{mode} restricted, {thing['kind']}",
                {"code": answer.status, "warned": "Warning" in answer.headers},
            )
    server.post(
        f"{CORE}/serviceaccounts",
        {"metadata": {"name": "puller"}, "imagePullSecrets": [{"name": "pull"}]},
    )
    yield (
        "pull secrets of the account",
        seen(
            server.post(f"{PODS}?dryRun=All", pod("p2", serviceAccountName="puller")),
            lambda body: body["spec"].get("imagePullSecrets"),
        ),
    )
    root = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolic"
    for number, text in enumerate(
        [
            "object.?data.?a.orValue('') == '1'",
            "request.userInfo.username != ''",
            "namespaceObject.metadata.name == 'probes'",
            "oldObject == null",
            "authorizer.group('').resource('pods').check('get').allowed()",
        ]
    ):
        name, rule = (
            f"policy-{number}",
            {
                "apiGroups": [""],
                "apiVersions": ["v1"],
                "operations": ["CREATE"],
                "resources": ["configmaps"],
            },
        )
        created = server.post(
            f"{root}ies",
            {
                "metadata": {"name": name},
                "spec": {
                    "matchConstraints": {
                        "resourceRules": [rule],
                        "objectSelector": {"matchLabels": {"n": name}},
                    },
                    "validations": [{"expression": text}, {"expression": "object.data.a == '1'"}],
                },
            },
        )
        yield f"policy with {text}", seen(created)
        server.post(
            f"{root}ybindings",
            {
                "metadata": {"name": name},
                "spec": {"policyName": name, "validationActions": ["Deny"]},
            },
        )
        if created.ok:
            poll(functools.partial(is_refused, server, config_map(name, a="2")))
        yield (
            f"object under {text}",
            seen(server.post(f"{MAPS}?dryRun=All", config_map(name, a="1"))),
        )


def compare(comparison: Comparison, suite: str, prefix: str, function: Probe) -> None:
    """A probe runs to its end on one server, and then on the other."""
    real, ours = (dict(function(server)) for server in comparison.servers)
    for name in real:
        answers = dict(zip(comparison.servers, (real[name], ours[name]), strict=True))
        comparison.check(suite, prefix + name, answers.get)


def succeeds(request: Callable[[], Response]) -> bool:
    return request().ok


def run(comparison: Comparison) -> None:
    compare(comparison, "discovery", "", lambda server: discovery(server, comparison.servers[0]))
    for server in comparison.servers:
        server.make_namespace("probes")
        # Admission reads the namespace and its account from caches.
        pod = {"metadata": {"name": "a"}, "spec": {"containers": [{"name": "a", "image": "a"}]}}
        attempt = functools.partial(server.post, f"{PODS}?dryRun=All", pod)
        poll(functools.partial(succeeds, attempt))
    for function in PROBES:
        compare(comparison, "machinery", f"{function.__name__}: ", function)
