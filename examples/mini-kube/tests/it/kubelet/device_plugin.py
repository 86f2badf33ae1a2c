"""A device plugin that registers in both ways, and pods that keep its devices across a restart."""

import threading
from collections.abc import Iterator
from contextlib import AbstractContextManager
from pathlib import Path

import grpc

from api import get, kubectl, until
from machine import KUBELET, agent, output, run_pod, server
from rpc import Message, field, message, parse, registered, serve, text

GPU, SOCKET = "example.com/gpu", KUBELET / "device-plugins/gpu.sock"
allocated: list[str] = []


def allocate(request: Message) -> bytes:
    device = text(parse(request[1][0]), 1)
    allocated.append(device)
    variable = message("DEVICE", device)
    return message(message(variable))


def plugin(socket: Path, *healthy: str) -> AbstractContextManager[None]:
    def watch(_: Message, call: grpc.ServicerContext) -> Iterator[bytes]:
        devices = [message("0", "Unhealthy"), *(message(name, "Healthy") for name in healthy)]
        yield b"".join(field(1, device) for device in devices)
        ended = threading.Event()
        if call.add_callback(ended.set):
            ended.wait()

    return serve(
        socket,
        "v1beta1.DevicePlugin",
        GetDevicePluginOptions=lambda _: None,
        ListAndWatch=watch,
        Allocate=allocate,
    )


def register() -> None:
    with grpc.insecure_channel(f"unix:{SOCKET.with_name('kubelet.sock')}") as channel:
        call = channel.unary_unary("/v1beta1.Registration/Register")
        call(message("v1beta1", SOCKET.name, GPU), timeout=90, wait_for_ready=True)


def allocatable(resource: str) -> int:
    nodes = get("nodes")["items"]
    return sum(int(it["status"].get("allocatable", {}).get(resource, 0)) for it in nodes)


def device_of_new(pod: str) -> str:
    run_pod(pod, "echo $DEVICE", resources={"limits": {GPU: "1"}})
    return output(pod)


with server(), agent() as node:
    until("the node listens", SOCKET.with_name("kubelet.sock").exists)
    with plugin(SOCKET, "a", "b"):
        register()
        until("the healthy devices are allocatable", lambda: allocatable(GPU) == 2)
        given = {pod: device_of_new(pod) for pod in ("first", "second")}
        assert sorted(given.values()) == ["a", "b"], given
        node.kill()
        node.start()
        until("the node removes the socket, to ask for a registration", lambda: not SOCKET.exists())

    other = KUBELET / "plugins/nic.sock"
    with (
        plugin(SOCKET, "a", "b", "c"),
        plugin(other, "n"),
        registered("DevicePlugin", "example.com/nic", other, "v1beta1"),
    ):
        register()
        until("the plugin is back", lambda: allocatable(GPU) == 3)
        until("the other has registered", lambda: allocatable("example.com/nic") == 1)
        assert device_of_new("third") == "c"
        for pod, device in given.items():
            assert kubectl(f"exec {pod} -- printenv DEVICE").strip() == device
        assert sorted(allocated) == ["a", "b", "c"], allocated
