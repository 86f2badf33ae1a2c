"""Logs in with ID tokens of a provider that this script runs, with `key` and `certificate` in the current directory."""

import base64
import functools
import http.server
import json
import ssl
import subprocess
import threading
import time
from pathlib import Path

ISSUER = "https://127.0.0.1:8443"


def encode(data):
    data = data if isinstance(data, bytes) else json.dumps(data).encode()
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def token(**changes):
    claims = {"iss": ISSUER, "aud": "kube", "sub": "7", "teams": ["shop"], "exp": int(time.time()) + 600, **changes}
    signed = f"{encode({'alg': 'RS256', 'kid': 'a'})}.{encode(claims)}"
    signature = subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", "key"], input=signed.encode())
    return f"{signed}.{encode(signature)}"


def user(token):
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "metadata": {}, "spec": {"token": token}}
    answer = subprocess.check_output(["kubectl", "create", "-o=json", "-f-"], input=json.dumps(review), text=True)
    status = json.loads(answer)["status"]
    return status["user"] if status.get("authenticated") else None


modulus = subprocess.check_output(["openssl", "rsa", "-in", "key", "-noout", "-modulus"], text=True).split("=")[1]
key = {"kty": "RSA", "kid": "a", "e": "AQAB", "n": encode(bytes.fromhex(modulus))}
Path("site/.well-known").mkdir(parents=True)
Path("site/.well-known/openid-configuration").write_text(json.dumps({"issuer": ISSUER, "jwks_uri": f"{ISSUER}/keys"}))
Path("site/keys").write_text(json.dumps({"keys": [key]}))
handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory="site")
provider = http.server.ThreadingHTTPServer(("127.0.0.1", 8443), handler)
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("certificate", "key")
provider.socket = context.wrap_socket(provider.socket, server_side=True)
threading.Thread(target=provider.serve_forever, daemon=True).start()

found = next(filter(None, (user(token()) for _ in range(200))))
assert found["username"] == f"{ISSUER}#7" and "shop" in found["groups"], found
forged = f"{token(sub='8').rpartition('.')[0]}.{token().rpartition('.')[2]}"
for wrong in token(aud="other"), token(exp=1), token(iss=f"{ISSUER}/other"), forged:
    assert user(wrong) is None, wrong
