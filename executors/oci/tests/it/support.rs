//! Builds layers and images.

use quorate_conformance::Probe;
use quorate_images::layers::{ImageSources, LayerStore};
use quorate_images::{Digest, Platform};
use quorate_seams::SystemClock;
use quorate_test_support::{Need, require};
use serde_json::{Value, json};
use std::io::Write;
use std::path::Path;
use tar::EntryType;
use tempfile::TempDir;

pub(crate) const IMAGE: &str = "localhost/test:1";

pub(crate) fn dir() -> Option<TempDir> {
    require(Need::Privilege("root"), rustix::process::geteuid().is_root())?;
    Some(tempfile::tempdir().unwrap())
}

/// An archive of paths, types, and contents or link targets, which belong to 7:8.
pub(crate) fn tar(entries: &[(&str, EntryType, &[u8])]) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for &(path, kind, mut content) in entries {
        let mut header = tar::Header::new_gnu();
        header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
        if kind.is_symlink() || kind.is_hard_link() {
            header.set_link_name_literal(std::mem::take(&mut content)).unwrap();
        }
        header.set_entry_type(kind);
        header.set_size(content.len() as u64);
        header.set_mode(0o755);
        header.set_uid(7);
        header.set_gid(8);
        header.set_cksum();
        archive.append(&header, content).unwrap();
    }
    archive.into_inner().unwrap()
}

pub(crate) fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

pub(crate) fn configuration(layers: &[&[u8]], config: &Value) -> Value {
    let ids: Vec<_> = layers.iter().map(|layer| Digest::of(layer).to_string()).collect();
    let architecture = Platform::host().to_string().replace("linux/", "");
    json!({ "os": "linux", "architecture": architecture, "config": config, "rootfs": { "diff_ids": ids } })
}

/// Writes [`IMAGE`] as `docker save` does.
pub(crate) fn save(dir: &Path, configuration: &Value, blobs: &[&[u8]]) {
    let names: Vec<_> = (0..blobs.len()).map(|at| format!("{at}/layer.tar")).collect();
    let manifest =
        json!([{ "Config": "c.json", "RepoTags": [IMAGE], "Layers": names }]).to_string();
    let configuration = configuration.to_string();
    let documents = [("manifest.json", manifest.as_bytes()), ("c.json", configuration.as_bytes())];
    let files = names.iter().map(String::as_str).zip(blobs.iter().copied()).chain(documents);
    let entries: Vec<_> = files.map(|(name, bytes)| (name, EntryType::Regular, bytes)).collect();
    std::fs::write(dir.join("image.tar"), tar(&entries)).unwrap();
}

/// Writes [`IMAGE`] with the probe as its only file and its entry point.
pub(crate) fn save_probe(dir: &Path) {
    let layer = Probe::build(dir).unwrap().rootfs().unwrap();
    save(dir, &configuration(&[&layer], &json!({ "Entrypoint": [Probe::IN_IMAGE] })), &[&layer]);
}

pub(crate) fn archives(dir: &Path) -> ImageSources {
    let mut sources = ImageSources::default();
    (sources.archives, sources.offline) = (Some(dir.to_owned()), true);
    sources
}

pub(crate) fn store(dir: &Path, sources: ImageSources) -> LayerStore {
    LayerStore::open(&dir.join("store"), sources, SystemClock::shared()).unwrap()
}

/// The number of layers and unfinished things in the store.
pub(crate) fn stored(dir: &Path) -> usize {
    ["store/layers", "store/tmp"].iter().map(|it| dir.join(it).read_dir().unwrap().count()).sum()
}
