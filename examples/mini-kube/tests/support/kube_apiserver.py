"""Kubernetes' own API server, as a peer."""

import secrets
from pathlib import Path

from support.processes import Launcher, run
from support.tls import new_certificate


def start(launcher: Launcher, program: Path, etcd: Path, data: Path, *options: str) -> str:
    """On port 6443, with the clients' authority in `data`. Returns an administrator's token."""
    key, token = data / "accounts.key", secrets.token_hex()
    new_certificate(data / "ca", "clients")
    run("openssl", "ecparam", "-genkey", "-noout", "-name", "prime256v1", "-out", key)
    (data / "tokens").write_text(f"{token},system:admin,,system:masters\n")
    launcher.start(etcd, f"--data-dir={data}/etcd")
    launcher.start(
        program,
        "--etcd-servers=http://127.0.0.1:2379",
        "--bind-address=127.0.0.1",
        "--advertise-address=127.0.0.1",
        "--endpoint-reconciler-type=none",
        "--authorization-mode=Node,RBAC",
        "--service-cluster-ip-range=10.96.0.0/16",
        f"--cert-dir={data}/certificates",
        f"--token-auth-file={data}/tokens",
        f"--client-ca-file={data}/ca.crt",
        f"--service-account-key-file={key}",
        f"--service-account-signing-key-file={key}",
        "--service-account-issuer=https://kubernetes.default.svc.cluster.local",
        *options,
    )
    return token
