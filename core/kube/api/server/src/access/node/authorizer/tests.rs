use super::*;
use crate::access::tests::{create, in_shop, joined, objects};
use quorate_resources::Objects;
use serde_json::json;

/// Node `a` runs the pod `web`, which refers to Secret `keys`, ConfigMap `files`, claim `data` and account
/// `robot`.
async fn cluster() -> (NodeAuthorizer, Objects) {
    let (_, objects) = objects();
    create(&objects, in_shop("Namespace", "shop")).await;
    for name in ["a", "b"] {
        create(&objects, joined(name)).await;
    }
    for name in ["keys", "other"] {
        create(&objects, in_shop("Secret", name)).await;
    }
    for (name, claim) in [("here", "data"), ("elsewhere", "other")] {
        let mut volume = in_shop("PersistentVolume", name);
        volume["spec"] = json!({
            "capacity": { "storage": "1Gi" }, "accessModes": ["ReadWriteOnce"],
            "hostPath": { "path": "/data" }, "claimRef": { "namespace": "shop", "name": claim },
        });
        create(&objects, volume).await;
    }
    for (name, node) in [("web", "a"), ("db", "b")] {
        let mut pod = in_shop("Pod", name);
        let container = json!({ "name": "main", "image": "web" });
        pod["spec"] = json!({ "nodeName": node, "containers": [container] });
        if name == "web" {
            pod["spec"]["serviceAccountName"] = json!("robot");
            pod["spec"]["volumes"] = json!([
                { "name": "a", "secret": { "secretName": "keys" } },
                { "name": "b", "configMap": { "name": "files" } },
                { "name": "c", "persistentVolumeClaim": { "claimName": "data" } },
            ]);
        }
        create(&objects, pod).await;
    }
    (NodeAuthorizer::new(objects.clone()), objects)
}

/// `verb resource[/subresource] name [selector]`, in the namespace of the kind.
async fn may(nodes: &NodeAuthorizer, user: &str, request: &str) -> bool {
    let parts: Vec<&str> = request.split(' ').collect();
    let (resource, part) = parts[1].split_once('/').unwrap_or((parts[1], ""));
    let (group, namespace) = match resource {
        "leases" => ("coordination.k8s.io", "kube-node-lease"),
        "nodeusages" => ("quorate.dev", ""),
        "csinodes" => ("storage.k8s.io", ""),
        "nodes" | "persistentvolumes" => ("", ""),
        _ => ("", "shop"),
    };
    let mut action = Action::resource(parts[0], group, resource).in_namespace(namespace);
    if let Target::Resource(target) = &mut action.target {
        target.subresource = part.to_owned();
        target.name = parts.get(2).copied().unwrap_or_default().trim_matches('-').to_owned();
    }
    let fields = FieldSelector::new(parts.get(3).copied().unwrap_or_default());
    let user = User::new(user).with_group("system:nodes");
    let verdict = nodes.authorize_selected(&user, &action, &fields).await.unwrap();
    let allowed = matches!(verdict, Verdict::Allow(_));
    assert!(allowed || nodes.allows_now(&user, &action).is_none(), "{request}");
    allowed
}

#[tokio::test]
async fn a_node_may_read_itself_its_pods_and_their_references() {
    let (nodes, _) = cluster().await;
    for request in [
        "get nodes a",
        "watch nodes a",
        "patch nodes/status a",
        "create nodes",
        "update leases a",
        "update nodeusages a",
        "create csinodes",
        "patch csinodes a",
        "get pods web",
        "list pods - spec.nodeName=a",
        "watch pods - spec.nodeName=a",
        "patch pods/status web",
        "delete pods web",
        "create pods/eviction web",
        "get secrets keys",
        "list secrets keys",
        "watch secrets keys",
        "get configmaps files",
        "get configmaps kube-root-ca.crt",
        "get persistentvolumeclaims data",
        "get persistentvolumes here",
        "watch persistentvolumes here",
        "get persistentvolumes gone",
        "get serviceaccounts robot",
        "create serviceaccounts/token robot",
        "list services",
    ] {
        assert!(may(&nodes, "system:node:a", request).await, "{request}");
    }
    for request in [
        "get nodes b",
        "list nodes",
        "patch nodes/status b",
        "delete nodes a",
        "update leases b",
        "patch csinodes b",
        "list leases",
        "get pods db",
        "list pods",
        "list pods - spec.nodeName=b",
        "list pods - spec.nodeName!=a",
        "patch pods/status db",
        "update pods web",
        "get pods/log web",
        "get secrets other",
        "list secrets",
        "watch secrets",
        "update secrets keys",
        "get configmaps keys",
        "update persistentvolumeclaims data",
        "list persistentvolumes",
        "get persistentvolumes elsewhere",
        "watch persistentvolumes gone",
        "update persistentvolumes here",
        "get serviceaccounts default",
        "create serviceaccounts/token default",
        "get deployments web",
    ] {
        assert!(!may(&nodes, "system:node:a", request).await, "{request}");
    }
}

#[tokio::test]
async fn every_node_may_read_the_config_map_of_its_dns_server() {
    let (nodes, _) = cluster().await;
    let user = User::new("system:node:a").with_group("system:nodes");
    for (verb, namespace, name, wanted) in [
        ("list", "kube-system", "coredns-custom", true),
        ("watch", "kube-system", "coredns-custom", true),
        ("update", "kube-system", "coredns-custom", false),
        ("list", "kube-system", "", false),
        ("get", "shop", "coredns-custom", false),
    ] {
        let mut action = Action::resource(verb, "", "configmaps").in_namespace(namespace);
        if let Target::Resource(target) = &mut action.target {
            target.name = name.to_owned();
        }
        let verdict = nodes.authorize(&user, &action).await.unwrap();
        assert_eq!(matches!(verdict, Verdict::Allow(_)), wanted, "{verb} {namespace}/{name}");
    }
}

/// A node may create such a pod in any namespace, where admission gives it a service account.
#[tokio::test]
async fn a_mirror_pod_gives_its_node_nothing() {
    let (nodes, objects) = cluster().await;
    let container = json!({ "name": "main", "image": "web", "envFrom": [{ "secretRef": { "name": "other" } }] });
    let mut pod = in_shop("Pod", "mirror");
    pod["metadata"]["annotations"] = json!({ "kubernetes.io/config.mirror": "7" });
    pod["spec"] =
        json!({ "nodeName": "a", "serviceAccountName": "default", "containers": [container] });
    create(&objects, pod).await;
    assert!(may(&nodes, "system:node:a", "get pods mirror").await);
    for request in ["create serviceaccounts/token default", "get secrets other"] {
        assert!(!may(&nodes, "system:node:a", request).await, "{request}");
    }
}

#[tokio::test]
async fn a_synced_graph_authorizes_without_waiting() {
    let (nodes, _) = cluster().await;
    let node = User::new("system:node:a").with_group("system:nodes");
    let get = Action::resource("get", "", "secrets").in_namespace("shop").on("keys");
    assert_eq!(nodes.allows_now(&node, &get), None);
    assert!(may(&nodes, "system:node:a", "get secrets keys").await);
    assert_eq!(nodes.allows_now(&node, &get), Some(true));
    assert_eq!(nodes.allows_now(&User::new("alice"), &get), Some(false));
}

#[tokio::test]
async fn access_ends_with_the_last_reference() {
    let (nodes, objects) = cluster().await;
    assert!(may(&nodes, "system:node:a", "get secrets keys").await);
    let (kind, key) = (GroupKind::new("", "Pod"), ObjectKey::namespaced("shop", "web"));
    let now = quorate_resources::DeleteOptions { grace_seconds: Some(0), ..Default::default() };
    objects.delete(&kind, &key, now).await.unwrap();
    // The event reaches the graph a moment later.
    while may(&nodes, "system:node:a", "get secrets keys").await {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn nodes_of_other_machines_are_seen_where_pods_are_reached_across_them() {
    let (kind, key) = (GroupKind::new("", "Node"), ObjectKey::cluster("a"));
    for (range, reaches) in [("127.5.1.0/24", false), ("10.5.1.0/24", true)] {
        let (nodes, objects) = cluster().await;
        let mut node = objects.get(&kind, &key).await.unwrap();
        node.body.insert("spec".to_owned(), json!({ "podCIDR": range }));
        objects.update(node).await.unwrap();
        assert_eq!(may(&nodes, "system:node:a", "list nodes").await, reaches, "{range}");
        let node = "a";
        let stream = Action::path("get", "/quorate/network/nodes");
        let all = FieldSelector::default();
        assert_eq!(nodes.may(node, &stream, &all).await, Ok(true));
        assert_eq!(nodes.may("gone", &stream, &all).await, Ok(false));
        assert_eq!(nodes.may(node, &Action::path("get", TUNNEL_RELAY), &all).await, Ok(reaches));
        assert!(!may(&nodes, "system:node:a", "update nodes b").await);
    }
}

#[tokio::test]
async fn only_a_user_with_the_name_of_a_node_is_a_node() {
    let (nodes, _) = cluster().await;
    let network = Action::path("get", "/quorate/network");
    for (name, expected) in
        [("system:node:a", true), ("system:node", false), ("system:node:", false)]
    {
        let user = User::new(name).with_group("system:nodes");
        assert_eq!(nodes.allows_now(&user, &network), Some(expected), "{name}");
    }
    let alice = User::new("alice");
    let get = Action::resource("get", "", "secrets").in_namespace("shop");
    let verdict = nodes.authorize(&alice, &get).await.unwrap();
    assert_eq!(verdict, Verdict::NoOpinion(String::new()), "nobody else is a node");
}
