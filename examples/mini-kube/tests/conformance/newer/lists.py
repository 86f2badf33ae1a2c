"""Lists in pages."""

import subprocess
from urllib.parse import quote

from harness.case import Case, pod
from harness.resource import Resource
from support.api import Object
from support.processes import mini_kube
from support.waiting import check, equal, eventually, expect

NAMES = [f"template-{number:03}" for number in range(400)]
LIMIT = 70


def fill(case: Case) -> Resource:
    templates = case.resource("podtemplates")
    for name in NAMES:
        templates.create(name, {"template": pod()})
    return templates


def page_path(templates: Resource, token: str) -> str:
    return f"{templates.path()}?limit={LIMIT}&continue={quote(token)}"


def read_pages(templates: Resource, token: str, rest: list[str]) -> str:
    """They must hold `rest`, and have one resourceVersion, which is returned.

    An object that is created after the first page must change neither.
    """
    versions: set[str] = set()
    while rest:
        page = templates.client.get(page_path(templates, token))
        names = [item["metadata"]["name"] for item in page["items"]]
        check(0 < len(names) <= LIMIT, f"1 to {LIMIT} items, found {names}")
        equal(names, rest[: len(names)])
        rest, token = rest[len(names) :], page["metadata"].get("continue", "")
        equal(page["metadata"].get("remainingItemCount"), len(rest) or None)
        equal(bool(token), bool(rest))
        if not versions:
            templates.create("template-late", {"template": pod()})
        versions.add(page["metadata"]["resourceVersion"])
    equal(len(versions), 1)
    return versions.pop()


def pages(case: Case) -> None:
    templates = fill(case)
    read_pages(templates, "", NAMES)
    whole = case.client.get(templates.path())
    equal([item["metadata"]["name"] for item in whole["items"]], [*NAMES, "template-late"])
    expect(whole["metadata"], {"continue": {None, ""}, "remainingItemCount": None})


def after_compaction(case: Case) -> None:
    """The refusal of an expired token has another, which continues at a later revision."""
    templates = fill(case)
    page = case.client.get(page_path(templates, ""))
    first = page["metadata"]
    equal((len(page["items"]), first["remainingItemCount"]), (LIMIT, len(NAMES) - LIMIT))
    for name in "ab":
        case.resource("configmaps").create(name, {})
    command = [str(mini_kube()), "store", "compact", f"--kubeconfig={case.cluster.kubeconfig}"]
    subprocess.run(command, capture_output=True, check=True)

    def expired() -> Object:
        response = case.client.request("GET", page_path(templates, first["continue"]))
        response.expect_refusal(410)
        return dict(response.body)

    version = read_pages(templates, eventually(expired)["metadata"]["continue"], NAMES[LIMIT:])
    check(version != first["resourceVersion"], "another resourceVersion")
