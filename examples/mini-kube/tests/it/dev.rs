//! A cluster in one process, used only through kubectl: applied objects run, deleted ones
//! disappear, and a restart with the same directory finds everything again.

use super::harness::{MiniKube, TestDir, failed, read_json, text};
use quorate_test_support::until;
use serde_json::json;
use std::os::unix::fs::PermissionsExt;

const WEB: &str = r#"
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      runtimeClassName: process
      terminationGracePeriodSeconds: 1
      containers:
        - name: web
          image: file:///bin/sh
          args: ["-c", "echo ready to serve; exec sleep 100000"]
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {app: web}
  ports: [{port: 80, targetPort: 8080}]
"#;

const BRIEF: &str = r#"
apiVersion: v1
kind: Pod
metadata: {name: brief}
spec:
  runtimeClassName: process
  restartPolicy: Never
  containers:
    - name: main
      image: file:///bin/sh
      args: ["-c", "echo one; sleep 1; echo two"]
"#;

fn pods(of: &MiniKube) -> Vec<String> {
    let listed = of.ok("get pods -l app=web -o name", "");
    let mut pods: Vec<_> = listed.lines().map(str::to_owned).collect();
    pods.sort();
    pods
}

/// The complete output of a pod.
fn followed(of: &MiniKube, pod: &str) -> String {
    until("the pod has run", || {
        let output = of.run(&format!("logs -f {pod}"), "");
        output.status.success().then(|| text(&output.stdout))
    })
}

#[test]
fn rbac_is_enforced_with_tls() {
    let Some(dir) = TestDir::new() else { return };
    let kube = dir.dev("--tls");
    let mode = std::fs::metadata(&kube.kubeconfig).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600, "the administrator's key is the owner's alone");
    assert!(kube.ok("auth whoami", "").contains("system:masters"));
    assert!(kube.ok("get nodes", "").contains("Ready"));

    kube.ok("create serviceaccount viewer", "");
    kube.ok("create rolebinding viewer --clusterrole view --serviceaccount default:viewer", "");
    let token = kube.ok("create token viewer", "");
    // The administrator's certificate would take precedence over the token.
    let as_viewer = |line| dir.run_as("data/kubeconfig", json!({ "token": token.trim() }), line);
    assert!(as_viewer("get pods").status.success());
    let refused = as_viewer("create configmap settings");
    failed(&refused, "forbidden");
    failed(&refused, "User \"system:serviceaccount:default:viewer\" cannot");
    let certificate = |of: &MiniKube| {
        read_json(&of.kubeconfig)["users"][0]["user"]["client-certificate-data"].clone()
    };
    let before = certificate(&kube);
    kube.stop();

    // Even without the flag, a restart keeps TLS, the certificate authority and the service
    // accounts. It renews the administrator's certificate.
    let again = dir.dev("");
    assert!(again.ok("config view", "").contains("server: https://"));
    assert!(text(&again.run("get secrets --as nobody", "").stderr).contains("forbidden"));
    assert_ne!(certificate(&again), before);
    assert!(again.ok("get serviceaccount viewer", "").contains("viewer"));
    again.stop();
}

#[test]
fn a_deployment_rolls_out_on_hundreds_of_simulated_nodes() {
    let Some(dir) = TestDir::new() else { return };
    let kube = dir.dev("--simulated-nodes 300 --history 1m --quota 1Gi");
    let nodes = kube.ok("get nodes --no-headers", "");
    assert_eq!((nodes.lines().count(), nodes.matches(" Ready ").count()), (300, 300));
    kube.ok("create deployment web --image web --replicas 100", "");
    kube.ok("rollout status deployment/web --timeout=120s", "");
    kube.stop();
}

#[test]
fn kubectl_alone_runs_a_deployment() {
    let Some(dir) = TestDir::new() else { return };
    let first = dir.dev("");
    assert!(first.ok("get nodes", "").contains("Ready"));
    first.ok("apply -f -", WEB);
    first.ok("rollout status deployment/web --timeout=120s", "");
    let table = first.ok("get pods", "");
    assert_eq!(table.matches("1/1     Running").count(), 2, "{table}");
    assert_eq!(first.ok("logs deployment/web", "").trim(), "ready to serve");
    failed(&first.run("logs deployment/web -c none", ""), "container none");
    first.ok("apply -f -", BRIEF);
    assert_eq!(followed(&first, "brief"), "one\ntwo\n");
    first.ok("scale deployment/web --replicas=3", "");
    first.ok("wait deployment/web --for=jsonpath={.status.readyReplicas}=3 --timeout=120s", "");
    let before = pods(&first);
    assert_eq!(before.len(), 3);
    first.stop();

    let second = dir.dev("");
    second.ok("wait pod -l app=web --for=condition=Ready --timeout=120s", "");
    assert_eq!(pods(&second), before, "the same pods, found again");
    second.ok("delete deployment/web service/web --cascade=foreground --timeout=120s", "");
    second.ok("wait pod -l app=web --for=delete --timeout=120s", "");
    assert_eq!(pods(&second), Vec::<String>::new());
    second.stop();
}
