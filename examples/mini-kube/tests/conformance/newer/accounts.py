"""Service accounts: their tokens, reviews of their access, and the cluster's CA."""

from harness import images
from harness.case import Case, agnhost, pod, shell
from support.api import Object
from support.waiting import check, equal, eventually, expect

RBAC = "rbac.authorization.k8s.io"


def token_review(case: Case) -> None:
    accounts = case.resource("serviceaccounts")
    accounts.create("robot", {})
    token = case.client.call("POST", accounts.path("robot/token"), {"spec": {}})["status"]["token"]
    path = "/apis/authentication.k8s.io/v1/tokenreviews"
    status = case.client.call("POST", path, {"spec": {"token": token}})["status"]
    user = {"username": f"system:serviceaccount:{case.name}:robot"}
    expect(status, {"authenticated": True, "error": None, "user": user})


def access_reviews(case: Case) -> None:
    """They say what happens to a request that impersonates the account."""
    case.resource("serviceaccounts").create("robot", {})
    user, root = f"system:serviceaccount:{case.name}:robot", "/apis/authorization.k8s.io/v1"
    question = {"verb": "list", "resource": "configmaps", "namespace": case.name}
    review = {"spec": {"user": user, "resourceAttributes": question}}

    def agree(allowed: bool) -> None:
        path, headers = case.resource("configmaps").path(), {"Impersonate-User": user}
        equal(case.client.request("GET", path, headers=headers).status, 200 if allowed else 403)
        for name in ("subjectaccessreviews", f"namespaces/{case.name}/localsubjectaccessreviews"):
            equal(case.client.call("POST", f"{root}/{name}", review)["status"]["allowed"], allowed)

    agree(allowed=False)
    binding = {
        "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": "view"},
        "subjects": [{"kind": "ServiceAccount", "name": "robot", "namespace": case.name}],
    }
    case.resource("rolebindings").create("view", binding)
    eventually(lambda: agree(allowed=True))


def root_ca(case: Case) -> None:
    """A pod verifies the API server with it."""
    maps, name = case.resource("configmaps"), "kube-root-ca.crt"
    data = maps.wait(name, {})["data"]
    script = "curl -sS --cacert /ca/ca.crt https://kubernetes.default.svc/version"
    container = shell(script) | {"image": images.AGNHOST}
    container["volumeMounts"] = [{"name": "ca", "mountPath": "/ca"}]
    volume = {"name": "ca", "configMap": {"name": name}}
    log = "".join(case.output(pod(container, volumes=[volume])))
    check("gitVersion" in log, f"a version, found {log}")
    for namespace in ("default", "kube-node-lease", "kube-public", "kube-system"):
        case.resource("configmaps", namespace=namespace).wait(name, {"data": data})
    maps.delete(name)
    maps.wait(name, {"data": data})
    maps.update(name, {"data": {"ca.crt": ""}})
    maps.wait(name, {"data": data})


def issuer_discovery(case: Case) -> None:
    """A pod verifies its token with the keys that it finds through the token's issuer."""
    container: Object = agnhost(
        "test-service-account-issuer-discovery",
        "--in-cluster-discovery",
        "--token-path=/oidc/token",
        "--audience=conformance",
    )
    container["volumeMounts"] = [{"name": "token", "mountPath": "/oidc"}]
    source = {"serviceAccountToken": {"path": "token", "audience": "conformance"}}
    volume = {"name": "token", "projected": {"sources": [source]}}
    log = "\n".join(case.output(pod(container, volumes=[volume])))
    check("Validated signature" in log, f"a valid token, found {log}")
