//! Volumes with the files of an image.

use crate::world::{World, object, task, with_main};
use quorate_executor::{TaskId, TaskMount};
use quorate_types::GroupKind;
use serde_json::{Value, json};
use std::fs;

fn pod(policy: &str, sub_path: &str) -> Value {
    let mount = json!({"name": "model", "mountPath": "/model", "subPath": sub_path});
    let mut spec = with_main(json!({"volumeMounts": [mount]}));
    spec["volumes"] =
        json!([{"name": "model", "image": {"reference": "model:1", "pullPolicy": policy}}]);
    spec
}

fn push(world: &World, digest: &str) {
    world.executor.state().registry.insert("model:1".to_owned(), digest.to_owned());
}

fn mount(world: &World, task: &TaskId) -> TaskMount {
    world.executor.state().specs[task].mounts[0].clone()
}

fn digest(world: &World, task: &TaskId) -> String {
    fs::read_to_string(mount(world, task).unchecked_path().join("data/digest")).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pods_share_the_files_of_an_image_until_the_last_has_gone() {
    let (world, agent) = World::with_agent().await;
    push(&world, "sha256:a");
    let [first, second] = world.run_pods(["first", "second"], pod("IfNotPresent", "")).await;
    let shared = mount(&world, &task(&first, 0));
    assert!(shared.read_only);
    assert_eq!(shared, mount(&world, &task(&second, 0)));
    assert_eq!(world.executor.state().volume_copies, 1);
    world.crash(agent).await;
    let _agent = world.agent().await;
    world.remove_pod("first").await;
    assert_eq!(digest(&world, &task(&second, 0)), "sha256:a");
    world.remove_pod("second").await;
    assert_eq!(world.dir.path().join("image-volumes").read_dir().unwrap().count(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_new_pod_that_always_pulls_follows_a_tag() {
    let (world, _agent) = World::with_agent().await;
    push(&world, "sha256:a");
    let old = world.run_pod("old", pod("Always", "")).await;
    push(&world, "sha256:b");
    let cached = world.run_pod("cached", pod("IfNotPresent", "")).await;
    let new = world.run_pod("new", pod("Always", "")).await;
    world.executor.exit(&task(&old, 0), Some(1), None);
    world.passing(world.restarted("old", 1)).await;
    let seen = [task(&old, 1), task(&cached, 0), task(&new, 0)].map(|it| digest(&world, &it));
    assert_eq!(seen, ["sha256:a", "sha256:a", "sha256:b"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_image_volume_is_pulled_with_the_pods_secrets_and_its_sub_path_must_exist() {
    let (world, _agent) = World::with_agent().await;
    push(&world, "sha256:a");
    // {"a":{"auth":"dTpw"}}
    let data = json!({"data": {".dockercfg": "eyJhIjp7ImF1dGgiOiJkVHB3In19"}});
    world.create(object("Secret", "login", data)).await;
    let kind = GroupKind::new("", "Secret");
    world.until("the Secret exists", |all| all.objects(&kind).next().map(drop)).await;
    world.pod("never", pod("Never", "")).await;
    let why = world.waiting("never", "ErrImagePull").await;
    assert!(why.contains("volume \"model\": image \"model:1\""), "{why}");
    world.remove_pod("never").await;

    let mut spec = pod("IfNotPresent", "data");
    spec["imagePullSecrets"] = json!([{"name": "login"}]);
    let uid = world.run_pod("part", spec).await;
    let logins = world.executor.state().volume_pull.clone().unwrap().logins;
    assert!(logins.iter().any(|it| it.registry == "a" && it.user == "u"), "{logins:?}");
    let part = mount(&world, &task(&uid, 0)).unchecked_path().to_owned();
    assert!(part.join("digest").is_file());

    world.pod("missing", pod("IfNotPresent", "other")).await;
    let why = world.waiting("missing", "CreateContainerConfigError").await;
    assert!(why.contains("subPath \"other\""), "{why}");
    assert!(!part.with_file_name("other").exists());
}
