"""A Deployment behind a Service, a StatefulSet of one pod, a stream of Jobs and a CronJob."""

import sys
from pathlib import Path

from harness.api import path
from harness.cluster import Cluster
from harness.periodic import Periodic
from support.api import Object

FAILOVER_ANNOTATION = "quorate.dev/failover-after-seconds"

PYTHON = str(Path(sys.executable).resolve())
# Only the pods that last have this option in their command lines.
PYTHON_OPTIONS = "-ISc"

WEB = """
import os, socket
listener = socket.create_server(("", 8080))
while True:
    with listener.accept()[0] as connection:
        try: connection.sendall(os.environ["POD"].encode())
        except OSError: pass
"""
SINGLETON = """
import os, time
run = os.urandom(4).hex()
while True:
    with open(os.environ["RECORDS"] + "/ticks", "a") as file:
        print(run, os.environ["POD"], os.environ["NODE"], time.monotonic(), file=file)
    time.sleep(0.25)
"""
JOB = """
echo "start ${JOB:--} $POD" >>"$RECORDS/runs"
sleep 2
echo "done ${JOB:--} $POD" >>"$RECORDS/runs"
"""
FIELDS = {"POD": "metadata.uid", "NODE": "spec.nodeName", "JOB": "metadata.labels['job-name']"}


class Workloads:
    def __init__(self, cluster: Cluster, toleration: int | None) -> None:
        """Pods tolerate a lost node for `toleration` seconds; None leaves the cluster's default."""
        self.submitted_jobs: set[str] = set()
        self._cluster = cluster
        self._toleration = toleration
        self._loops = Periodic()

    def create(self, failover_after: int | None) -> None:
        api = self._cluster.api
        api.create("deployments", "web", self._deployment())
        ports = [{"port": 80, "targetPort": 8080}]
        api.create("services", "web", {"selector": {"app": "web"}, "ports": ports})
        api.create("statefulsets", "one", self._stateful_set(failover_after))
        schedule = {"schedule": "* * * * *", "successfulJobsHistoryLimit": 100}
        api.create("cronjobs", "tick", {**schedule, "jobTemplate": {"spec": self.job(1)}})

    def start_jobs(self) -> None:
        self._loops.every(20, self._submit_job)

    def stop_jobs(self) -> None:
        self._loops.stop()
        self._cluster.api.call("PATCH", path("cronjobs", "tick"), {"spec": {"suspend": True}})

    def delete(self) -> None:
        for resource in ("cronjobs", "jobs", "deployments", "statefulsets"):
            self._cluster.api.call("DELETE", path(resource), {"propagationPolicy": "Background"})
        self._cluster.api.call("DELETE", path("services", "web"))

    def job(self, completions: int, script: str = JOB, parallelism: int = 2) -> Object:
        """The spec of a Job."""
        template = self._template("job", "/bin/sh", "-c", script)
        template["spec"]["restartPolicy"] = "Never"
        return {
            "completions": completions,
            "parallelism": parallelism,
            "backoffLimit": 100,
            "template": template,
        }

    def _submit_job(self, number: int) -> None:
        api, name = self._cluster.api, f"job-{number}"
        spec = {**self.job(4), "completionMode": "Indexed" if number % 2 else "NonIndexed"}
        job = {"metadata": {"name": name}, "spec": spec}
        responses = (api.request(address, "POST", path("jobs"), job) for address in api.addresses)
        if any(response.status in (201, 409) for response in responses):
            self.submitted_jobs.add(name)

    def _deployment(self) -> Object:
        template = self._template("web", PYTHON, PYTHON_OPTIONS, WEB)
        scratch = {"name": "scratch", "emptyDir": {"medium": "Memory", "sizeLimit": "1Mi"}}
        template["spec"]["volumes"] = [scratch]
        template["spec"]["containers"][0].update(
            readinessProbe={"tcpSocket": {"port": 8080}, "periodSeconds": 3, "timeoutSeconds": 5},
            volumeMounts=[{"name": "scratch", "mountPath": "/mnt"}],
        )
        return {"replicas": 3, "selector": {"matchLabels": {"app": "web"}}, "template": template}

    def _stateful_set(self, failover_after: int | None) -> Object:
        template = self._template("one", PYTHON, PYTHON_OPTIONS, SINGLETON)
        if failover_after is not None:
            template["metadata"]["annotations"] = {FAILOVER_ANNOTATION: str(failover_after)}
        selector = {"matchLabels": {"app": "one"}}
        return {"replicas": 1, "serviceName": "one", "selector": selector, "template": template}

    def _template(self, app: str, program: str, *arguments: str) -> Object:
        env = [
            {"name": name, "valueFrom": {"fieldRef": {"fieldPath": field}}}
            for name, field in FIELDS.items()
        ]
        container = {
            "name": "main",
            "image": f"file://{program}",
            "args": arguments,
            "resources": {"requests": {"cpu": "20m"}},
            "env": [*env, {"name": "RECORDS", "value": str(self._cluster.dir)}],
        }
        spec: Object = {"containers": [container], "terminationGracePeriodSeconds": 5}
        if self._toleration is not None:
            spec["tolerations"] = [
                {
                    "key": f"node.kubernetes.io/{taint}",
                    "operator": "Exists",
                    "effect": "NoExecute",
                    "tolerationSeconds": self._toleration,
                }
                for taint in ("unreachable", "not-ready")
            ]
        return {"metadata": {"labels": {"app": app}}, "spec": spec}
