"""Services: their endpoints, their traffic, and the API server's proxy."""

import json

from harness.case import Case, agnhost, pod, shell
from harness.resource import labelled
from newer.operations import check_discovery
from support.api import Object
from support.waiting import check, equal, eventually, expect

OF_SERVICE = "kubernetes.io/service-name"
MANAGED_BY = "endpointslice.kubernetes.io/managed-by"
CA = "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt"
VERSION = f"curl --silent --max-time 30 --cacert {CA} https://kubernetes.default.svc/version"
# Answers each request with its method and its target.
ECHO = r"""
read -r method target _
while read -r line && [ ${#line} -gt 1 ]; do :; done
printf 'HTTP/1.0 200 OK\r\nContent-Type: text/plain\r\n\r\n'
[ $method = HEAD ] || echo $method $target
"""


def server(port: int) -> Object:
    """Tells its host name by HTTP and UDP, and calls the port `web`."""
    container = agnhost("netexec", f"--http-port={port}", f"--udp-port={port}")
    container["ports"] = [{"name": "web", "containerPort": port}]
    return container | {"readinessProbe": {"tcpSocket": {"port": port}, "periodSeconds": 1}}


def service(*ports: Object, **selector: str) -> Object:
    return {"spec": {"ports": list(ports), "selector": selector or None}}


def by_http(case: Case, address: str, port: int) -> str:
    return case.execute("client", f"curl --silent --max-time 2 {address}:{port}/hostname")


def start_client(case: Case) -> None:
    case.start("client", pod(agnhost("pause")) | labelled(app="client"))


def of_api_server(case: Case) -> None:
    services, endpoints, slices = (
        case.resource(plural, namespace="default")
        for plural in ("services", "endpoints", "endpointslices")
    )
    check_discovery(case, slices)
    expect(services.get("kubernetes"), {"spec": {"ports": [{"name": "https", "port": 443}]}})
    [subset] = endpoints.get("kubernetes")["subsets"]
    [address], [port] = subset["addresses"], subset["ports"]
    [found] = slices.items(f"{OF_SERVICE}=kubernetes")
    equal([one["addresses"] for one in found["endpoints"]], [[address["ip"]]])
    expect(found, {"ports": [port], "endpoints": [{"conditions": {"ready": True}}]})
    start_client(case)
    answer = case.execute("client", f"{VERSION} --connect-to ::{address['ip']}:{port['port']}")
    equal(json.loads(answer or "null"), case.client.get("/version"))


def endpoints_come_and_go(case: Case) -> None:
    services, endpoints, slices = map(case.resource, ("services", "endpoints", "endpointslices"))
    check_discovery(case, slices)
    services.create("web", service({"port": 80}, app="absent"))
    check(not endpoints.wait("web", {}).get("subsets"), "Endpoints without subsets")
    managed = labelled(**{MANAGED_BY: "endpointslice-controller.k8s.io"})
    [empty] = slices.wait_for_count(1, f"{OF_SERVICE}=web", managed)
    check(not empty.get("endpoints"), f"no endpoints in {empty}")
    check(not empty.get("ports"), f"no ports in {empty}")
    services.delete("web")
    endpoints.wait_until_gone("web")
    slices.wait_for_count(0, f"{OF_SERVICE}=web")


def endpoints_of_pods(case: Case) -> None:
    """A named port can have another number in each pod. A deleted slice comes back."""
    services, endpoints, slices = map(case.resource, ("services", "endpoints", "endpointslices"))
    check_discovery(case, slices)
    pods = {port: case.start(f"web-{port}", pod(server(port))) for port in (3000, 3001)}
    services.create("named", service({"port": 80, "targetPort": "web"}, app="main"))
    services.create("numbered", service({"port": 80, "targetPort": 3000}, app="main"))

    def are_listed(name: str) -> None:
        found, subsets = slices.items(f"{OF_SERVICE}={name}"), endpoints.get(name).get("subsets")
        equal(sum(len(one.get("endpoints") or []) for one in found), len(pods))
        equal(sum(len(one.get("addresses", [])) for one in subsets or []), len(pods))
        for port, item in pods.items():
            ip, target = item["status"]["podIP"], {"kind": "Pod", "name": f"web-{port}"}
            ports = {"ports": [{"port": port if name == "named" else 3000, "protocol": "TCP"}]}
            endpoint = {"addresses": [ip], "targetRef": target, "conditions": {"ready": True}}
            expect(found, [ports | {"addressType": "IPv4", "endpoints": [endpoint]}])
            expect(subsets, [ports | {"addresses": [{"ip": ip, "targetRef": target}]}])

    eventually(lambda: are_listed("named"))
    eventually(lambda: are_listed("numbered"))
    slices.delete_collection(f"{OF_SERVICE}=named")
    eventually(lambda: are_listed("named"))
    case.resource("pods").patch("web-3000", labelled(app="other"))
    del pods[3000]
    eventually(lambda: are_listed("named"))
    case.resource("pods").delete("web-3001")
    del pods[3001]
    eventually(lambda: are_listed("named"))
    eventually(lambda: are_listed("numbered"))


def mirroring(case: Case) -> None:
    endpoints, slices = case.resource("endpoints"), case.resource("endpointslices")
    check_discovery(case, slices)
    managed = labelled(**{MANAGED_BY: "endpointslicemirroring-controller.k8s.io"})
    case.resource("services").create("manual", service({"port": 80}))
    for write, ip in ((endpoints.create, "192.0.2.1"), (endpoints.update, "192.0.2.2")):
        write("manual", {"subsets": [{"addresses": [{"ip": ip}], "ports": [{"port": 80}]}]})
        part = managed | {"endpoints": [{"addresses": [ip]}], "ports": [{"port": 80}]}
        [mirror] = slices.wait_for_count(1, f"{OF_SERVICE}=manual", part)
        equal(len(mirror["endpoints"]), 1)
    endpoints.delete("manual")
    slices.wait_for_count(0, f"{OF_SERVICE}=manual")


def manual_slices(case: Case, layout: str) -> None:
    """Each port of a Service is in a slice of its own, which names the same pod or another."""

    def start(name: str) -> Object:
        """The pod answers on both ports, with its name and the port."""
        answers = [{"name": f"SERVE_PORT_{n}", "value": f"{name}:{n}"} for n in (8090, 8091)]
        return case.start(name, pod(agnhost("porter") | {"env": answers}))

    first = start("one")
    backends = [first, first if layout == "one-pod" else start("two")]
    ports = [{"name": f"port-{number}", "port": 80 + number} for number in range(2)]
    address = case.resource("services").create("web", service(*ports))["spec"]["clusterIP"]
    for number, backend in enumerate(backends):
        body = labelled(**{OF_SERVICE: "web", MANAGED_BY: "conformance.test"}) | {
            "addressType": "IPv4",
            "endpoints": [
                {"addresses": [backend["status"]["podIP"]], "conditions": {"ready": True}}
            ],
            "ports": [{"name": f"port-{number}", "port": 8090 + number}],
        }
        case.resource("endpointslices").create(f"web-{number}", body)
    start_client(case)
    names = [f"{one['metadata']['name']}:{8090 + number}" for number, one in enumerate(backends)]
    eventually(lambda: equal([by_http(case, address, port) for port in (80, 81)], names))
    equal(case.resource("endpoints").names(), [])


def protocols(case: Case) -> None:
    """TCP and UDP on one port number, and then each alone."""
    services = case.resource("services")
    tcp, udp = ({"name": one.lower(), "port": 80, "protocol": one} for one in ("TCP", "UDP"))
    case.start("web", pod(server(80)))
    start_client(case)
    address = services.create("web", service(tcp, udp, app="main"))["spec"]["clusterIP"]

    def expect_answers(*names: str) -> None:
        by_udp = f"echo hostname | nc -u -w 2 {address} 80"
        eventually(
            lambda: equal((by_http(case, address, 80), case.execute("client", by_udp)), names)
        )

    expect_answers("web", "web")
    services.update("web", {"spec": {"ports": [tcp]}})
    expect_answers("web", "")
    services.update("web", {"spec": {"ports": [udp]}})
    expect_answers("", "web")


def proxy(case: Case, form: str) -> None:
    """Each method reaches a pod. Without a path, GET and HEAD are redirected to `proxy/`."""
    container = shell("") | {"command": ["nc", "-ll", "-p", "80", "-e", "sh", "-c", ECHO]}
    case.start("web", pod(container | {"ports": [{"containerPort": 80}]}))
    case.resource("services").create("web", service({"port": 80}, app="main"))
    target = "/some/path" if form == "with-path" else "?a=b"

    def answers(plural: str) -> None:
        path = case.resource(plural).path(f"web/proxy{target}")
        for method in ("DELETE", "GET", "HEAD", "OPTIONS", "PATCH", "POST", "PUT"):
            response = case.client.request(method, path)
            if form != "with-path" and method in ("GET", "HEAD"):
                equal((method, response.status), (method, 301))
            else:
                text = "" if method == "HEAD" else f"{method} /{target.lstrip('/')}\n"
                equal((response.status, response.text), (200, text))

    eventually(lambda: answers("pods"), 60)
    eventually(lambda: answers("services"), 60)
