use super::*;
use crate::context::events::EventQueue;
use crate::{AgentOptions, WithTokens};
use quorate_kinds::k8s_openapi::ByteString;
use quorate_kinds::k8s_openapi::api::authentication::v1::TokenRequestSpec;
use quorate_reconcile::Cache;
use quorate_resources::{Error, Object, Objects};
use quorate_seams::{ManualClock, OsDisk, Seams, SeededRandom};
use quorate_store::{Error as StoreError, MemoryStore};
use quorate_types::ObjectKey;
use serde_json::{Value, json};
use std::cell::Cell;
use std::path::PathBuf;
use std::time::Duration;

thread_local! {
    /// Requests for tokens fail.
    static SEVERED: Cell<bool> = const { Cell::new(false) };
}

/// Issues a token that contains the request for it.
fn issue(
    objects: &Objects,
    account: &ObjectKey,
    request: TokenRequestSpec,
) -> Result<String, Error> {
    if SEVERED.get() {
        return Err(StoreError::unavailable("the test says so").into());
    }
    let issued = objects.seams().clock.wall().as_secs();
    let ends = issued + request.expiration_seconds.unwrap_or(3600);
    let bound = request.bound_object_ref.unwrap();
    let claims = json!({"iat": issued, "exp": ends, "sub": account.name, "aud": request.audiences,
        "pod": bound.uid});
    let encoded = serde_json::to_value(ByteString(claims.to_string().into_bytes())).unwrap();
    let encoded = encoded.as_str().unwrap().trim_end_matches('=').replace('+', "-");
    Ok(format!("e30.{}.c2ln", encoded.replace('/', "_")))
}

struct World {
    clock: Arc<ManualClock>,
    objects: Objects,
    volumes: VolumeManager,
    dir: tempfile::TempDir,
}

impl World {
    /// A node with the service accounts `default` and `quiet` in the namespace `shop`. Pods can
    /// access the API.
    async fn new() -> Self {
        let clock = ManualClock::new();
        let store = MemoryStore::new(clock.clone());
        let random = Arc::new(SeededRandom::new(7));
        let seams = Seams { clock: clock.clone(), random, disk: Arc::new(OsDisk) };
        let objects = Objects::new(store, Arc::new(quorate_kinds::registry()), seams.clone());
        for mut object in [
            json!({"kind": "Namespace", "metadata": {"name": "default"}}),
            json!({"kind": "Namespace", "metadata": {"name": "shop"}}),
            json!({"kind": "ServiceAccount", "metadata": {"name": "default", "namespace": "shop"}}),
            json!({"kind": "ServiceAccount", "metadata": {"name": "quiet", "namespace": "shop"},
                "automountServiceAccountToken": false}),
            json!({"kind": "ConfigMap", "metadata": {"name": "kube-root-ca.crt", "namespace": "default"},
                "data": {"ca.crt": "PEM"}}),
        ] {
            object["apiVersion"] = "v1".into();
            objects.create(Object::from_value(object).unwrap()).await.unwrap();
        }
        let cache = Cache::start(objects.clone()).await.unwrap();
        let dir = tempfile::tempdir().unwrap();
        let issuer = WithTokens::new(objects.clone(), |objects, account, request| {
            Box::pin(async move { issue(objects, account, request) })
        });
        let (events, _) = EventQueue::new();
        let options = AgentOptions::new("node-1", dir.path());
        let node = NodeContext::new(options, Arc::new(issuer), cache.into(), events);
        let volumes = VolumeManager::new(node.clone(), Arc::new(Drivers::new(node, Vec::new())));
        Self { clock, objects, volumes, dir }
    }

    async fn sync(&self, spec: Value) -> Result<(), BoxError> {
        self.sync_from("api", spec).await
    }

    /// Like `sync`, for a pod from another source.
    async fn sync_from(&self, source: &str, mut spec: Value) -> Result<(), BoxError> {
        spec["containers"] = json!([{"name": "main"}]);
        let metadata = json!({"name": "web", "namespace": "shop", "uid": "u-1",
            "annotations": {"kubernetes.io/config.source": source}});
        let pod = serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap();
        let uid = Uid::from_stored("u-1");
        let contents = self.volumes.resolve(&uid, &pod, [127, 0, 0, 1].into(), &[]).await?;
        self.volumes.sync(&uid, &pod, contents).await.map(drop)
    }

    fn path(&self, file: &str) -> PathBuf {
        self.dir.path().join("pods/u-1/volumes").join(file)
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.path(file)).unwrap_or_default()
    }
}

/// The claims in a token.
fn claims(token: &str) -> Value {
    let payload = token.split('.').nth(1).unwrap().replace('-', "+").replace('_', "/");
    let padding = "=".repeat((4 - payload.len() % 4) % 4);
    let bytes: ByteString = serde_json::from_value(Value::String(payload + &padding)).unwrap();
    serde_json::from_slice(&bytes.0).unwrap()
}

fn with_token(account: &str) -> Value {
    let token = json!({"path": "token", "audience": "vault", "expirationSeconds": 600});
    let sources = json!([{"serviceAccountToken": token}]);
    json!({"serviceAccountName": account, "volumes": [{"name": "t", "projected": {"sources": sources}}]})
}

#[tokio::test]
async fn tokens_are_renewed_before_expiry_and_kept_while_the_api_is_down() {
    let world = World::new().await;
    world.sync(with_token("default")).await.unwrap();
    let (vault, api) = (world.read("t/token"), world.read("kube-api-access/token"));
    let said = claims(&vault);
    assert_eq!(
        (&said["aud"], &said["sub"], &said["pod"]),
        (&json!(["vault"]), &json!("default"), &json!("u-1"))
    );
    assert_eq!(claims(&api)["aud"], json!([]), "for the API itself");
    assert_eq!(world.read("kube-api-access/ca.crt"), "PEM");
    assert_eq!(world.read("kube-api-access/namespace"), "shop");

    world.clock.advance(Duration::from_secs(479));
    world.sync(with_token("default")).await.unwrap();
    assert_eq!(world.read("t/token"), vault, "most of its life is left");
    world.clock.advance(Duration::from_secs(1));
    SEVERED.set(true);
    world.sync(with_token("default")).await.unwrap();
    assert_eq!(world.read("t/token"), vault, "the former one is better than none");
    SEVERED.set(false);
    let data = std::fs::read_link(world.path("t/..data")).unwrap();
    world.sync(with_token("default")).await.unwrap();
    assert_ne!(world.read("t/token"), vault);
    assert_ne!(std::fs::read_link(world.path("t/..data")).unwrap(), data, "in one step");
    assert_eq!(world.read("kube-api-access/token"), api, "it has an hour");
}

#[tokio::test]
async fn the_token_is_mounted_as_automount_says() {
    let world = World::new().await;
    let has_access = || world.path("kube-api-access/token").exists();
    world.sync_from("file", json!({})).await.unwrap();
    assert!(!has_access(), "a static pod has no account");
    world.sync(json!({"serviceAccountName": "quiet"})).await.unwrap();
    assert!(!has_access());
    let not = json!({"serviceAccountName": "default", "automountServiceAccountToken": false});
    world.sync(not).await.unwrap();
    assert!(!has_access());
    SEVERED.set(true);
    let refused = world.sync(with_token("default")).await.unwrap_err().to_string();
    assert!(refused.contains("volume \"t\"") && refused.contains("the test says so"), "{refused}");
    SEVERED.set(false);
    let wanted = json!({"serviceAccountName": "quiet", "automountServiceAccountToken": true});
    for spec in [wanted, json!({})] {
        let world = World::new().await;
        world.sync(spec).await.unwrap();
        assert!(world.path("kube-api-access/token").exists());
    }
}

#[tokio::test]
async fn access_to_the_api_outlasts_a_power_failure() {
    let world = World::new().await;
    world.sync(json!({})).await.unwrap();
    let files = ["ca.crt", "namespace", "token"].map(|name| format!("kube-api-access/{name}"));
    let read = || files.each_ref().map(|file| world.read(file));
    let before = read();
    assert_eq!(before[0], "PEM");
    // The disk has the files, but not yet their contents.
    files.iter().for_each(|file| std::fs::write(world.path(file), "").unwrap());
    world.sync(json!({})).await.unwrap();
    assert_eq!(read(), before);
}

#[tokio::test]
async fn an_account_may_come_after_the_first_pod_of_its_namespace() {
    let world = World::new().await;
    let comes = async {
        while world.clock.next_deadline().is_none() {
            tokio::task::yield_now().await;
        }
        let account = json!({"apiVersion": "v1", "kind": "ServiceAccount",
            "metadata": {"name": "late", "namespace": "shop"}});
        world.objects.create(Object::from_value(account).unwrap()).await.unwrap();
        world.clock.advance(Duration::from_secs(1));
    };
    let (synced, ()) = tokio::join!(world.sync(json!({"serviceAccountName": "late"})), comes);
    synced.unwrap();
    assert!(world.path("kube-api-access/token").exists());
}

#[tokio::test]
async fn tokens_are_in_memory_come_back_after_a_reboot_and_go_with_their_pod() {
    let world = World::new().await;
    let real = |file: &str| world.path(file).canonicalize().unwrap();
    world.sync(with_token("default")).await.unwrap();
    let volumes = ["t", "kube-api-access"].map(real);
    assert!(!volumes.iter().any(|volume| volume.starts_with(real(""))), "{volumes:?}");
    volumes.iter().for_each(|volume| std::fs::remove_dir_all(volume).unwrap());
    let (pod_dir, now) = (world.dir.path().join("pods/u-1"), 0);
    assert!(token::any_due(&pod_dir, &[api_access::token_request()], now));
    world.sync(with_token("default")).await.unwrap();
    assert!(volumes.iter().all(|volume| volume.join("token").exists()));
    // The volumes in memory are named by this inode, which another test must not get meanwhile.
    let _parent = std::fs::File::open(real("")).unwrap();
    world.volumes.remove_pod_dir(&Uid::from_stored("u-1")).await.unwrap();
    assert!(!volumes.iter().any(|volume| volume.exists()));
}

#[tokio::test]
async fn volumes_and_tokens_are_limited_in_number() {
    let world = World::new().await;
    let token = |at| json!({"serviceAccountToken": {"path": format!("{at}")}});
    let tokens =
        json!({"name": "t", "projected": {"sources": (0..257).map(token).collect::<Vec<_>>()}});
    let empty = |at| json!({"name": format!("v{at}"), "emptyDir": {}});
    for (volumes, limit) in
        [(vec![tokens], "256 tokens"), ((0..1025).map(empty).collect(), "1024 volumes")]
    {
        let error = world.sync(json!({"volumes": volumes})).await.unwrap_err().to_string();
        assert!(error.contains(limit), "{error}");
    }
}
