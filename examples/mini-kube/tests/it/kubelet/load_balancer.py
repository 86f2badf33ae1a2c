"""With --disable-service-lb, only another controller writes the status of a LoadBalancer."""

import socket
import subprocess

from api import kubectl, until
from machine import agent, server

ADDRESS = "192.0.2.7"
ENDPOINTS = """
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: new, labels: {kubernetes.io/service-name: new}}
addressType: IPv4
endpoints: [{addresses: [127.0.0.1]}]
ports: [{name: "82", port: 8080}]
"""


def addresses(service: str) -> str:
    return kubectl(f"get service {service} -o jsonpath={{.status.loadBalancer.ingress[*].ip}}")


def is_served() -> bool:
    with socket.socket() as client:
        return client.connect_ex((ADDRESS, 82)) == 0


subprocess.run(["ip", "address", "add", f"{ADDRESS}/32", "dev", "lo"], check=True)
with server("--shared-network") as control_plane, agent():
    kubectl("create service loadbalancer old --tcp 81")
    until("the node is the load balancer", lambda: addresses("old"))
    control_plane.kill()
    control_plane.start("--disable-service-lb")
    until("its address is withdrawn", lambda: not addresses("old"))

    kubectl("create service loadbalancer new --tcp 82")
    kubectl("create -f -", ENDPOINTS)
    patch = '{"status":{"loadBalancer":{"ingress":[{"ip":"' + ADDRESS + '"}]}}}'
    kubectl(f"patch service new --subresource status -p {patch}")
    until("the node has acted on that status", is_served)
    found = addresses("old"), addresses("new")
    assert found == ("", ADDRESS), found
