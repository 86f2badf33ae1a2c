"""The webhooks of a cluster: one keeps image names local, the others serve tests in `newer`."""

import base64
import json
import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from harness import images
from support.api import Object
from support.tls import new_certificate

# The test of a DaemonSet's rollback finds its pods by this name, and needs them not to start.
MISSING_IMAGE = "foo:non-existent"


def patched(operations: list[Object]) -> Object:
    patch = base64.b64encode(json.dumps(operations).encode()).decode()
    return {"allowed": True} | ({"patchType": "JSONPatch", "patch": patch} if operations else {})


def local_images(request: Object) -> Object:
    operations = []
    for kind in ("containers", "initContainers"):
        for index, container in enumerate(request["object"]["spec"].get(kind) or []):
            image = container.get("image")
            if image == MISSING_IMAGE:
                path = f"/spec/{kind}/{index}/imagePullPolicy"
                operations.append({"op": "add", "path": path, "value": "Never"})
            elif image and image != images.local(image):
                path = f"/spec/{kind}/{index}/image"
                operations.append({"op": "replace", "path": path, "value": images.local(image)})
    return patched(operations)


def mark(_: Object) -> Object:
    return patched([{"op": "add", "path": "/data", "value": {"mutated": "yes"}}])


def convert(request: Object) -> Object:
    """Version v1 has `address`, where v2 has `host` and `port`."""
    for item in request["objects"]:
        if "address" in item:
            item["host"], item["port"] = item.pop("address").split(":")
        else:
            item["address"] = f"{item.pop('host')}:{item.pop('port')}"
        item["apiVersion"] = request["desiredAPIVersion"]
    return {"result": {"status": "Success"}, "convertedObjects": request["objects"]}


HOOKS = {hook.__name__: hook for hook in (local_images, mark, convert)}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self) -> None:
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        request = review.pop("request")
        hook = HOOKS[self.path.split("?")[0].strip("/")]
        body = json.dumps(review | {"response": {"uid": request["uid"]} | hook(request)}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_request(self, code: int | str = "", size: int | str = "") -> None:
        """Only errors are logged."""


class Server(ThreadingHTTPServer):
    request_queue_size = 256

    def __init__(self, directory: Path) -> None:
        """Serves on the loopback address until the process ends."""
        super().__init__(("127.0.0.1", 0), Handler)
        self.certificate, key = directory / "webhook.crt", directory / "webhook.key"
        options = "-addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
        new_certificate(directory / "webhook", "webhook", *options.split())
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.certificate, key)
        self.socket = tls.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def client_config(self, hook: str) -> Object:
        bundle = base64.b64encode(self.certificate.read_bytes()).decode()
        return {"url": f"https://127.0.0.1:{self.server_port}/{hook}", "caBundle": bundle}

    def admission(self, hook: str, resource: str, *operations: str) -> Object:
        """An item of a configuration's `webhooks`, for a resource of the core group."""
        rule = {"apiGroups": [""], "apiVersions": ["v1"], "resources": [resource]}
        return {
            "name": f"{hook.replace('_', '-')}.conformance.test",
            "admissionReviewVersions": ["v1"],
            "sideEffects": "None",
            "timeoutSeconds": 30,
            "clientConfig": self.client_config(hook),
            "rules": [rule | {"operations": list(operations)}],
        }
