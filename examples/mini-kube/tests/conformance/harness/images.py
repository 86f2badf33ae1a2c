"""Stand-ins for the suite's images, made of the root directories in the cache."""

import hashlib
import json
import subprocess
import urllib.request
from pathlib import Path

from harness.paths import CACHE, UPSTREAM

# Each cluster has its own, in a network without a way out. See also build.sh.
REGISTRY = "127.0.0.1:5000/"
PAUSE = f"{REGISTRY}pause:3.2"
BUSYBOX = f"{REGISTRY}busybox:1.29"
AGNHOST = f"{REGISTRY}agnhost:2.21"
ETCD = f"{REGISTRY}etcd:3.4.13-0"

Config = dict[str, str | list[str]]
HTTPD = 'trap "exit 0" TERM; httpd -f -h /usr/local/apache2/htdocs & wait'
WEB_SERVER: Config = {"Cmd": ["/bin/sh", "-c", HTTPD]}
# The image of the suite is older than its source, and finds its address by itself.
RESET_SERVER = "POD_IP=$(hostname -i) exec reset-server"
# The image of the suite has version 1.17, which does not watch the beta API of this feature yet.
SAMPLE_SERVER = ["/sample-apiserver", "--feature-gates=APIPriorityAndFairness=false"]

# For each root directory, its images with their configurations.
IMAGES: dict[str, dict[str, Config]] = {
    "pause": {"pause:3.2": {"Entrypoint": ["/pause"]}},
    "busybox": {
        "busybox:1.29": {"Cmd": ["sh"]},
        "nonroot:1.0": {"Cmd": ["sh", "-c", "echo -n $(id -u)"], "User": "1234"},
        "httpd:2.4.38-alpine": WEB_SERVER,
        "httpd:2.4.39-alpine": WEB_SERVER,
        "nginx:1.14-alpine": WEB_SERVER,
        "nginx:1.15-alpine": WEB_SERVER,
    },
    "tools": {
        "jessie-dnsutils:1.0": {"Cmd": ["bash"]},
        "agnhost:2.21": {"Entrypoint": ["/agnhost"], "Cmd": ["pause"]},
        "nautilus:1.0": {"Entrypoint": ["/agnhost"], "Cmd": ["test-webserver"]},
        "regression-issue-74839-amd64:1.0": {"Entrypoint": ["/bin/sh", "-c", RESET_SERVER]},
        "debian-iptables:buster-v1.3.0": {"Cmd": ["sh"]},
        "nonewprivs:1.0": {"Cmd": ["/usr/local/bin/nnp"]},
    },
    "etcd": {"etcd:3.4.13-0": {"Cmd": ["/usr/local/bin/etcd"]}},
    "sample-apiserver": {"sample-apiserver:1.17": {"Entrypoint": SAMPLE_SERVER}},
}
# The same for the suite in UPSTREAM, which names the tags itself. See also upstream.sh.
UPSTREAM_IMAGES: dict[str, dict[str, Config]] = {
    "busybox": {
        "busybox": {"Cmd": ["sh"]},
        "nginx": WEB_SERVER,
        "pause": {"Entrypoint": ["/pause"]},
    },
    "tools": {
        "agnhost": {"Entrypoint": ["/agnhost"], "Cmd": ["pause"]},
        "glibc-dns-testing": {"Cmd": ["bash"]},
        "nautilus": {"Entrypoint": ["/agnhost"], "Cmd": ["test-webserver"]},
    },
    "kitten": {"kitten": {}},
    "nonewprivs": {"nonewprivs": {"Cmd": ["/agnhost", "nonewprivs"]}},
    "etcd": {"etcd": {"Cmd": ["/usr/local/bin/etcd"]}},
    "sample-apiserver": {"sample-apiserver": {"Entrypoint": ["/sample-apiserver"]}},
}
MEDIA_TYPE = "application/vnd.oci.image."


def local(image: str) -> str:
    return REGISTRY + image.split("/")[-1]


def stand_ins() -> dict[str, dict[str, Config]]:
    """For each root directory, the images of the suite that is to run."""
    if not UPSTREAM:
        return IMAGES
    wanted = {image.split("/")[-1] for image in (CACHE / "images.txt").read_text().split()}
    return {
        root: {image: configs[name] for image in wanted if (name := image.split(":")[0]) in configs}
        for root, configs in UPSTREAM_IMAGES.items()
    }


def registry(directory: Path) -> list[str | Path]:
    """Configures Debian's registry, and returns its command. `/run` is the cluster's own."""
    storage = {"filesystem": {"rootdirectory": "/run/registry"}}
    config = {"version": "0.1", "storage": storage, "http": {"addr": REGISTRY.rstrip("/")}}
    (directory / "registry.json").write_text(json.dumps(config))
    return [CACHE / "bin/docker-registry", "serve", directory / "registry.json"]


def send(method: str, url: str, body: bytes = b"", kind: str = "application/octet-stream") -> str:
    """Returns the location in the response."""
    request = urllib.request.Request(url, body, {"Content-Type": kind}, method=method)
    with urllib.request.urlopen(request, timeout=120) as response:
        return str(response.headers["Location"])


def upload(repository: str, kind: str, blob: bytes) -> dict[str, str | int]:
    """Returns the descriptor of the blob."""
    digest = f"sha256:{hashlib.sha256(blob).hexdigest()}"
    location = send("POST", f"http://{REGISTRY}v2/{repository}/blobs/uploads/")
    send("PUT", f"{location}&digest={digest}", blob)
    return {"mediaType": MEDIA_TYPE + kind, "digest": digest, "size": len(blob)}


def push() -> None:
    """Uploads each directory once, as the layer of all its images."""
    architecture = subprocess.check_output(["dpkg", "--print-architecture"], text=True).strip()
    for root, images in stand_ins().items():
        tar = subprocess.check_output(["tar", "--create", "."], cwd=CACHE / "root" / root)
        layer = upload(root, "layer.v1.tar", tar)
        rootfs = {"type": "layers", "diff_ids": [layer["digest"]]}
        for image, config in images.items():
            name, tag = image.split(":")
            url, kind = f"http://{REGISTRY}v2/{name}", f"{MEDIA_TYPE}manifest.v1+json"
            send("POST", f"{url}/blobs/uploads/?mount={layer['digest']}&from={root}")
            whole = {
                "os": "linux",
                "architecture": architecture,
                "config": config,
                "rootfs": rootfs,
            }
            stored = upload(name, "config.v1+json", json.dumps(whole).encode())
            manifest = {"schemaVersion": 2, "mediaType": kind, "config": stored, "layers": [layer]}
            send("PUT", f"{url}/manifests/{tag}", json.dumps(manifest).encode(), kind)
