//! Container images from registries and mirrors, and the room that they need.

use crate::fake::{
    Answer, BreakAfter, RecordedRequest, Registry, extended, held, status, with_header,
};
use bytes::Bytes;
use futures::future::try_join_all;
use hyper::Response;
use hyper::header::{HeaderName, RETRY_AFTER, WWW_AUTHENTICATE};
use quorate_executor::{Login, Pull, PullPolicy, record};
use quorate_images::layers::{Image, ImageSources, LayerStore};
use quorate_images::{Digest, Failure, Platform};
use quorate_seams::{Clock, ManualClock, SystemClock};
use quorate_test_support::{Need, require};
use serde_json::{Value, json};
use std::collections::HashMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tempfile::{TempDir, tempdir};
use tokio::sync::Barrier;

/// A layer with one file, which this user can unpack.
fn layer(name: &str, size: usize) -> Bytes {
    let (mut header, own) = (tar::Header::new_gnu(), fs::metadata("/proc/self").unwrap());
    header.set_size(size as u64);
    header.set_mode(0o644);
    header.set_uid(own.uid().into());
    header.set_gid(own.gid().into());
    let mut archive = tar::Builder::new(Vec::new());
    archive.append_data(&mut header, name, &vec![1; size][..]).unwrap();
    archive.into_inner().unwrap().into()
}

fn architecture() -> String {
    Platform::host().to_string().replace("linux/", "")
}

fn is_for(asked: &RecordedRequest, blob: &[u8]) -> bool {
    asked.path.contains(&Digest::of(blob).hex())
}

/// A registry with the repository `web`.
struct Repository {
    server: Registry,
    /// By tag and by digest.
    content: Arc<Mutex<HashMap<String, Bytes>>>,
}

impl Repository {
    /// `edit` gets each correct answer.
    async fn start(
        edit: impl Fn(&RecordedRequest, Answer) -> Answer + Send + Sync + 'static,
    ) -> Self {
        let content = Arc::<Mutex<HashMap<String, Bytes>>>::default();
        let all = Arc::clone(&content);
        let server = Registry::start(move |asked| {
            let name = asked.path.split('?').next().unwrap().rsplit('/').next().unwrap();
            let answer = match all.lock().unwrap().get(name).cloned() {
                Some(bytes) if !name.contains(':') => {
                    let header = HeaderName::from_static("docker-content-digest");
                    with_header(200, header, &Digest::of(&bytes).to_string()).map(|_| bytes.into())
                }
                found => held(found.as_slice(), asked),
            };
            edit(asked, answer)
        });
        Self { server: server.await, content }
    }

    /// Returns its descriptor.
    fn add(&self, bytes: Bytes) -> Value {
        let digest = Digest::of(&bytes).to_string();
        let link = json!({ "digest": digest, "size": bytes.len(), "annotations": null });
        self.content.lock().unwrap().insert(digest, bytes);
        link
    }

    fn manifest(&self, architecture: &str, layers: &[Bytes]) -> Value {
        let links: Vec<_> = layers.iter().map(|layer| self.add(layer.clone())).collect();
        let ids: Vec<_> = links.iter().map(|link| &link["digest"]).collect();
        let config =
            json!({ "os": "linux", "architecture": architecture, "rootfs": { "diff_ids": ids } });
        json!({ "config": self.add(config.to_string().into()), "layers": links })
    }

    /// Returns the name of the image.
    fn tag(&self, tag: &str, manifest: &Value) -> String {
        self.content.lock().unwrap().insert(tag.to_owned(), manifest.to_string().into());
        format!("{}/web:{tag}", self.server.address)
    }

    fn push(&self, tag: &str, layers: &[Bytes]) -> String {
        self.tag(tag, &self.manifest(&architecture(), layers))
    }

    /// Of the requests for a blob.
    fn offsets(&self, blob: &[u8]) -> Vec<usize> {
        self.server.asked().iter().filter(|it| is_for(it, blob)).map(|it| it.offset).collect()
    }
}

fn open(dir: &TempDir) -> LayerStore {
    LayerStore::open(dir.path(), ImageSources::default(), SystemClock::shared()).unwrap()
}

async fn pull(store: &LayerStore, image: &str) -> Result<Image, Failure> {
    store.pull(image, &Pull { policy: PullPolicy::Always, logins: Vec::new() }).await
}

/// The file of each layer, the lowest first.
fn files(store: &LayerStore, image: &Image) -> Vec<String> {
    let entries = store.layers(image).into_iter().rev().flat_map(|dir| dir.read_dir().unwrap());
    entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

fn downloads(dir: &TempDir) -> usize {
    dir.path().join("downloads").read_dir().unwrap().count()
}

#[tokio::test]
async fn layers_are_downloaded_in_parallel_and_a_shared_one_once() {
    let layers = ["shared", "a", "b", "c"].map(|name| layer(name, 1));
    let (all, barrier) = (layers.clone(), Arc::new(Barrier::new(layers.len())));
    let registry =
        Repository::start(move |asked, answer| match all.iter().any(|it| is_for(asked, it)) {
            true => extended(answer, Arc::clone(&barrier)),
            false => answer,
        })
        .await;
    let names = [("a", &[0, 1][..]), ("b", &[0, 2]), ("c", &[0, 3, 0])].map(|(tag, order)| {
        registry.push(tag, &order.iter().map(|at: &usize| layers[*at].clone()).collect::<Vec<_>>())
    });
    let dir = tempdir().unwrap();
    let store = open(&dir);
    let images = try_join_all(names.iter().map(|name| pull(&store, name))).await.unwrap();
    assert_eq!(files(&store, &images[2]), ["shared", "c", "shared"]);
    assert_eq!((registry.offsets(&layers[0]), downloads(&dir)), (vec![0], 0));
}

#[tokio::test]
async fn a_registry_that_stalls_does_not_hold_up_the_same_layer_of_another() {
    let asked_for = Arc::new(tokio::sync::Notify::new());
    let notify = Arc::clone(&asked_for);
    let stalling = Repository::start(move |asked, answer| {
        if !is_for(asked, &layer("a", 1)) {
            return answer;
        }
        notify.notify_one();
        extended(answer, Arc::new(Barrier::new(2)))
    })
    .await;
    let (dir, working) = (tempdir().unwrap(), Repository::start(|_, answer| answer).await);
    let (store, names) =
        (open(&dir), [&stalling, &working].map(|it| it.push("1", &[layer("a", 1)])));
    let second = async {
        asked_for.notified().await;
        pull(&store, &names[1]).await.unwrap();
    };
    tokio::select! {
        first = pull(&store, &names[0]) => panic!("{first:?}"),
        () = second => {}
    }
}

#[tokio::test]
async fn a_layer_resumes_after_a_failed_pull_and_a_restart() {
    for (is_damaged, offsets) in [(false, &[0, 1000, 1000][..]), (true, &[0, 1000, 1000, 0, 1000])]
    {
        let outage = Mutex::new(Some(with_header(503, RETRY_AFTER, "3600")));
        let registry = Repository::start(move |asked, answer| match asked.offset {
            0 => extended(answer, BreakAfter(1000)),
            _ => outage.lock().unwrap().take().unwrap_or(answer),
        })
        .await;
        let (dir, name) = (tempdir().unwrap(), registry.push("1", &[layer("a", 1)]));
        assert!(pull(&open(&dir), &name).await.unwrap_err().is_transient());
        for file in dir.path().join("downloads").read_dir().unwrap().filter(|_| is_damaged) {
            fs::write(file.unwrap().path(), [0; 1000]).unwrap();
        }
        pull(&open(&dir), &name).await.unwrap();
        assert_eq!((&registry.offsets(&layer("a", 1))[..], downloads(&dir)), (offsets, 0));
    }
}

#[tokio::test]
async fn a_known_tag_is_checked_with_head_if_the_registry_supports_that() {
    for (head, expected) in [(None, "HEAD"), (Some(200), "HEAD GET"), (Some(405), "HEAD GET")] {
        let registry = Repository::start(move |asked, answer| {
            head.filter(|_| asked.method == "HEAD").map_or(answer, status)
        })
        .await;
        let (dir, name) = (tempdir().unwrap(), registry.push("latest", &[layer("old", 1)]));
        pull(&open(&dir), &name).await.unwrap();
        let (store, before) = (open(&dir), registry.server.asked().len());
        pull(&store, &name).await.unwrap();
        let methods: Vec<_> = registry.server.asked().into_iter().map(|it| it.method).collect();
        assert_eq!(methods[before..].join(" "), expected);
        registry.push("latest", &[layer("new", 1)]);
        assert_eq!(files(&store, &pull(&store, &name).await.unwrap()), ["new"]);
        registry.content.lock().unwrap().clear();
        assert!(matches!(pull(&store, &name).await, Err(Failure::Missing(_))));
    }
}

#[tokio::test]
async fn an_image_whose_record_has_no_version_is_not_downloaded_again() {
    let (dir, registry) = (tempdir().unwrap(), Repository::start(|_, answer| answer).await);
    let (name, id) = (registry.push("1", &[layer("a", 1)]), Digest::of(&layer("a", 1)).hex());
    for folder in ["names", &format!("layers/{id}/kept")] {
        fs::create_dir_all(dir.path().join(folder)).unwrap();
    }
    let old = json!({ "config": { "Cmd": ["a"], "Env": null }, "id": "sha256:0", "name": name, "layers": [id] });
    let path = dir.path().join("names").join(Digest::of(name.as_bytes()).hex());
    fs::write(path, record::encode(&old).unwrap()).unwrap();
    let store = open(&dir);
    assert_eq!(store.pull(&name, &Pull::default()).await.unwrap().id, "sha256:0");
    assert_eq!(files(&store, &pull(&store, &name).await.unwrap()), ["kept"]);
    assert!(registry.offsets(&layer("a", 1)).is_empty());
}

#[tokio::test]
async fn an_index_is_searched_by_variant_and_without_platforms_by_configuration() {
    let (dir, registry) = (tempdir().unwrap(), Repository::start(|_, answer| answer).await);
    let entry = |architecture: &str, file| {
        registry.add(registry.manifest(architecture, &[layer(file, 1)]).to_string().into())
    };
    let mut too_new = entry(&architecture(), "too-new");
    too_new["platform"] =
        json!({ "os": "linux", "architecture": architecture(), "variant": "v99" });
    let inner = json!({ "manifests": [entry("mips", "other"), entry(&architecture(), "own")] });
    let index = json!({ "manifests": [too_new, registry.add(inner.to_string().into())] });
    let store = open(&dir);
    assert_eq!(files(&store, &pull(&store, &registry.tag("1", &index)).await.unwrap()), ["own"]);
    for (manifest, why) in
        [(json!({ "manifests": [too_new] }), "/v99"), (json!({ "schemaVersion": 1 }), "schema 1")]
    {
        let failure = pull(&store, &registry.tag("2", &manifest)).await.unwrap_err();
        assert!(failure.to_string().contains(why), "{failure}");
    }
}

#[tokio::test]
async fn a_layer_that_the_registry_lacks_comes_from_its_urls_without_a_login() {
    let (dir, registry) = (tempdir().unwrap(), Repository::start(|_, answer| answer).await);
    let other = Registry::start(|asked| match &*asked.path {
        "/public" => Response::new(layer("a", 1).into()),
        _ => with_header(401, WWW_AUTHENTICATE, "Basic"),
    })
    .await;
    let mut manifest = registry.manifest(&architecture(), &[layer("a", 1)]);
    manifest["layers"][0]["urls"] =
        json!(["private", "public"].map(|it| format!("http://{}/{it}", other.address)));
    registry.content.lock().unwrap().remove(&Digest::of(&layer("a", 1)).to_string());
    open(&dir).pull(&registry.tag("1", &manifest), &login(&registry)).await.unwrap();
    assert!(other.asked().iter().all(|it| it.authorization.is_none()));
}

fn login(registry: &Repository) -> Pull {
    let registry = registry.server.address.to_string();
    Pull {
        logins: vec![Login { registry, user: "u".into(), password: "p".into() }],
        ..Pull::default()
    }
}

#[tokio::test]
async fn the_registry_is_asked_for_what_its_mirror_cannot_serve() {
    // The path at which the mirror fails, how, and the number of requests to the registry.
    for (path, wrong, requests) in [
        ("none", status(404), 0),
        ("/", status(404), 3),
        ("/", with_header(401, WWW_AUTHENTICATE, "Basic"), 3),
        ("/manifests/", with_header(503, RETRY_AFTER, "0"), 3),
        ("/manifests/", Response::new("<html>".into()), 1),
        ("/blobs/", Response::new("other".into()), 2),
    ] {
        let edit = move |asked: &RecordedRequest, right| {
            if asked.path.contains(path) { wrong.clone() } else { right }
        };
        let (mirror, registry) =
            (Repository::start(edit).await, Repository::start(|_, it| it).await);
        let [_, name] = [&mirror, &registry].map(|it| it.push("1", &[layer("a", 1)]));
        let (dir, host) = (tempdir().unwrap(), registry.server.address.to_string());
        let mut sources = ImageSources::default();
        sources.mirrors.insert(host.clone(), format!("http://{}/v2/cache", mirror.server.address));
        for only in [true, false] {
            sources.mirrors_only = only;
            let store = LayerStore::open(dir.path(), sources.clone(), SystemClock::shared());
            let done = store.unwrap().pull(&name, &login(&registry)).await;
            assert_eq!(done.is_ok(), !only || requests == 0, "{path}: {done:?}");
        }
        assert_eq!(registry.server.asked().len(), requests, "{path}");
        let asked = mirror.server.asked();
        assert_eq!(asked[0].path, format!("/v2/cache/web/manifests/1?ns={host}"));
        assert!(asked.iter().all(|it| it.authorization.is_none()));
    }
}

#[tokio::test]
async fn collection_spares_recent_images_and_begins_with_the_least_recently_used() {
    let (dir, registry) = (tempdir().unwrap(), Repository::start(|_, answer| answer).await);
    let names =
        ["a", "b", "c"].map(|it| registry.push(it, &[layer("base", 1), layer(it, 1 << 16)]));
    let (store, mut tops) = (open(&dir), Vec::new());
    for (pod, name) in ["a", "b", "c"].iter().zip(&names) {
        let image = pull(&store, name).await.unwrap();
        store.pin(pod, &image).unwrap();
        tops.push(store.layers(&image).remove(0));
    }
    store.unpin("b").unwrap();
    // The times of files are coarse.
    let used = |at: usize| tops[at].metadata().map(|it| (it.ctime(), it.ctime_nsec())).unwrap();
    assert!((0..100_000).any(|_| {
        store.pin("a", &store.get(&names[0]).unwrap()).unwrap();
        store.unpin("a").unwrap();
        used(0) > used(1)
    }));
    let now = Duration::from_secs(used(1).0.try_into().unwrap());
    for (age, bytes, kept) in [
        (60, u64::MAX, [true; 3]),
        (3600, 1, [true, false, true]),
        (3600, u64::MAX, [false, false, true]),
    ] {
        let clock = ManualClock::new();
        clock.advance(now + Duration::from_secs(age) - clock.wall().0);
        let store = LayerStore::open(dir.path(), ImageSources::default(), clock).unwrap();
        store.free(bytes).unwrap();
        assert_eq!(names.each_ref().map(|name| store.get(name).is_some()), kept);
    }
}

struct Mount<'a>(&'a Path);

impl Drop for Mount<'_> {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(self.0).status();
    }
}

#[tokio::test]
async fn unused_images_make_room_before_a_download() {
    let (dir, registry) = (tempdir().unwrap(), Repository::start(|_, answer| answer).await);
    let mounted = Command::new("mount")
        .args(["-t", "tmpfs", "-o", "size=16m", "disk"])
        .arg(dir.path())
        .output();
    if require(Need::Privilege("root"), mounted.is_ok_and(|it| it.status.success())).is_none() {
        return;
    }
    let (_mount, store) = (Mount(dir.path()), open(&dir));
    let old = pull(&store, &registry.push("old", &[layer("old", 5 << 20)])).await.unwrap();
    fs::write(dir.path().join("other"), vec![1; 7 << 20]).unwrap();
    let new = [layer("new", 2 << 20)];
    let name = registry.push("new", &new);
    // First it waits for its container, and then that has it.
    for _ in 0..2 {
        let failure = pull(&store, &name).await.unwrap_err();
        assert!(failure.to_string().contains("no space left"), "{failure}");
        assert_eq!((registry.offsets(&new[0]).len(), downloads(&dir)), (0, 0));
        store.pin("pod", &old).unwrap();
    }
    store.unpin("pod").unwrap();
    pull(&store, &name).await.unwrap();
}

#[tokio::test]
async fn access_to_a_present_image_is_checked_at_its_registry() {
    let registry = Repository::start(|asked, answer| match asked.authorization {
        Some(_) => answer,
        None => with_header(401, WWW_AUTHENTICATE, "Basic"),
    })
    .await;
    let dir = tempdir().unwrap();
    let store = open(&dir);
    let image = registry.tag("1", &registry.manifest(&architecture(), &[layer("a", 1)]));
    store.pull(&image, &login(&registry)).await.unwrap();
    store.check_access(&image, &login(&registry)).await.unwrap();
    assert!(store.check_access(&image, &Pull::default()).await.is_err());
    let never = Pull { policy: PullPolicy::Never, ..login(&registry) };
    assert!(matches!(store.check_access(&image, &never).await, Err(Failure::Never)));
}
