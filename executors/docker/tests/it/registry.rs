//! Pulls from a registry on loopback that requires a login.

use crate::bench::Bench;
use bollard::{API_DEFAULT_VERSION, Docker};
use quorate_conformance::Probe;
use quorate_docker::{DockerExecutor, DockerOptions};
use quorate_executor::{Executor, Login, Pull, PullPolicy};
use quorate_images::{Digest, Platform};
use quorate_seams::sync::Mutex;
use quorate_seams::{Seams, Task, TaskSet, spawn};
use serde_json::json;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";

/// The content by the last part of its path: a digest or a tag.
type Content = Arc<Mutex<BTreeMap<String, Vec<u8>>>>;

/// A registry with one tag.
pub(crate) struct Registry {
    pub(crate) image: String,
    content: Content,
    _accepting: Task<()>,
}

impl Registry {
    pub(crate) async fn start(port: u16) -> Self {
        let listener = TcpListener::bind(("127.0.0.1", port)).await.unwrap();
        let (at, content) = (listener.local_addr().unwrap(), Content::default());
        let served = Arc::clone(&content);
        let accepting = spawn(async move {
            let connections = TaskSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let content = Arc::clone(&served);
                connections.spawn(async move { drop(answer(stream, &content).await) });
            }
        });
        Self { image: format!("{at}/web:latest"), content, _accepting: accepting }
    }

    /// Moves the tag to a new image, and returns its id.
    pub(crate) fn push(&self, dir: &Path, version: &str) -> String {
        let put = |kind: &str, bytes: Vec<u8>| {
            let digest = Digest::of(&bytes).to_string();
            let descriptor = json!({ "mediaType": kind, "digest": digest, "size": bytes.len() });
            self.content.lock().insert(digest, bytes);
            descriptor
        };
        std::fs::write(dir.join("program"), version).unwrap();
        let rootfs = Probe::at(dir.join("program")).rootfs().unwrap();
        let layer = put("application/vnd.oci.image.layer.v1.tar", rootfs);
        let platform = Platform::host().to_string();
        let config = json!({
            "os": "linux",
            "architecture": platform.strip_prefix("linux/"),
            "config": { "Labels": { "image": self.image } },
            "rootfs": { "type": "layers", "diff_ids": [layer["digest"]] },
        });
        let config = put("application/vnd.oci.image.config.v1+json", config.to_string().into());
        let manifest = json!({ "schemaVersion": 2, "mediaType": MANIFEST, "config": config, "layers": [layer] });
        put(MANIFEST, manifest.to_string().into());
        self.content.lock().insert("latest".to_owned(), manifest.to_string().into());
        config["digest"].as_str().unwrap().to_owned()
    }

    pub(crate) fn login(&self) -> Pull {
        let (registry, user, password) = (self.image.clone(), "u".to_owned(), "p".to_owned());
        Pull { policy: PullPolicy::Always, logins: vec![Login { registry, user, password }] }
    }
}

async fn answer(mut stream: TcpStream, content: &Content) -> io::Result<()> {
    let mut head = Vec::new();
    // Engines try TLS first, which does not begin with a letter.
    while !head.ends_with(b"\r\n\r\n") && head.first().is_none_or(u8::is_ascii_uppercase) {
        head.push(stream.read_u8().await?);
    }
    let head = String::from_utf8_lossy(&head);
    let name = head.split(' ').nth(1).and_then(|path| path.rsplit('/').next()).unwrap_or_default();
    let found = content.lock().get(name).cloned();
    let (status, body) = match found {
        _ if !head.contains("Basic dTpw") => (401, Vec::new()),
        Some(body) => (200, body),
        None => (if name.is_empty() { 200 } else { 404 }, Vec::new()),
    };
    let (length, digest) = (body.len(), Digest::of(&body));
    let response = format!(
        "HTTP/1.1 {status} -\r\nconnection: close\r\nwww-authenticate: Basic realm=\"test\"\r\n\
         content-type: {MANIFEST}\r\ncontent-length: {length}\r\ndocker-content-digest: {digest}\r\n\r\n"
    );
    let body = if head.starts_with("HEAD") { &[][..] } else { &body[..] };
    stream.write_all(&[response.as_bytes(), body].concat()).await
}

/// A client of its own for the engine behind a socket.
pub(crate) async fn client(socket: &Path) -> Docker {
    let docker = Docker::connect_with_unix(socket.to_str().unwrap(), 120, API_DEFAULT_VERSION);
    docker.unwrap().negotiate_version().await.unwrap()
}

/// On a node without room for images, the former image of a tag goes, unless somebody has named it.
pub(crate) async fn former_images_are_removed(bench: &Bench, dir: &Path, port: u16) {
    let options = DockerOptions { image_bytes: 0, ..bench.neighbour(&dir.join("pulls")) };
    let (docker, registry) = (client(&options.socket).await, Registry::start(port).await);
    let executor = DockerExecutor::connect(options, Seams::system()).await.unwrap();
    let (image, login) = (&registry.image, registry.login());
    let first = registry.push(dir, "first");
    executor.pull(image, &Pull::default()).await.unwrap_err();
    executor.pull(image, &login).await.unwrap();
    let had = docker.inspect_image(&first).await.is_ok();
    registry.push(dir, "second");
    executor.pull(image, &login).await.unwrap();
    let has = docker.inspect_image(&first).await.is_ok();
    let repo = image.strip_suffix(":latest").map(str::to_owned);
    let tag = bollard::query_parameters::TagImageOptions { repo, tag: Some("mine".to_owned()) };
    docker.tag_image(image, Some(tag)).await.unwrap();
    registry.push(dir, "third");
    executor.pull(image, &login).await.unwrap();
    let mine = image.replace(":latest", ":mine");
    let keeps_mine = executor.images().await.unwrap().contains_key(&mine);
    for image in [image, &mine] {
        executor.remove_image(image).await.unwrap();
    }
    assert_eq!((had, has, keeps_mine), (true, false, true));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_former_image_of_a_moved_tag_is_removed() {
    let dir = tempfile::tempdir().unwrap();
    let Some(bench) = Bench::open(dir.path()).await else { return };
    former_images_are_removed(&bench, dir.path(), 0).await;
    bench.clean().await;
}
