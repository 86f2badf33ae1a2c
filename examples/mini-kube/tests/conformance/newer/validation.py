"""Unknown and repeated fields under `fieldValidation=Strict`. Clients match the messages."""

import json

from harness.case import Case, pod, workload
from harness.resource import Resource, merged
from newer.definitions import TEXT, define, fields, version
from support.api import APPLY, Object, Response
from support.waiting import expect

STRICT = "fieldValidation=Strict&fieldManager=conformance"
ANYTHING = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
EMBEDDED = ANYTHING | {"x-kubernetes-embedded-resource": True}
UNDECLARED = "field not declared in schema"


def with_schema(case: Case, schema: Object) -> Resource:
    return define(case, version("v1", schema))[0]


def apply(widgets: Resource, *lines: str) -> Response:
    """The lines follow `metadata.name` of a new custom object."""
    head = (f"apiVersion: {widgets.version}", "kind: Widget", "metadata:", "  name: one")
    text = "\n".join(head + lines)
    return widgets.client.request("PATCH", f"{widgets.path('one')}?{STRICT}", text, APPLY)


def expect_failure(response: Response, text: str) -> None:
    """Upstream requires the message, and no particular status."""
    response.expect_refusal(max(response.status, 400), text)


def without_schema(case: Case) -> None:
    widgets = with_schema(case, ANYTHING)
    expect(apply(widgets, "spec: {unknown: a}").body, {"spec": {"unknown": "a"}})


def valid_object(case: Case) -> None:
    widgets = with_schema(case, fields(spec=fields(known=TEXT)))
    expect(apply(widgets, "spec: {known: a}").body, {"spec": {"known": "a"}})


def unknown_field(case: Case) -> None:
    response = apply(with_schema(case, fields(spec=ANYTHING)), "unknown: a", "spec: {kept: a}")
    expect_failure(response, f".unknown: {UNDECLARED}")


def repeated_field(case: Case) -> None:
    response = apply(with_schema(case, fields(spec=ANYTHING)), "spec:", "  twice: a", "  twice: b")
    expect_failure(response, 'line 7: key "twice" already set in map')


def unknown_metadata(case: Case) -> None:
    """One at a time, because either would be enough for a refusal."""
    widgets = with_schema(case, fields(spec=fields(inner=EMBEDDED)))
    expect_failure(apply(widgets, "  unknown: a"), f".metadata.unknown: {UNDECLARED}")
    inner = "spec: {inner: {apiVersion: v1, kind: ConfigMap, metadata: {name: a, unknown: a}}}"
    expect_failure(apply(widgets, inner), f".spec.inner.metadata.unknown: {UNDECLARED}")


def post_deployment(case: Case, change: Object) -> Response:
    deployments = case.resource("deployments")
    body = deployments.named("web", merged(workload(pod(), replicas=0), change))
    text = json.dumps(body).replace('"AGAIN"', '"replicas"')
    return case.client.request("POST", f"{deployments.path()}?{STRICT}", text)


def built_in_fields(case: Case) -> None:
    message = 'strict decoding error: unknown field "spec.unknown", duplicate field "spec.replicas"'
    post_deployment(case, {"spec": {"unknown": 1, "AGAIN": 0}}).expect_refusal(400, message)


def built_in_metadata(case: Case) -> None:
    message = 'strict decoding error: unknown field "metadata.unknown"'
    post_deployment(case, {"metadata": {"unknown": 1}}).expect_refusal(400, message)
