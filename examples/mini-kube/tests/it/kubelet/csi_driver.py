"""A CSI node driver whose volumes are bind mounts, and the pods that use it."""

import subprocess
import threading
from collections import defaultdict
from pathlib import Path

from api import create, get, kubectl, until
from machine import KUBELET, agent, output, run_pod, server
from rpc import Message, message, parse, registered, serve, text

NAME, SOCKET = "csi.example.com", KUBELET / "plugins/csi.sock"
STAGE_UNSTAGE_VOLUME = 1
calls: dict[str, list[str]] = defaultdict(list)
hangs, goes_on = threading.Event(), threading.Event()


def record(call: str, request: Message) -> None:
    calls[text(request, 1)].append(call)


def mount(source: str, target: str) -> None:
    Path(target).mkdir(exist_ok=True)
    subprocess.run(["mount", "--bind", source, target], check=True)


def provision(name: str) -> str:
    Path(name).mkdir()
    Path(name, "name").write_text(f"{name}\n")
    return name


def stage(request: Message) -> None:
    record("stage", request)
    mount(provision(text(request, 1)), text(request, 3))


def publish(request: Message) -> None:
    record("publish", request)
    context = {text(entry, 1): text(entry, 2) for entry in map(parse, request[8])}
    if context["csi.storage.k8s.io/pod.name"] == "held":
        hangs.set()
        goes_on.wait()
    is_inline = context["csi.storage.k8s.io/ephemeral"] == "true"
    mount(provision(context["name"]) if is_inline else text(request, 3), text(request, 4))


def unmount(call: str, request: Message) -> None:
    record(call, request)
    subprocess.run(["umount", text(request, 2)], check=True)


def drivers() -> str:
    return kubectl("get csinodes -o jsonpath={..drivers[*].name},{..drivers[*].nodeID}")


def a_volume_is_staged_once_for_two_pods() -> None:
    common, size = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}, {"storage": "1Mi"}
    source = {"driver": NAME, "volumeHandle": "disk"}
    create("PersistentVolume", "volume", {**common, "capacity": size, "csi": source})
    create("PersistentVolumeClaim", "claim", {**common, "resources": {"requests": size}})
    for pod in "first", "second":
        run_pod(pod, "cat /mnt/name", {"persistentVolumeClaim": {"claimName": "claim"}})
    assert output("first") == output("second") == "disk"
    # Where backup tools look.
    assert len(list(KUBELET.glob("pods/*/volumes/*/volume/mount/name"))) == 2
    kubectl("delete pod first")
    until("it is unpublished", lambda: "unpublish" in calls["disk"])
    kubectl("delete pod second")
    until("it is unstaged", lambda: "unstage" in calls["disk"])
    made = calls.pop("disk")
    assert made == ["stage", "publish", "publish", "unpublish", "unpublish", "unstage"], made


with (
    server(),
    agent(),
    serve(
        SOCKET,
        "csi.v1.Node",
        NodeGetCapabilities=lambda _: message(message(message(STAGE_UNSTAGE_VOLUME))),
        NodeGetInfo=lambda _: message("machine-7"),
        NodeStageVolume=stage,
        NodePublishVolume=publish,
        NodeUnpublishVolume=lambda request: unmount("unpublish", request),
        NodeUnstageVolume=lambda request: unmount("unstage", request),
    ),
):
    modes = ["Persistent", "Ephemeral"]
    spec = {"attachRequired": False, "podInfoOnMount": True, "volumeLifecycleModes": modes}
    create("CSIDriver", NAME, spec, "storage.k8s.io/v1")
    with registered("CSIPlugin", NAME, SOCKET, "1.0.0"):
        until("the CSINode has the driver", lambda: drivers() == f"{NAME},machine-7")
        try:
            inline = {"driver": NAME, "volumeAttributes": {"name": "inline"}}
            run_pod("held", "cat /mnt/name", {"csi": inline})
            until("the driver hangs", hangs.is_set)
            a_volume_is_staged_once_for_two_pods()
            assert get("pod held")["status"]["phase"] == "Pending"
        finally:
            goes_on.set()
        assert output("held") == "inline"
        kubectl("delete pod held")
        until("no pod has a directory", lambda: not list(KUBELET.glob("pods/*")))
        assert list(calls.values()) == [["publish", "unpublish"]], calls
    until("the CSINode loses the driver", lambda: NAME not in drivers())
