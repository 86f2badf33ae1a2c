//! Guards hold whatever the subresource or verb, and paths that do not exist leave no trace.

use super::cluster::{Client, Cluster, named};
use quorate_resources::patch::merge_patch;
use serde_json::{Value, json};

const DEFAULT: &str = "/api/v1/namespaces/default";

async fn namespace(cluster: &Cluster) -> Value {
    cluster.send(&cluster.admin, "GET", DEFAULT, &Value::Null).await.1
}

/// Tries to change the metadata of the namespace `default` by a merge patch, an update and an apply. Returns the
/// statuses.
async fn write(cluster: &Cluster, client: &Client, part: &str, metadata: &Value) -> Vec<u16> {
    let (patch, mut codes) = (json!({ "metadata": metadata }), Vec::new());
    let methods: &[&str] = if part == "/finalize" { &["PUT"] } else { &["PATCH", "PUT", "APPLY"] };
    for method in methods {
        let (mut body, query) = match *method {
            "PATCH" => (patch.clone(), ""),
            "PUT" => (namespace(cluster).await, ""),
            _ => (named("Namespace", "default"), "?fieldManager=test&force=true"),
        };
        if *method != "PATCH" {
            merge_patch(&mut body, &patch);
        }
        codes.push(cluster.send(client, method, &format!("{DEFAULT}{part}{query}"), &body).await.0);
    }
    codes
}

#[tokio::test]
async fn the_owner_of_a_namespace_cannot_change_the_ranges_of_the_cluster() {
    let cluster = Cluster::new().await;
    let alice = cluster.owner("alice").await;
    let ranges = json!({ "quorate.dev/cluster-cidr": "10.64.0.0/16", "quorate.dev/service-cidr": "10.96.0.0/16" });
    assert_eq!(
        write(&cluster, &cluster.admin, "", &json!({ "annotations": ranges })).await,
        [200; 3]
    );
    let owners = json!([{ "apiVersion": "v1", "kind": "Node", "name": "gone", "uid": "7" }]);
    for change in [
        json!({ "annotations": { "quorate.dev/cluster-cidr": "10.64.0.0/16,10.200.0.0/16" } }),
        json!({ "annotations": { "quorate.dev/service-cidr": "192.168.7.0/24" } }),
        json!({ "annotations": { "quorate.dev/node-cidr-mask-size": "16" } }),
        json!({ "ownerReferences": owners }),
    ] {
        assert_eq!(write(&cluster, &alice, "", &change).await, [403; 3], "{change}");
        for part in ["/status", "/finalize"] {
            for change in [&change, &json!({ "annotations": null })] {
                write(&cluster, &alice, part, change).await;
                let metadata = &namespace(&cluster).await["metadata"];
                assert_eq!(metadata["annotations"], ranges, "{part} {change}");
                assert_eq!(metadata["ownerReferences"], Value::Null, "{part} {change}");
            }
        }
    }
}

#[tokio::test]
async fn a_subresource_does_not_change_the_pod_security_of_a_namespace() {
    const ENFORCE: &str = "pod-security.kubernetes.io/enforce";
    let (cluster, strict) = (Cluster::new().await, json!({ "labels": { ENFORCE: "restricted" } }));
    write(&cluster, &cluster.admin, "", &strict).await;
    let before = namespace(&cluster).await["metadata"]["labels"].clone();
    assert_eq!(before[ENFORCE], "restricted");
    for part in ["/status", "/finalize"] {
        for labels in [
            json!({ ENFORCE: "privileged" }),
            json!({ ENFORCE: null }),
            json!({ "quorate.dev/process-pods": "unprivileged" }),
            json!({ "kubernetes.io/metadata.name": "kube-system" }),
        ] {
            let codes = write(&cluster, &cluster.admin, part, &json!({ "labels": labels })).await;
            assert!(codes.iter().all(|code| *code == 200), "{part} {labels}: {codes:?}");
            assert_eq!(namespace(&cluster).await["metadata"]["labels"], before, "{part} {labels}");
        }
    }
    write(&cluster, &cluster.admin, "/status", &json!({ "annotations": { "a": "b" } })).await;
    assert_eq!(namespace(&cluster).await["metadata"]["annotations"]["a"], "b", "as in Kubernetes");
}

#[tokio::test]
async fn there_are_no_debug_endpoints_and_metrics_need_a_role() {
    let cluster = Cluster::new().await;
    for path in ["/debug/pprof/", "/debug/pprof/heap", "/debug/flags/v", "/logs/", "/configz"] {
        assert_eq!(cluster.get(&cluster.admin, path).await, 404, "{path}");
    }
    assert_eq!(cluster.get(&Client::default(), "/metrics").await, 403);
}

#[tokio::test]
async fn no_text_of_a_client_becomes_a_label_of_metrics() {
    let cluster = Cluster::new().await;
    for path in [
        "/chosen",
        "/healthz/chosen",
        "/api/chosen/pods",
        "/api/v1/chosen",
        "/api/v1/namespaces/chosen/pods/chosen/chosen",
        "/api/v1/namespaces/chosen/chosen/chosen/proxy/chosen",
        "/api/v1/namespaces/chosen/pods/chosen/proxy/chosen",
        "/api/v1/nodes/chosen/proxy/chosen",
        "/api/v1/pods?dryRun=chosen",
        "/apis/chosen/chosen/chosen?watch=true",
        "/apis/authorization.k8s.io/v1/chosen",
        "/apis/metrics.k8s.io/v1beta1/chosen",
        "/apis/metrics.k8s.io/v1beta1/nodes/chosen/chosen",
    ] {
        for (client, method) in [(&cluster.admin, "GET"), (&Client::default(), "CHOSEN")] {
            cluster.open(client, method, path, &Value::Null).await;
        }
    }
    let (code, page) = cluster.send(&cluster.admin, "GET", "/metrics", &Value::Null).await;
    let page = page.as_str().unwrap().to_lowercase();
    assert!(code == 200 && page.contains("resource=\"pods\""), "{page}");
    assert!(!page.contains("chosen"), "{page}");
}
