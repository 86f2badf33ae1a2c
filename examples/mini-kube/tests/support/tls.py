"""Certificates, and the TLS settings of clients."""

import base64
import json
import ssl
from collections.abc import Sequence
from pathlib import Path

from support.processes import run


def unverified_tls() -> ssl.SSLContext:
    """For a server of our own, in a network namespace of our own."""
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    return tls


def admin_tls(kubeconfig: Path, directory: Path) -> ssl.SSLContext:
    """For the administrator of a kubeconfig, whose key it writes into `directory`."""
    config = json.loads(kubeconfig.read_text())
    fields = {**config["clusters"][0]["cluster"], **config["users"][0]["user"]}

    def pem(field: str) -> str:
        return base64.b64decode(fields[f"{field}-data"]).decode()

    identity = directory / "admin.pem"
    identity.write_text(pem("client-certificate") + pem("client-key"))
    tls = ssl.create_default_context(cadata=pem("certificate-authority"))
    tls.load_cert_chain(identity)
    return tls


def new_certificate(stem: Path, name: str, *options: str, environment: Sequence[str] = ()) -> None:
    run(
        *("env", *environment),
        *("openssl", "req", "-x509", "-nodes", "-days", "365", "-subj", f"/CN={name}"),
        *("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"),
        *("-keyout", f"{stem}.key", "-out", f"{stem}.crt"),
        *options,
    )
