"""An agent in its own process, which has to ask a server about tokens and send it events."""

import http.client
import ssl

from api import get, kubectl, reasons, until
from machine import MiniKube

EVENTS = {"NodeReady", "NodeHasSufficientMemory", "NodeHasNoDiskPressure", "NodeHasSufficientPID"}


def connect() -> http.client.HTTPSConnection:
    # Like a kubelet, the node signs its own certificate.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    host, port = node["addresses"][0]["address"], node["daemonEndpoints"]["kubeletEndpoint"]["Port"]
    return http.client.HTTPSConnection(host, port, timeout=60, context=context)


def status(path: str, token: str = "") -> int:
    connection.request("GET", path, headers={"Authorization": f"Bearer {token}"} if token else {})
    response = connection.getresponse()
    response.read()
    # Only a permitted scraper keeps its connection, and each request on it is checked.
    assert response.will_close == (response.status != 200)
    return response.status


def account(name: str) -> str:
    kubectl(f"create serviceaccount {name}")
    return kubectl(f"create token {name}").strip()


with (
    MiniKube("dev", "--port 6443 --tls --agents 0"),
    MiniKube("agent", "--name edge --server https://127.0.0.1:6443 --token-file dev/join-token"),
):
    until("the conditions are reported", lambda: reasons("edge") >= EVENTS)
    node = get("node edge")["status"]
    connection = connect()
    stranger, scraper = account("stranger"), account("scraper")
    kubectl("create clusterrole scrape --verb get --resource nodes/metrics")
    kubectl("create clusterrolebinding test --clusterrole scrape --serviceaccount default:scraper")
    until("the scraper may read", lambda: status("/metrics", scraper) == 200)
    refusals = [status("/metrics", token) for token in ("", "forged", stranger)]
    assert refusals == [401, 401, 403], refusals
    assert status("/pods", scraper) == 403
