"""CEL in admission: the `matchConditions` of webhooks, and ValidatingAdmissionPolicies."""

from harness.case import Case, pod, workload
from support.api import Object
from support.waiting import equal, eventually, expect


def own_namespace(case: Case) -> Object:
    return {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": case.name}}}


def configuration(case: Case, expression: str) -> Object:
    hook = case.cluster.webhooks.admission("mark", "configmaps", "CREATE") | own_namespace(case)
    return {"webhooks": [hook | {"matchConditions": [{"name": "only", "expression": expression}]}]}


def invalid_match_condition(case: Case, plural: str) -> None:
    body = configuration(case, "... [] not CEL")
    case.resource(plural).expect_refusal(case.name, body, 422, "compilation failed")


def match_condition_skips(case: Case) -> None:
    body = configuration(case, "object.metadata.name != 'skipped'")
    case.resource("mutatingwebhookconfigurations").create(case.name, body)
    maps = case.resource("configmaps")

    def data(name: str) -> object:
        created = case.client.call("POST", f"{maps.path()}?dryRun=All", maps.named(name, {}))
        return created.get("data")

    eventually(lambda: equal(data("other"), {"mutated": "yes"}))
    equal(data("skipped"), None)


def enforce(case: Case, policy: Object) -> None:
    """The policy must refuse a Deployment of 1 replica, admit one of 3, and ignore ReplicaSets."""
    rule = {"apiGroups": ["apps"], "apiVersions": ["v1"], "resources": ["deployments"]}
    constraints = {"resourceRules": [rule | {"operations": ["CREATE"]}]} | own_namespace(case)
    spec = policy | {"matchConstraints": constraints}
    case.resource("validatingadmissionpolicies").create(case.name, {"spec": spec})
    spec = {"policyName": case.name, "validationActions": ["Deny"]}
    case.resource("validatingadmissionpolicybindings").create(case.name, {"spec": spec})
    deployments, template = case.resource("deployments"), pod(schedulerName="nobody")
    one = workload(template, replicas=1)
    eventually(lambda: deployments.expect_refusal("one", one, 422, "more than 1, not 1"))
    expect(deployments.create("three", workload(template, replicas=3)), {"spec": {"replicas": 3}})
    case.resource("replicasets").create("one", one)


MESSAGE = {"messageExpression": "'more than 1, not ' + string(object.spec.replicas)"}


def policy(case: Case) -> None:
    validations = [
        {"expression": "object.spec.replicas > 1"} | MESSAGE,
        {"expression": f"namespaceObject.metadata.name == '{case.name}'"},
    ]
    enforce(case, {"validations": validations})


def policy_with_variables(case: Case) -> None:
    variables = [
        {"name": "replicas", "expression": "object.spec.replicas"},
        {"name": "odd", "expression": "variables.replicas % 2 == 1"},
    ]
    validations = [
        {"expression": "variables.replicas > 1"} | MESSAGE,
        {"expression": "variables.odd", "message": "not odd"},
    ]
    enforce(case, {"variables": variables, "validations": validations})
    case.resource("deployments").expect_refusal("two", workload(pod(), replicas=2), 422, "not odd")
