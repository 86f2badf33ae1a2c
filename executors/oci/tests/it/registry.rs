//! Images with manifests and indexes: from Docker's registry, and from an OCI archive.

use crate::support::{IMAGE, archives, configuration, dir, gzip, store, stored, tar};
use quorate_executor::{Pull, PullPolicy};
use quorate_images::Digest;
use quorate_images::layers::ImageSources;
use quorate_test_support::installed;
use quorate_test_support::process::Process;
use serde_json::{Value, json};
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use tar::EntryType::Regular;

fn link(kind: &str, bytes: &[u8]) -> Value {
    let (kind, digest) =
        (format!("application/vnd.oci.image.{kind}"), Digest::of(bytes).to_string());
    json!({ "mediaType": kind, "digest": digest, "size": bytes.len() })
}

/// The layer, configuration, manifest and index of an image.
fn blobs() -> [Vec<u8>; 4] {
    let layer = tar(&[("file", Regular, b"text")]);
    let about = configuration(&[&layer], &json!({}));
    let (layer, config) = (gzip(&layer), about.to_string().into_bytes());
    let layers = [link("layer.v1.tar+gzip", &layer)];
    let manifest =
        json!({ "schemaVersion": 2, "config": link("config.v1+json", &config), "layers": layers });
    let manifest = manifest.to_string().into_bytes();
    let mut entry = link("manifest.v1+json", &manifest);
    entry["platform"] = json!({ "os": "linux", "architecture": about["architecture"] });
    let index = json!({ "schemaVersion": 2, "manifests": [entry] });
    [layer, config, manifest, index.to_string().into()]
}

fn write(path: PathBuf, bytes: impl AsRef<[u8]>) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, bytes).unwrap();
}

#[tokio::test]
async fn an_image_is_pulled_from_a_mirror_and_verified() {
    let Some((dir, program)) = dir().zip(installed("docker-registry")) else { return };
    let (dir, blobs) = (dir.path(), blobs());
    let root = dir.join("docker/registry/v2");
    let data = |hex: &str| root.join(format!("blobs/sha256/{}/{hex}/data", &hex[..2]));
    for blob in &blobs {
        let hex = Digest::of(blob).hex();
        write(data(&hex), blob);
        let [layer, manifest] =
            ["_layers", "_manifests/revisions"].map(|it| format!("{it}/sha256/{hex}"));
        for place in [&*layer, &manifest, "_manifests/tags/1/current"] {
            write(root.join(format!("repositories/test/{place}/link")), format!("sha256:{hex}"));
        }
    }
    let storage = json!({ "filesystem": { "rootdirectory": dir } });
    let settings =
        json!({ "version": "0.1", "storage": storage, "http": { "addr": "127.0.0.1:0" } });
    write(dir.join("settings"), settings.to_string());
    let mut command = Command::new(program);
    command.arg("serve").arg(dir.join("settings")).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut registry = Process::spawn(&mut command);
    let mut log = BufReader::new(registry.0.stderr.take().unwrap()).lines();
    let address =
        |line: String| Some(line.split_once("listening on ")?.1.split_once('"')?.0.to_owned());
    let mut sources = ImageSources::default();
    sources.mirrors_only = true;
    sources
        .mirrors
        .insert("localhost".into(), log.find_map(|line| address(line.unwrap())).unwrap());
    let (store, usual, layer) =
        (store(dir, sources), Pull::default(), data(&Digest::of(&blobs[0]).hex()));

    write(layer.clone(), vec![0; blobs[0].len()]);
    for (image, why) in [(IMAGE, "digest mismatch"), ("localhost/test:2", "does not exist")] {
        let failure = store.pull(image, &usual).await.unwrap_err();
        assert!(failure.to_string().contains(why) && stored(dir) == 0, "{failure}");
    }
    write(layer, &blobs[0]);
    store.pull(IMAGE, &usual).await.unwrap();
    store.pull(&format!("localhost/test@{}", Digest::of(&blobs[2])), &usual).await.unwrap();
    drop(registry);
    let layers = store.layers(&store.pull(IMAGE, &usual).await.unwrap());
    assert_eq!((fs::read(layers[0].join("file")).unwrap(), stored(dir)), (b"text".into(), 1));
    let always = Pull { policy: PullPolicy::Always, ..usual };
    assert!(store.pull(IMAGE, &always).await.unwrap_err().is_transient());
}

#[tokio::test]
async fn an_image_is_found_in_an_oci_archive_by_its_short_name() {
    let Some(dir) = dir() else { return };
    let blobs = blobs();
    let mut entry = link("index.v1+json", &blobs[3]);
    entry["annotations"] = json!({ "io.containerd.image.name": "docker.io/library/test:latest" });
    let index = json!({ "manifests": [entry] }).to_string();
    let names = blobs.each_ref().map(|it| format!("blobs/sha256/{}", Digest::of(it).hex()));
    let mut entries = vec![("index.json", Regular, index.as_bytes())];
    entries
        .extend(names.iter().zip(&blobs).map(|(name, blob)| (name.as_str(), Regular, &blob[..])));
    write(dir.path().join("image.tar"), tar(&entries));
    let store = store(dir.path(), archives(dir.path()));
    let layers = store.layers(&store.pull("test", &Pull::default()).await.unwrap());
    assert_eq!(fs::read(layers[0].join("file")).unwrap(), b"text");
}
