//! The pull secrets of pods.

use crate::world::{World, object, with_fields, with_main};
use quorate_kinds::k8s_openapi::api::core::v1::PodStatus;
use quorate_types::GroupKind;
use serde_json::{Value, json};

const PRIVATE: &str = "a.test/web:1";

/// Gives the registry an image for the user `u`, whose login is in the Secret `right`. `wrong` has another.
async fn push_private(world: &World) {
    world.executor.state().registry.insert(PRIVATE.to_owned(), "sha256:a".to_owned());
    world.executor.state().private.insert(PRIVATE.to_owned(), "u".to_owned());
    for (name, content) in [
        // {"a.test":{"auth":"dTpw"}}
        ("right", "eyJhLnRlc3QiOnsiYXV0aCI6ImRUcHcifX0="),
        // {"a.test":{"auth":"eDpw"}}
        ("wrong", "eyJhLnRlc3QiOnsiYXV0aCI6ImVEcHcifX0="),
    ] {
        world.create(object("Secret", name, json!({"data": {".dockercfg": content}}))).await;
    }
    let kind = GroupKind::new("", "Secret");
    world.until("the Secrets exist", |all| all.objects(&kind).nth(1).map(drop)).await;
}

fn private_pod(policy: &str, secrets: &[&str]) -> Value {
    let secrets: Vec<Value> = secrets.iter().map(|name| json!({"name": name})).collect();
    let main = json!({"name": "main", "image": PRIVATE, "imagePullPolicy": policy});
    json!({"containers": [main], "imagePullSecrets": secrets})
}

/// Creates a pod that cannot get its image, and returns why.
async fn refusal(world: &World, name: &str, spec: Value) -> String {
    world.pod(name, spec).await;
    let why = |status: &PodStatus| {
        let state = status.container_statuses.as_ref()?.first()?.state.as_ref()?;
        let waiting = state.waiting.as_ref()?;
        if waiting.reason.as_ref()?.contains("ImagePull") { waiting.message.clone() } else { None }
    };
    world.status(name, "without its image", why).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_image_that_was_pulled_with_a_secret_is_only_for_pods_that_could_pull_it() {
    let (world, agent) = World::with_agent().await;
    push_private(&world).await;
    world.run_pod("owner", private_pod("IfNotPresent", &["right"])).await;
    world.crash(agent).await;
    let _agent = world.agent().await;
    let mut mounting = with_main(json!({"volumeMounts": [{"name": "v", "mountPath": "/v"}]}));
    mounting["volumes"] = json!([{"name": "v", "image": {"reference": PRIVATE}}]);
    for (name, spec, expected) in [
        ("none", private_pod("IfNotPresent", &[]), "denied"),
        ("wrong", private_pod("IfNotPresent", &["wrong"]), "denied"),
        ("never", private_pod("Never", &[]), "the pull policy is Never"),
        ("volume", mounting, "denied"),
    ] {
        let why = refusal(&world, name, spec).await;
        assert!(why.contains(expected), "{name}: {why}");
    }
    world.run_pod("both", private_pod("IfNotPresent", &["wrong", "right"])).await;
    // The registry is not asked again for the same Secrets.
    world.executor.state().private.insert(PRIVATE.to_owned(), "nobody".to_owned());
    world.run_pod("again", private_pod("IfNotPresent", &["right"])).await;
    world.run_pod("local", private_pod("Never", &["right"])).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_preloaded_image_stays_for_all_pods() {
    let (world, _agent) = World::with_agent().await;
    push_private(&world).await;
    world.executor.state().pulled.insert(PRIVATE.to_owned(), "sha256:a".to_owned());
    world.run_pod("owner", private_pod("IfNotPresent", &["right"])).await;
    refusal(&world, "wrong", private_pod("Always", &["wrong"])).await;
    world.remove_pod("wrong").await;
    world.run_pod("none", private_pod("Never", &[])).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_event_names_each_unusable_pull_secret_and_the_pod_runs() {
    let (world, _agent) = World::with_agent().await;
    for (name, key, content) in [
        // {"a":{"auth":"dTpw"}}
        ("good", ".dockercfg", "eyJhIjp7ImF1dGgiOiJkVHB3In19"),
        ("opaque", "config.json", "e30="),
        ("garbled", ".dockerconfigjson", "ew=="),
        ("empty", ".dockerconfigjson", "e30="),
    ] {
        world.create(object("Secret", name, json!({"data": {key: content}}))).await;
    }
    let kind = GroupKind::new("", "Secret");
    world.until("the Secrets exist", |all| all.objects(&kind).nth(3).map(drop)).await;
    let names = ["missing", "good", "opaque", "garbled", "empty"].map(|name| json!({"name": name}));
    world.run_pod("web", with_fields(json!({"imagePullSecrets": names}))).await;
    let message = world.event("FailedToRetrieveImagePullSecret").await;
    for part in [
        "(missing, opaque, garbled, empty)",
        "\"missing\" does not exist",
        "\"opaque\" is not of the type",
        "\"garbled\" is not valid JSON",
        "\"empty\" contains no login",
    ] {
        assert!(message.contains(part), "{part}: {message}");
    }
}
