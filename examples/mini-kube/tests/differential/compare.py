"""Decides whether two answers are equal, and names the kind of difference if not."""

import json
import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Set
from typing import TextIO

from servers import Server
from support.api import Json, Response
from support.waiting import T

Difference = tuple[str, Json, Json]  # the path, and the values of Kubernetes and Quorate
Known = Set[tuple[str, str]]

ABSENT = "<absent>"
# Fields whose values no two servers share. Only their presence is compared.
OWN = {
    "uid",
    "resourceVersion",
    "creationTimestamp",
    "deletionTimestamp",
    "time",
    "lastTransitionTime",
    "lastPhaseTransitionTime",
    "continue",
    "token",
    "expirationTimestamp",
    "nodePort",
    "healthCheckNodePort",
}
OWN_TEXTS = [
    (re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"), "UID"),
    (re.compile(r"kube-api-access-\w{5}"), "kube-api-access"),
    (re.compile(r"^(10|127)\.\d+\.\d+\.\d+$"), "ADDRESS"),
]


def plain(value: Json) -> Json:
    """Without uids, times and addresses. Of a refusal, what programs read: code, reason, fields."""
    if isinstance(value, Response):
        warnings = sorted(
            re.sub(r"^299 - ", "", text) for text in value.headers.get_all("Warning", [])
        )
        if value.ok:
            return {"code": value.status, "warnings": warnings, "body": plain(value.body)}
        status = value.body if isinstance(value.body, dict) else {}
        causes = (status.get("details") or {}).get("causes") or []
        return {
            "code": value.status,
            "reason": status.get("reason"),
            "message": status.get("message", str(value.body)),
            "fields": sorted({cause.get("field", "") for cause in causes} - {"", "<nil>"}),
        }
    if isinstance(value, dict):
        return {
            key: "SET" if key in OWN and item and isinstance(item, (str, int)) else plain(item)
            for key, item in value.items()
        }
    if isinstance(value, (list, tuple)):
        return [plain(item) for item in value]
    if isinstance(value, bytes):
        return value.decode(errors="replace")
    if isinstance(value, str):
        for pattern, replacement in OWN_TEXTS:
            value = pattern.sub(replacement, value)
    return value


def differences(real: Json, ours: Json, path: str = "") -> Iterator[Difference]:
    """Every place where two plain values differ. The wording of refusals may differ."""
    if isinstance(real, dict) and isinstance(ours, dict):
        if "code" in real and real["code"] != ours.get("code"):
            texts = [f"{side.get('code')} {side.get('message', '')}" for side in (real, ours)]
            yield f"{path}.code", texts[0].strip(), texts[1].strip()
            return
        for key in sorted(real.keys() | ours.keys()):
            if key != "message" or "code" not in real:
                yield from differences(
                    real.get(key, ABSENT), ours.get(key, ABSENT), f"{path}.{key}"
                )
    elif (
        isinstance(real, list)
        and isinstance(ours, list)
        and len(real) == len(ours)
        and not path.endswith((".fields", ".warnings"))
    ):
        for index, (one, other) in enumerate(zip(real, ours, strict=True)):
            yield from differences(one, other, f"{path}[{index}]")
    elif real != ours:
        yield path, real, ours


def is_empty(value: Json) -> bool:
    return (
        all(map(is_empty, value.values()))
        if isinstance(value, dict)
        else value in (ABSENT, None, "", [], 0)
    )


def kind_of(path: str, real: Json, ours: Json) -> str:
    """Sorting these names puts the worst first."""
    if path.endswith(".code"):
        accepted = real.startswith("2"), ours.startswith("2")
        return {
            (True, False): "1 only Quorate refuses",
            (False, True): "2 only Kubernetes refuses",
        }.get(accepted, "4 status code or reason")
    if path.endswith(".fields"):
        return "6 fields of the refusal"
    if path.endswith(".reason") and ".body" not in path:
        return "4 status code or reason"
    if path.endswith(".warnings"):
        return "7 warnings"
    if ".managedFields" in path:
        return "5 managedFields"
    if path.endswith(".generation") and is_empty(real):
        return "9 generation where Kubernetes has none"
    return "8 empty against absent" if is_empty(real) and is_empty(ours) else "3 content"


class Comparison:
    def __init__(self, real: Server, ours: Server, log: TextIO) -> None:
        self.servers, self.log = (real, ours), log
        self.counts: dict[str, Counter[str]] = defaultdict(Counter)

    def check(
        self, suite: str, name: str, ask: Callable[[Server], T], known: Known = frozenset()
    ) -> tuple[list[T], Known]:
        """Returns both answers and their differences. Those in `known` were counted before."""
        answers = [ask(server) for server in self.servers]
        real, ours = map(plain, answers)
        found = [item for item in differences(real, ours) if fingerprint(item) not in known]
        kind = min((kind_of(*item) for item in found), default="0 equal")
        self.counts[suite][kind] += 1
        if found:
            print(
                json.dumps({"suite": suite, "case": name, "kind": kind, "differences": found}),
                file=self.log,
                flush=True,
            )
        return answers, {fingerprint(item) for item in found if not item[0].endswith(".code")}

    def summary(self) -> None:
        for suite, counts in self.counts.items():
            print(f"{suite}: {sum(counts.values())}")
            for kind, count in sorted(counts.items()):
                print(f"  {count:6}  {kind[2:]}")
        total = sum(self.counts.values(), Counter[str]())
        equal, count = total.pop("0 equal", 0), sum(map(Counter.total, self.counts.values()))
        print(f"{equal} of {count} answers equal ({equal / max(count, 1):.1%})")
        for kind, count in sorted(total.items()):
            print(f"  {count:6}  {kind[2:]}")


def fingerprint(difference: Difference) -> tuple[str, str]:
    path, real, ours = difference
    return re.sub(r"\[\d+\]", "[]", path), json.dumps([real, ours], sort_keys=True)
