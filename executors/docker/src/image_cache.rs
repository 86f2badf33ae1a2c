//! Garbage collection of the images that this node has pulled: the least recently used ones are
//! deleted first.
//!
//! Invariant: only images that this node itself has pulled are deleted, because an engine also
//! holds images of others. An image that a container uses stays as well: the engine refuses to
//! remove it, and the next one goes in its place.

use quorate_executor::record;
use quorate_seams::disk::{OsDisk, replace};
use quorate_seams::sync::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// Precision of the recorded time of use. Without it, every start of a container would write the
/// file.
const LAST_USED_PRECISION_MS: i64 = 60_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    bytes: u64,
    used_ms: i64,
}

/// The pulled images by name, or by id if they have lost it.
#[derive(Debug)]
pub(crate) struct ImageCache {
    path: PathBuf,
    images: Mutex<BTreeMap<String, Entry>>,
}

impl ImageCache {
    /// Reads the records of an earlier agent, if there are any.
    pub(crate) fn open(dir: &Path) -> Self {
        let path = dir.join("images.json");
        let noted = record::read(&path).ok().flatten();
        Self { path, images: Mutex::new(noted.unwrap_or_default()) }
    }

    /// Records that an image was pulled.
    pub(crate) fn fetched(&self, image: &str, bytes: u64, now_ms: i64) {
        let mut images = self.images.lock();
        images.insert(image.to_owned(), Entry { bytes, used_ms: now_ms });
        self.note(&images);
    }

    /// Records that an image was used.
    pub(crate) fn used(&self, image: &str, now_ms: i64) {
        let mut images = self.images.lock();
        let Some(entry) = images.get_mut(image) else { return };
        if now_ms - entry.used_ms >= LAST_USED_PRECISION_MS {
            entry.used_ms = now_ms;
            self.note(&images);
        }
    }

    /// Records that an image was removed.
    pub(crate) fn gone(&self, image: &str) {
        let mut images = self.images.lock();
        if images.remove(image).is_some() {
            self.note(&images);
        }
    }

    /// Records an image under its id, because its name now stands for a newer one.
    pub(crate) fn rename(&self, image: &str, id: &str) {
        let mut images = self.images.lock();
        if let Some(entry) = images.remove(image) {
            images.insert(id.to_owned(), entry);
            self.note(&images);
        }
    }

    /// Whether this node has pulled an image.
    pub(crate) fn has(&self, image: &str) -> bool {
        self.images.lock().contains_key(image)
    }

    /// The size of all images.
    pub(crate) fn bytes(&self) -> u64 {
        self.images.lock().values().map(|entry| entry.bytes).sum()
    }

    /// The images that were used at this time or later.
    pub(crate) fn used_since(&self, since_ms: i64) -> Vec<String> {
        let images = self.images.lock();
        let used = images.iter().filter(|(_, it)| it.used_ms + LAST_USED_PRECISION_MS > since_ms);
        used.map(|(name, _)| name.clone()).collect()
    }

    /// The image to remove next, which is the least recently used one, if all together take more
    /// than `limit` bytes. Never one of `kept`.
    pub(crate) fn excess(&self, limit: u64, kept: &BTreeSet<String>) -> Option<String> {
        let total = self.bytes();
        let images = self.images.lock();
        let others = images.iter().filter(|(name, _)| total > limit && !kept.contains(*name));
        others.min_by_key(|(_, entry)| entry.used_ms).map(|(name, _)| name.clone())
    }

    /// Saves the records. An image without one would never be deleted after a restart.
    fn note(&self, images: &BTreeMap<String, Entry>) {
        let written = record::encode(images);
        if let Err(error) = written.and_then(|bytes| replace(&OsDisk, &self.path, &bytes)) {
            tracing::warn!(path = %self.path.display(), %error, "cannot record pulled images");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn least_recently_used_images_are_evicted_also_after_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let image_cache = ImageCache::open(dir.path());
        for (at, image) in (0..).zip(["a:1", "b:1", "c:1"]) {
            image_cache.fetched(image, 10, at * LAST_USED_PRECISION_MS);
        }
        image_cache.used("a:1", 9 * LAST_USED_PRECISION_MS);
        image_cache.used("somebody's:1", 9 * LAST_USED_PRECISION_MS);
        let image_cache = ImageCache::open(dir.path());
        let excess = |limit: u64, kept: &[&str]| {
            image_cache.excess(limit, &kept.iter().copied().map(str::to_owned).collect())
        };
        assert_eq!(excess(30, &[]), None);
        assert_eq!(excess(20, &[]).as_deref(), Some("b:1"));
        assert_eq!(excess(20, &["b:1"]).as_deref(), Some("c:1"));
        assert_eq!(excess(0, &["a:1", "b:1", "c:1"]), None);
        image_cache.gone("b:1");
        assert_eq!(excess(20, &[]), None);
    }

    #[test]
    fn a_corrupt_record_never_names_a_foreign_image() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("images.json");
        let next = || ImageCache::open(dir.path()).excess(0, &BTreeSet::new());
        std::fs::write(&path, r#"{"app:2":{"bytes":10,"used_ms":0}}"#).unwrap();
        assert_eq!(next().as_deref(), Some("app:2"), "earlier releases wrote no checksum");
        ImageCache::open(dir.path()).used("app:2", LAST_USED_PRECISION_MS);
        assert_eq!(next().as_deref(), Some("app:2"));
        let text = std::fs::read_to_string(&path).unwrap();
        std::fs::write(&path, text.replace("app:2", "app:3")).unwrap();
        assert_eq!(next(), None);
    }
}
