//! Remembers the manifest that each tag had when it was last pulled: `tags/<digest of the name>` holds its digest.

use crate::Digest;
use crate::content_cache::ContentCache;
use crate::layers::Name;
use quorate_seams::disk::{Disk, OsDisk, replace};
use std::path::{Path, PathBuf};
use std::{fs, io};

const TAGS: &str = "tags";

pub(super) fn key(name: &Name) -> Digest {
    Digest::of(name.to_string().as_bytes())
}

pub(super) fn file(dir: &Path, key: Digest) -> PathBuf {
    dir.join(TAGS).join(key.hex())
}

/// A damaged file counts as missing.
pub(super) fn read(file: &Path) -> Option<Digest> {
    fs::read_to_string(file).ok()?.parse().ok()
}

pub(super) fn write(dir: &Path, key: Digest, manifest: Digest) -> io::Result<()> {
    OsDisk.create_dir_all(&dir.join(TAGS))?;
    replace(&OsDisk, &file(dir, key), manifest.to_string().as_bytes())
}

/// Forgets the tags whose manifests have left the cache.
pub(super) fn remove_dangling(dir: &Path, cache: &ContentCache) {
    for entry in fs::read_dir(dir.join(TAGS)).into_iter().flatten().flatten() {
        if read(&entry.path()).is_some_and(|manifest| !cache.path(&manifest).exists()) {
            // If this fails, the next call tries again.
            let _ = fs::remove_file(entry.path());
        }
    }
}
