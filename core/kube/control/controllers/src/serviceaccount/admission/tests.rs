use super::*;
use crate::testing::{World, object, pod, with_spec};
use quorate_resources::Action;

fn service_account(name: &str, mut fields: Value) -> Object {
    (fields["apiVersion"], fields["kind"]) = (json!("v1"), json!("ServiceAccount"));
    fields["metadata"] = json!({ "name": name, "namespace": "shop" });
    object(fields)
}

async fn world() -> World {
    World::new().await.with_admission(Arc::new(ServiceAccountAdmission))
}

async fn publish_api(world: &World) {
    world.create(Object::new::<ConfigMap>(ObjectKey::namespaced("default", ROOT_CA))).await;
}

#[tokio::test]
async fn a_pod_gets_an_account_that_exists() {
    let world = world().await;
    let early = world.create(pod("early", "web")).await;
    assert_eq!(early.body["spec"]["serviceAccountName"], NAME);

    let of_robot = with_spec(pod("other", "web"), &json!({ "serviceAccount": "robot" }));
    world.refuses(of_robot.clone(), "serviceaccount \"robot\" not found").await;
    world.create(service_account("robot", json!({}))).await;
    assert_eq!(world.create(of_robot).await.body["spec"]["serviceAccountName"], "robot");
}

#[tokio::test]
async fn a_pod_without_pull_secrets_gets_those_of_its_account() {
    let world = world().await;
    let secrets = |name: &str| json!({ "imagePullSecrets": [{ "name": name }] });
    world.create(service_account(NAME, secrets("shared"))).await;
    for (spec, expected) in [(json!({}), "shared"), (secrets("own"), "own")] {
        let pod = world.create(with_spec(pod(expected, "web"), &spec)).await;
        assert_eq!(pod.body["spec"]["imagePullSecrets"], secrets(expected)["imagePullSecrets"]);
    }
}

#[tokio::test]
async fn the_token_is_mounted_where_there_is_an_api_and_nobody_opts_out() {
    let world = world().await;
    assert_eq!(world.create(pod("no-api", "web")).await.pointer("/spec/volumes"), None);
    publish_api(&world).await;
    world.create(service_account("shy", json!({ "automountServiceAccountToken": false }))).await;
    for (name, account, automount, is_mounted) in [
        ("a", NAME, None, true),
        ("b", NAME, Some(false), false),
        ("c", "shy", None, false),
        ("d", "shy", Some(true), true),
    ] {
        let mut spec = json!({ "serviceAccountName": account });
        if let Some(automount) = automount {
            spec["automountServiceAccountToken"] = json!(automount);
        }
        let pod = world.create(with_spec(pod(name, "web"), &spec)).await;
        let volume = pod.pointer("/spec/volumes/0/name");
        assert_eq!(volume.is_some(), is_mounted, "{name}");
        assert_eq!(pod.pointer("/spec/containers/0/volumeMounts/0/name"), volume);
    }
}

#[tokio::test]
async fn own_mounts_stay_and_the_manifest_can_be_applied_again() {
    let world = world().await;
    publish_api(&world).await;
    let container = |name: &str, path: &str| json!({ "name": name, "image": "web:1", "volumeMounts": [{ "name": "own", "mountPath": path }] });
    let containers = [container("a", MOUNT_PATH), container("b", "/data")];
    let spec = json!({ "containers": containers, "volumes": [{ "name": "own", "emptyDir": {} }] });
    let manifest = with_spec(pod("web", "web"), &spec);
    let pod = world.objects.client_side_apply(manifest.clone()).await.unwrap().object;
    assert_eq!(pod.pointer("/spec/containers/0/volumeMounts/1"), None);
    assert_eq!(pod.body["spec"]["containers"][1]["volumeMounts"][1]["mountPath"], MOUNT_PATH);
    assert_eq!(world.objects.client_side_apply(manifest).await.unwrap().action, Action::Unchanged);
}
