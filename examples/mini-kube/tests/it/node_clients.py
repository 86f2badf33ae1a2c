"""What programs that talk to nodes rely on: streams, metrics, log paths, addresses and events."""

import base64
import ssl
import subprocess
import urllib.error
import urllib.request
from pathlib import Path
from urllib.parse import urlencode

import websocket
from kubernetes import client, config

from kubelet.api import create, get, kubectl, reasons, until


def fetch(url, token=None):
    request = urllib.request.Request(url, headers={"Authorization": f"Bearer {token}"} if token else {})
    context = ssl.create_default_context(cadata=get("configmap kube-root-ca.crt")["data"]["ca.crt"])
    if "/metrics" in url:
        # Like a kubelet, the node signs its own certificate.
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    try:
        with opener.open(request, timeout=30) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, ""
    except OSError as error:
        return None, str(error)


def stream(path, *protocols):
    return websocket.create_connection(
        f"{cluster.host.replace('https', 'wss')}/api/v1/namespaces/default/pods/web/{path}",
        header=[f"Authorization: Bearer {admin}"],
        sslopt={"ca_certs": cluster.ssl_ca_cert},
        subprotocols=protocols,
        suppress_origin=True,
        timeout=60,
    )


def port_forward_needs_no_subprotocol():
    socket = stream("portforward?ports=8080")
    assert [socket.recv(), socket.recv()] == [b"\0\x90\x1f", b"\1\x90\x1f"]
    socket.send_binary(b"\0GET /forwarded HTTP/1.0\r\n\r\n")
    assert socket.recv().startswith(b"\0HTTP/1.1 200")
    socket = stream("portforward?ports=8080", "v4.base64.channel.k8s.io")
    assert base64.b64decode(socket.recv()[1:]) == b"\x90\x1f"


def input_before_a_close_reaches_the_command():
    command = ["sh", "-c", "read line; echo $line >/tmp/copied"]
    query = urlencode({"command": command, "stdin": "true", "stdout": "true"}, doseq=True)
    socket = stream(f"exec?{query}", "v4.channel.k8s.io")
    socket.send_binary(b"\0archive\n")
    socket.close()
    show = "read line </tmp/copied; echo $line"
    until("the file is written", lambda: kubectl("exec -i web -- sh", show, check=False) == "archive\n")


def attach_ends_with_its_input():
    shell = {"name": "main", "image": "localhost/debian:1", "command": ["sh"], "stdin": True}
    create("Pod", "shell", {"containers": [shell], "terminationGracePeriodSeconds": 0})
    kubectl("wait --for condition=Ready --timeout 100s pod/shell")
    for word in "one", "two":
        kubectl("attach -i shell", f"echo {word}\n")
    until("the same shell has read both", lambda: kubectl("logs shell") == "one\ntwo\n")


def metrics_are_for_those_who_may_read_them():
    status = get(f"node {node}")["status"]
    url = f"https://{status['addresses'][0]['address']}:{status['daemonEndpoints']['kubeletEndpoint']['Port']}"
    assert fetch(f"{url}/metrics") == (401, ""), fetch(f"{url}/metrics")
    assert fetch(f"{url}/metrics", kubectl("create token default").strip())[0] == 403
    for path, series, labels in [
        ("metrics/cadvisor", "container_memory_working_set_bytes", ['pod="web"', 'image="localhost/debian:1"']),
        ("metrics/resource", "container_cpu_usage_seconds_total", ['pod="web"', 'container="main"']),
        ("metrics/probes", "prober_probe_total", ['pod="web"', 'result="successful"']),
        ("metrics", "kubelet_running_pods", []),
    ]:
        for page in fetch(f"{url}/{path}", admin)[1], kubectl(f"get --raw /api/v1/nodes/{node}/proxy/{path}"):
            lines = [line for line in page.splitlines() if line.startswith(series)]
            assert any(all(it in line for it in labels) and float(line.split()[1]) > 0 for line in lines), page


def the_endpoints_of_the_api_are_not_on_loopback():
    subset = get("endpoints kubernetes")["subsets"][0]
    address = subset["addresses"][0]["ip"]
    assert not address.startswith("127."), subset
    answer = fetch(f"https://{address}:{subset['ports'][0]['port']}/version", admin)
    assert answer[0] == 200, answer


def the_address_of_another_load_balancer_is_forwarded():
    kubectl("label pod web app=web")
    spec = {"selector": {"app": "web"}, "ports": [{"port": 81, "targetPort": 8080}]}
    create("Service", "web", {**spec, "type": "LoadBalancer", "loadBalancerClass": "example.com/other"})
    subprocess.run(["ip", "address", "add", "192.0.2.7/32", "dev", "lo"], check=True)
    kubectl('patch service web --subresource status -p {"status":{"loadBalancer":{"ingress":[{"ip":"192.0.2.7"}]}}}')
    until("the address answers", lambda: fetch("http://192.0.2.7:81/") == (200, "served"))


def logs_are_where_collectors_look():
    link = Path(f"log/containers/web_default_main-{container['containerID'].split('://')[1]}.log")
    assert link.samefile(f"log/pods/default_web_{pod['metadata']['uid']}/main/0.log")
    until("the request is logged", lambda: "GET /forwarded" in link.read_text())
    assert " stdout F " in link.read_text()


def the_pod_is_reported_as_usual():
    until("the events are there", lambda: {"Pulled", "Created", "Started"} <= reasons("web"))
    assert "FailedScheduling" not in reasons("web"), kubectl("get events")
    assert "sha256:" in container["imageID"], container
    assert "runtimeClassName" not in pod["spec"]


def a_debugger_of_the_node_reads_its_files():
    script = Path("on-host").absolute()
    script.write_text("echo read from the host\n")
    said = kubectl(f"debug node/{node} --profile general --image localhost/debian:1 -- sh /host{script}")
    debugger = next(word for word in said.split() if word.startswith("node-debugger-"))
    until("it has ended", lambda: get(f"pod {debugger}")["status"]["phase"] in ("Succeeded", "Failed"))
    assert kubectl(f"logs {debugger}") == "read from the host\n", kubectl(f"describe pod {debugger}")


config.load_kube_config()
cluster = client.Configuration.get_default_copy()
kubectl("create serviceaccount admin")
kubectl("create clusterrolebinding test --clusterrole cluster-admin --serviceaccount default:admin")
admin = kubectl("create token admin").strip()
claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
create("PersistentVolumeClaim", "data", claim)
probe = {"tcpSocket": {"port": 8080}, "periodSeconds": 1}
main = {"name": "main", "image": "localhost/debian:1", "readinessProbe": probe}
# A file server that hangs must not hold up any other pod.
Path("mount.nfs").write_text("#!/bin/sh\ntouch $0.called; exec sleep 120\n")
Path("mount.nfs").chmod(0o755)
create("Pod", "hung", {"containers": [main], "volumes": [{"name": "far", "nfs": {"server": "localhost", "path": "/"}}]})
until("the node mounts", Path("mount.nfs.called").exists)
volume = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
create("Pod", "web", {"containers": [main], "volumes": [volume]})
kubectl("wait --for condition=Ready --timeout 100s pod/web")
pod = get("pod web")
node, container = pod["spec"]["nodeName"], pod["status"]["containerStatuses"][0]

port_forward_needs_no_subprotocol()
input_before_a_close_reaches_the_command()
attach_ends_with_its_input()
metrics_are_for_those_who_may_read_them()
the_endpoints_of_the_api_are_not_on_loopback()
the_address_of_another_load_balancer_is_forwarded()
logs_are_where_collectors_look()
the_pod_is_reported_as_usual()
a_debugger_of_the_node_reads_its_files()
kubectl("delete pod web")
until("its logs are removed", lambda: not list(Path("log").glob("*/*web*")))
assert get("pod hung")["status"]["phase"] == "Pending"
