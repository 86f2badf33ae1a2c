"""Run with: mini-kube test -- pytest"""

from kubernetes import client, config, watch  # type: ignore


def test_a_deployment_becomes_ready() -> None:
    config.load_kube_config()
    apps, labels = client.AppsV1Api(), {"app": "web"}
    pod = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "a", "image": "web"}]}}
    spec = {"replicas": 2, "selector": {"matchLabels": labels}, "template": pod}
    apps.create_namespaced_deployment("default", {"metadata": {"name": "web"}, "spec": spec})

    events = watch.Watch().stream(apps.list_namespaced_deployment, "default", timeout_seconds=60)
    assert any(event["object"].status.ready_replicas == 2 for event in events)

    pods = client.CoreV1Api().list_namespaced_pod("default", label_selector="app=web")
    assert [pod.status.phase for pod in pods.items] == ["Running", "Running"]
