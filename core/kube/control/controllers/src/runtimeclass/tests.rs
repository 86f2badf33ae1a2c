use super::*;
use crate::testing::{World, annotated, node, pod, replica_set, with_spec};
use quorate_kinds::runtime_class::{IMAGE_SOURCE, NAMESPACE_DEFAULT};
use serde_json::Value;

async fn world() -> World {
    World::new().await.with_admission(Arc::new(PodRuntimeClass))
}

fn class_with(name: &str, handler: &str, fields: Value) -> Object {
    let mut class = Object::new::<RuntimeClass>(ObjectKey::cluster(name));
    class.body = edit::fields(fields);
    class.body.insert("handler".to_owned(), json!(handler));
    class
}

fn pod_of_class(name: &str, class: &str) -> Object {
    with_spec(pod(name, "web"), &json!({ "runtimeClassName": class }))
}

/// The class that a new pod with this image gets.
async fn admitted(world: &World, image: &str) -> Option<String> {
    let spec = json!({ "containers": [{ "name": "main", "image": image }] });
    let name = format!("web-{}", world.revision());
    runtime_class::of(&world.create(with_spec(pod(&name, "web"), &spec)).await).map(str::to_owned)
}

#[test]
fn plain_names_are_containers_only_if_no_node_could_mean_something_else() {
    use ImageSource::{Directory, Engine};
    for (sources, expected) in [
        (&[][..], None),
        (&[Some(ImageSource::None)], None),
        (&[Some(Engine), Some(ImageSource::None)], Some(DOCKER)),
        (&[Some(Engine), None], None),
        (&[Some(Engine), None, Some(Directory)], Some(PROCESS)),
    ] {
        assert_eq!(class_of(sources.iter().copied()), expected, "{sources:?}");
    }
}

#[test]
fn only_the_first_and_the_last_node_with_a_source_cause_a_look_at_all() {
    let mut nodes = NodesByMeans::default();
    for (name, old, new, expected) in [
        ("a", None, Some("engine"), true),
        ("b", None, Some("engine"), false),
        ("b", Some("engine"), Some("engine"), false),
        ("b", Some("engine"), Some("none"), true),
        ("c", None, Some("none"), false),
        ("b", Some("none"), None, false),
        ("c", Some("none"), None, true),
    ] {
        let with = |source: &str| Arc::new(node(name, &json!({ IMAGE_SOURCE: source })));
        let change = CacheChange {
            kind: Node::group_kind(),
            key: ObjectKey::cluster(name),
            old: old.map(with),
            new: new.map(with),
            revision: quorate_types::Revision::NONE,
        };
        assert_eq!(is_first_or_last(&mut nodes, &change), expected, "{name}: {old:?} to {new:?}");
    }
}

#[tokio::test]
async fn oci_is_the_default_until_there_is_an_engine_or_a_folder() {
    for (source, name, expected) in [("engine", DOCKER, Some(DOCKER)), ("directory", PROCESS, None)]
    {
        let (world, _running) = world().await.run(DefaultRuntimeClass, []).await;
        world.create(node("a", &json!({ IMAGE_SOURCE: "none", HAS_OCI: "true" }))).await;
        world.wait("oci is marked", |s| class(s, OCI).is_some()).await;
        assert_eq!(admitted(&world, "nginx").await.as_deref(), Some(OCI));
        assert_eq!(admitted(&world, "file:///bin/sh").await, None);
        world.create(node("b", &json!({ IMAGE_SOURCE: source }))).await;
        world.wait("the other is marked", |s| class(s, name).is_some()).await;
        assert_eq!(admitted(&world, "web:1").await.as_deref(), expected);
    }
}

#[tokio::test]
async fn the_default_follows_the_nodes_and_never_returns_to_containers() {
    let (world, _running) = world().await.run(DefaultRuntimeClass, []).await;
    assert_eq!(admitted(&world, "nginx").await, None);
    world.create(node("a", &json!({ IMAGE_SOURCE: "engine" }))).await;
    world.wait("docker is marked", |s| class(s, DOCKER).is_some()).await;
    assert_eq!(admitted(&world, "nginx").await.as_deref(), Some(DOCKER));
    assert_eq!(admitted(&world, "file:///bin/sh").await, None);

    world.create(node("b", &json!({ IMAGE_SOURCE: "directory" }))).await;
    world.wait("process is marked", |s| class(s, PROCESS).is_some()).await;
    world.delete("/Node", None, "b").await;
    world.settled().await;
    assert_eq!(admitted(&world, "web:1").await, None);
}

#[tokio::test]
async fn a_namespace_overrides_the_cluster_which_overrides_the_nodes() {
    let world = world().await;
    expect_node(&world.objects, ImageSource::Engine).await.unwrap();
    assert_eq!(admitted(&world, "nginx").await.as_deref(), Some(DOCKER));
    world.create(annotated(class_with("small", "wasm", json!({})), IS_DEFAULT, "true")).await;
    assert_eq!(admitted(&world, "file:///a.wasm").await.as_deref(), Some("small"));
    world.annotate("/Namespace", ObjectKey::cluster("shop"), NAMESPACE_DEFAULT, PROCESS).await;
    assert_eq!(admitted(&world, "nginx").await.as_deref(), Some(PROCESS));
}

#[tokio::test]
async fn replicas_from_before_the_first_node_are_replaced() {
    let world = world().await;
    let sets = crate::replicaset::ReplicaSets::default();
    let _running = world.start(vec![Arc::new(DefaultRuntimeClass), Arc::new(sets)]);
    world.create(pod("bare", "other")).await;
    world.create(replica_set("web", 2)).await;
    world.pods_when("the replicas exist", |pods| pods.len() == 3).await;
    world.create(node("a", &json!({ IMAGE_SOURCE: "engine" }))).await;
    let are_replaced = |pods: &[Arc<Object>]| {
        let others = pods.iter().filter(|pod| runtime_class::of(pod) != Some(DOCKER));
        pods.len() == 3 && others.map(|pod| &pod.metadata.name).eq(["bare"])
    };
    world.pods_when("they are containers", are_replaced).await;
}

#[tokio::test]
async fn a_class_that_nothing_provides_is_refused() {
    let world = world().await;
    world.create(pod_of_class("before-any-node", "vm")).await;
    world.create(node("a", &json!({ "quorate.dev/runtime-jail": "true" }))).await;
    world.refuses(pod_of_class("a", "vm"), "RuntimeClass \"vm\" not found").await;
    for class in ["jail", DOCKER] {
        world.create(pod_of_class(class, class)).await;
    }
}

#[tokio::test]
async fn a_pod_gets_the_overhead_and_constraints_of_its_class_unless_they_conflict() {
    let world = world().await;
    let toleration = json!({ "key": "sandbox", "operator": "Exists" });
    let scheduling = json!({ "nodeSelector": { "sandbox": "yes" }, "tolerations": [toleration] });
    let fields = json!({ "overhead": { "podFixed": { "cpu": "100m" } }, "scheduling": scheduling });
    world.create(class_with("sandbox", "runc", fields)).await;
    let sandboxed = |spec: Value| with_spec(pod_of_class("web", "sandbox"), &spec);
    for (spec, refusal) in [
        (json!({ "overhead": { "cpu": "1" } }), "Overhead doesn't match"),
        (json!({ "nodeSelector": { "sandbox": "no" } }), "conflict: runtimeClass.scheduling"),
    ] {
        world.refuses(sandboxed(spec), refusal).await;
    }
    let own = json!({ "overhead": { "cpu": "0.1" }, "nodeSelector": { "disk": "ssd" } });
    let spec = world.create(sandboxed(own)).await.body["spec"].clone();
    assert_eq!(spec["overhead"], json!({ "cpu": "100m" }));
    assert_eq!(spec["nodeSelector"], json!({ "disk": "ssd", "sandbox": "yes" }));
    assert_eq!(spec["tolerations"], json!([toleration]));
}

#[tokio::test]
async fn another_name_for_processes_does_not_evade_pod_security() {
    let world = world().await;
    world.create(class_with("native", PROCESS, json!({}))).await;
    let before = world.create(pod_of_class("before", "native")).await;
    let enforce = "pod-security.kubernetes.io/enforce";
    world.label("/Namespace", ObjectKey::cluster("shop"), enforce, "baseline").await;
    world.refuses(pod_of_class("after", "native"), "pod runs as a process").await;
    let debug = json!({ "ephemeralContainers": [{ "name": "debug", "image": "web" }] });
    let image = json!({ "containers": [{ "name": "main", "image": "other" }] });
    for change in [debug, image] {
        let refused = world.objects.update(with_spec(before.clone(), &change)).await.unwrap_err();
        assert!(refused.to_string().contains("pod runs as a process"), "{refused}");
    }
}

#[tokio::test]
async fn the_default_class_leaves_the_spec_of_a_bare_pod_as_it_was_sent() {
    use quorate_resources::pod::RUNTIME_CLASS_ANNOTATION as ANNOTATION;
    let world = world().await;
    world.create(marked(DOCKER)).await;
    let mut bare = world.create(annotated(pod("bare", "web"), ANNOTATION, PROCESS)).await;
    assert_eq!(
        (bare.pointer("/spec/runtimeClassName"), runtime_class::of(&bare)),
        (None, Some(DOCKER))
    );
    bare.metadata.annotations.clear();
    assert_eq!(runtime_class::of(&world.objects.update(bare).await.unwrap()), Some(DOCKER));
}
