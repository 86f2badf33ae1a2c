"""statefulset.yaml, on mini-kube."""

from deployments.kubernetes import started
from harness.network import Network
from support.waiting import eventually


def run(network: Network) -> None:
    with started(network) as kubernetes:
        kubernetes.apply("statefulset.yaml")
        eventually(lambda: kubernetes.kubectl("exec", "sharded-0", "--", "sharded", "found"))
        kubernetes.wait_until_settled(3, release=1)
        client = kubernetes.client()
        kubernetes.roll_and_scale("statefulset", client)

        with client.writing_into_a_full_stop():
            kubernetes.stop_all("statefulset")
        kubernetes.scale("statefulset", 3)
        kubernetes.wait_until_settled(3, release=2)
        client.wait_until_reachable()
        client.check_writable("statefulset, after a full stop")
        client.check_stored(client.acknowledged)
