"""Stand-ins for the suite's images, made of the directories that `build.sh` leaves in the cache."""

import subprocess

from harness.paths import CACHE

# Nothing listens there, and the engine's network has no way out. See also build.sh.
REGISTRY = "127.0.0.1:5000/"
PAUSE = f"{REGISTRY}pause:3.2"
BUSYBOX = f"{REGISTRY}busybox:1.29"
AGNHOST = f"{REGISTRY}agnhost:2.21"
ETCD = f"{REGISTRY}etcd:3.4.13-0"

WEB_SERVER = 'CMD trap "exit 0" TERM; httpd -f -h /usr/local/apache2/htdocs & wait'
# The image of the suite has version 1.17, which does not watch the beta API of this feature yet.
SAMPLE_SERVER = 'ENTRYPOINT ["/sample-apiserver", "--feature-gates=APIPriorityAndFairness=false"]'

# For each root directory, its images with their lines of a Dockerfile.
IMAGES = {
    "pause": {"pause:3.2": 'ENTRYPOINT ["/pause"]'},
    "busybox": {
        "busybox:1.29": 'CMD ["sh"]',
        "httpd:2.4.38-alpine": WEB_SERVER,
        "httpd:2.4.39-alpine": WEB_SERVER,
        "nginx:1.14-alpine": WEB_SERVER,
        "nginx:1.15-alpine": WEB_SERVER,
    },
    "tools": {
        "jessie-dnsutils:1.0": 'CMD ["bash"]',
        "agnhost:2.21": 'ENTRYPOINT ["/agnhost"]\nCMD ["pause"]',
        "nautilus:1.0": 'ENTRYPOINT ["/agnhost"]\nCMD ["test-webserver"]',
        "nonewprivs:1.0": 'CMD ["/usr/local/bin/nnp"]',
    },
    "etcd": {"etcd:3.4.13-0": 'CMD ["/usr/local/bin/etcd"]'},
    "sample-apiserver": {"sample-apiserver:1.17": SAMPLE_SERVER},
}


def local(image: str) -> str:
    return REGISTRY + image.split("/")[-1]


def load() -> None:
    """Imports each directory once, and derives its other images from the first."""
    for root, images in IMAGES.items():
        (first, line), *others = images.items()
        command = ["tar", "--create", "--directory", str(CACHE / "root" / root), "."]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as tar:
            command = ["docker", "import", "--change", line, "-", local(first)]
            subprocess.run(command, stdin=tar.stdout, stdout=subprocess.DEVNULL, check=True)
        for name, lines in others:
            command = ["docker", "build", "--quiet", "--tag", local(name), "-"]
            dockerfile = f"FROM {local(first)}\n{lines}\n"
            subprocess.run(command, input=dockerfile.encode(), capture_output=True, check=True)
