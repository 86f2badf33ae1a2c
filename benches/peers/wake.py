"""The first request to a Deployment that has scaled to zero, with the start of its program."""

import asyncio
import time

import objects
from container_pods import IMAGE, busybox
from figures import Options, report
from servers import ControlPlane, quorate
from starts import SETTLE, spec
from support.api import Json
from wasm_pods import PORT, guest, smallest

SERVICES = "/api/v1/namespaces/default/services"
HTTPD = ["/bin/busybox", "httpd", "-f", "-p", str(PORT)]


async def deploy(plane: ControlPlane, name: str, pod: Json) -> str:
    """Returns the address of its Service."""
    deployment = objects.deployment(name, 1)
    deployment["metadata"]["annotations"] = {"quorate.dev/idle-after-seconds": "3"}
    deployment["spec"]["template"]["spec"] = pod
    service = {"selector": {"app": name}, "ports": [{"port": PORT}]}
    await plane.api.call("POST", SERVICES, {"metadata": {"name": name}, "spec": service})
    await plane.api.call("POST", objects.DEPLOYMENTS, deployment)
    return str((await plane.api.get(f"{SERVICES}/{name}"))["spec"]["clusterIP"])


async def request(address: str) -> float:
    """Milliseconds until the response begins."""
    began = time.monotonic()
    reader, writer = await asyncio.open_connection(address, PORT)
    writer.write(b"GET / HTTP/1.1\r\nHost: bench\r\n\r\n")
    await asyncio.wait_for(reader.readuntil(b"HTTP/1."), 60)
    writer.close()
    return 1000 * (time.monotonic() - began)


async def wake(options: Options) -> None:
    pods = {
        "wasm": guest(smallest(options.work)),
        "process": spec("process", f"file://{HTTPD[0]}", args=HTTPD[1:]),
        "container": spec("oci", IMAGE, command=HTTPD),
    }
    times: dict[str, list[float]] = {name: [] for name in pods}
    with busybox(options.work) as archives:
        async with quorate(options.folder(), 1, archives) as plane:
            addresses = {name: await deploy(plane, name, pod) for name, pod in pods.items()}

            async def all_sleep() -> bool:
                deployments = (await plane.api.get(objects.DEPLOYMENTS))["items"]
                left = (await plane.api.get(objects.PODS))["items"]
                return not left and not any(it["spec"]["replicas"] for it in deployments)

            for _ in range(options.rounds):
                await plane.until("all have scaled to zero", all_sleep)
                for name, address in addresses.items():
                    await asyncio.sleep(SETTLE)
                    times[name].append(await request(address))
    for name, values in times.items():
        report(f"first response from zero, {name}: ms", values)
