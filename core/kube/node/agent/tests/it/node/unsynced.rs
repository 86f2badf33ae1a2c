//! Agents that start before their cache has synced.

use crate::world::{World, key, object, task};
use quorate_agent::{Agent, AgentOptions, StopMode};
use quorate_reconcile::{Cache, Feeder};
use quorate_resources::Object;
use quorate_types::GroupKind;
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;

fn core(kind: &str) -> GroupKind {
    GroupKind::new("", kind)
}

/// An agent whose cache syncs when the test lists the pods.
async fn start(world: &World, options: AgentOptions) -> (Agent, Feeder) {
    let registry = Arc::clone(world.objects.registry());
    let (cache, feeder) = Cache::builder().syncing(registry, [core("Pod")]);
    let agent = Agent::start_syncing(world.control_plane.clone(), cache, options).await.unwrap();
    world.eventually("its executor has answered", || !agent.status().executors.is_empty()).await;
    (agent, feeder)
}

fn list_pods(world: &World, feeder: &Feeder) {
    let snapshot = world.cache.snapshot();
    let pods = snapshot.objects(&core("Pod")).map(|pod| Object::clone(&pod));
    feeder.replace(&core("Pod"), |_| true, pods.collect());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pods_and_their_files_stay_until_it_is_known_that_they_are_gone() {
    let (world, first) = World::with_agent().await;
    let settings = object("ConfigMap", "settings", json!({"data": {"text": "one"}}));
    let mut settings = world.create(settings).await;
    let mounts = json!([{"name": "settings", "mountPath": "/in"}]);
    let spec = json!({"containers": [{"name": "main", "image": "app", "volumeMounts": mounts}],
        "volumes": [{"name": "settings", "configMap": {"name": "settings", "optional": true}}]});
    let uid = world.run_pod("web", spec).await;
    let text = world.dir.path().join(format!("pods/{uid}/volumes/settings/text"));
    let is_whole = || world.runs(&task(&uid, 0)) && text.exists();
    first.stop(StopMode::LeaveTasks).await.unwrap();

    world.control_plane.cut(true);
    let (agent, feeder) = start(&world, world.options()).await;
    world.pass(Duration::from_secs(600)).await;
    assert!(is_whole(), "no server answers");

    world.control_plane.cut(false);
    feeder.expect(core("ConfigMap"), key("settings"));
    list_pods(&world, &feeder);
    world.eventually("it is adopted", || agent.has_pod(&key("web"))).await;
    world.pass(Duration::from_secs(60)).await;
    assert!(is_whole(), "the ConfigMap is not known yet");

    settings.body["data"] = json!({});
    feeder.replace(&core("ConfigMap"), |_| true, vec![settings]);
    world.pass_until("the volume is empty", || !text.exists()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn static_pods_start_unless_they_refer_to_objects_that_are_not_known_yet() {
    let world = World::new().await;
    let dir = tempfile::tempdir().unwrap();
    let pod = |name: &str, fields: &str| {
        format!(
            "apiVersion: v1\nkind: Pod\nmetadata: {{name: {name}}}\n\
             spec: {{containers: [{{name: main, image: {name}, {fields}}}]}}\n---\n"
        )
    };
    let refers = "envFrom: [{configMapRef: {name: settings, optional: true}}]";
    std::fs::write(dir.path().join("pods.yaml"), pod("plain", "") + &pod("refers", refers))
        .unwrap();
    let options = AgentOptions { manifests: Some(dir.path().to_owned()), ..world.options() };
    world.control_plane.cut(true);
    let (_agent, feeder) = start(&world, options).await;
    let exists = |image: &str| world.executor.state().specs.values().any(|it| it.image == image);
    world.eventually("the plain one starts", || exists("plain")).await;
    world.pass(Duration::from_secs(60)).await;
    assert!(!exists("refers"));
    list_pods(&world, &feeder);
    world.pass_until("the other one starts", || exists("refers")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_names_are_saved_for_the_next_agent_once_they_are_known() {
    let world = World::new().await;
    let file = world.dir.path().join("dns-names.json");
    let (_agent, feeder) = start(&world, world.options()).await;
    world.pass(Duration::from_secs(60)).await;
    assert!(!file.exists(), "it would replace what an earlier agent knew");
    list_pods(&world, &feeder);
    world.eventually("it is written", || file.exists()).await;
    let service = json!({"apiVersion": "v1", "kind": "Service", "spec": {"clusterIP": "10.0.0.7"},
        "metadata": {"name": "web", "namespace": "shop"}});
    feeder.put(Object::from_value(service).unwrap());
    let is_saved = || std::fs::read_to_string(&file).unwrap().contains("10.0.0.7");
    world.pass_until("the new name is saved", is_saved).await;
}
