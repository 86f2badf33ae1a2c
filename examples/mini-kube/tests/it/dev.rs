//! A cluster in one process, used only through kubectl: applied objects run, deleted ones
//! disappear, and a restart with the same directory finds everything again.

use super::harness::{MiniKube, text};
use quorate_test_support::installed;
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
    for _ in 0..2000 {
        let output = of.run(&format!("logs -f {pod}"), "");
        if output.status.success() {
            return text(&output.stdout);
        }
        // The pod has not run yet. Each request takes a few milliseconds.
    }
    panic!("pod {pod} does not run");
}

#[test]
fn rbac_is_enforced_with_tls() {
    let Some(kubectl) = installed("kubectl") else { return };
    let dir = tempfile::tempdir().unwrap();
    let kube = MiniKube::start(dir.path(), &kubectl, &["--tls"]);
    let mode = std::fs::metadata(&kube.kubeconfig).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600, "the administrator's key is the owner's alone");
    assert!(kube.ok("auth whoami", "").contains("system:masters"));
    assert!(kube.ok("get nodes", "").contains("Ready"));

    kube.ok("create serviceaccount viewer", "");
    kube.ok("create rolebinding viewer --clusterrole view --serviceaccount default:viewer", "");
    let token = kube.ok("create token viewer", "");
    let as_viewer = |line: &str| {
        // The administrator's certificate would take precedence over the token.
        let text = std::fs::read_to_string(&kube.kubeconfig).unwrap();
        let mut config: serde_json::Value = serde_json::from_str(&text).unwrap();
        config["users"][0]["user"] = serde_json::json!({ "token": token.trim() });
        let file = dir.path().join("viewer");
        std::fs::write(&file, config.to_string()).unwrap();
        kube.run(&format!("--kubeconfig {} {line}", file.display()), "")
    };
    assert!(as_viewer("get pods").status.success());
    let refused = as_viewer("create configmap settings");
    assert!(!refused.status.success());
    let told = text(&refused.stderr);
    let who = "User \"system:serviceaccount:default:viewer\" cannot";
    assert!(told.contains("forbidden") && told.contains(who), "{told}");
    let certificate = |of: &MiniKube| {
        let config = std::fs::read_to_string(&of.kubeconfig).unwrap();
        let config: serde_json::Value = serde_json::from_str(&config).unwrap();
        config["users"][0]["user"]["client-certificate-data"].clone()
    };
    let before = certificate(&kube);
    kube.stop();

    // Even without the flag, a restart keeps TLS, the certificate authority and the service
    // accounts. It renews the administrator's certificate.
    let again = MiniKube::start(dir.path(), &kubectl, &[]);
    assert!(again.ok("config view", "").contains("server: https://"));
    assert!(text(&again.run("get secrets --as nobody", "").stderr).contains("forbidden"));
    assert_ne!(certificate(&again), before);
    assert!(again.ok("get serviceaccount viewer", "").contains("viewer"));
    again.stop();
}

#[test]
fn a_deployment_rolls_out_on_hundreds_of_simulated_nodes() {
    let Some(kubectl) = installed("kubectl") else { return };
    let dir = tempfile::tempdir().unwrap();
    let bounds = ["--history", "1m", "--quota", "1Gi"];
    let kube = MiniKube::start(
        dir.path(),
        &kubectl,
        &[&["--simulated-nodes", "300"], &bounds[..]].concat(),
    );
    let nodes = kube.ok("get nodes --no-headers", "");
    assert_eq!((nodes.lines().count(), nodes.matches(" Ready ").count()), (300, 300));
    kube.ok("create deployment web --image web --replicas 100", "");
    kube.ok("rollout status deployment/web --timeout=120s", "");
    kube.stop();
}

#[test]
fn kubectl_alone_runs_a_deployment() {
    let Some(kubectl) = installed("kubectl") else { return };
    let dir = tempfile::tempdir().unwrap();
    let first = MiniKube::start(dir.path(), &kubectl, &[]);
    assert!(first.ok("get nodes", "").contains("Ready"));
    first.ok("apply -f -", WEB);
    first.ok("rollout status deployment/web --timeout=120s", "");
    let table = first.ok("get pods", "");
    assert_eq!(table.matches("1/1     Running").count(), 2, "{table}");
    assert_eq!(first.ok("logs deployment/web", "").trim(), "ready to serve");
    let wrong = first.run("logs deployment/web -c none", "");
    assert!(text(&wrong.stderr).contains("container none"), "{wrong:?}");
    first.ok("apply -f -", BRIEF);
    assert_eq!(followed(&first, "brief"), "one\ntwo\n");
    first.ok("scale deployment/web --replicas=3", "");
    first.ok("wait deployment/web --for=jsonpath={.status.readyReplicas}=3 --timeout=120s", "");
    let before = pods(&first);
    assert_eq!(before.len(), 3);
    first.stop();

    let second = MiniKube::start(dir.path(), &kubectl, &[]);
    second.ok("wait pod -l app=web --for=condition=Ready --timeout=120s", "");
    assert_eq!(pods(&second), before, "the same pods, found again");
    second.ok("delete deployment/web service/web --cascade=foreground --timeout=120s", "");
    second.ok("wait pod -l app=web --for=delete --timeout=120s", "");
    assert_eq!(pods(&second), Vec::<String>::new());
    second.stop();
}
