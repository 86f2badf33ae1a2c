//! How much the volumes of one pod may expand to.
//!
//! A small pod can name a large ConfigMap thousands of times, so each file is charged before it is
//! kept.

use super::{Content, File, Volumes};
use quorate_types::ContextError;
use std::cell::Cell;
use std::path::Path;

/// Maximum number of volumes of a pod, and of mounts of a container.
pub(super) const MAX_VOLUMES: usize = 1024;
/// Maximum number of service account tokens in a pod's volumes.
pub(super) const MAX_TOKENS: usize = 256;
/// Maximum size of the files in all volumes of a pod, as [`size`] counts it.
const MAX_FILES_MIB: u64 = 64;
/// Maximum size of the objects that are read for them, each as often as it is named.
const MAX_SOURCES_MIB: u64 = 256;
/// The files of most pods are smaller than this. Larger ones are rationed on the node.
const SMALL: u64 = 1 << 20;
const PAGE: u64 = 4096;

/// What the volumes of a pod have taken so far.
#[derive(Debug, Default)]
pub(super) struct Budget {
    files: Cell<u64>,
    sources: Cell<u64>,
}

impl Budget {
    pub(super) fn charge_file(&self, path: &Path, file: &File) -> Result<(), ContextError> {
        let what = "the files of the pod's volumes, each at least 4 KiB, take";
        charge(&self.files, size(path, file), MAX_FILES_MIB, what)
    }

    pub(super) fn charge_source(&self, bytes: usize) -> Result<(), ContextError> {
        let what =
            "the ConfigMaps and Secrets of the pod's volumes, each as often as it is named, take";
        charge(&self.sources, bytes as u64, MAX_SOURCES_MIB, what)
    }
}

fn charge(spent: &Cell<u64>, more: u64, limit_mib: u64, what: &str) -> Result<(), ContextError> {
    spent.set(spent.get().saturating_add(more));
    match spent.get() > limit_mib << 20 {
        true => Err(format!("{what} more than the limit of {limit_mib} MiB").into()),
        false => Ok(()),
    }
}

/// The room that a file takes: whole pages, and one for each directory in its path.
pub(super) fn size(path: &Path, file: &File) -> u64 {
    let directories = path.iter().count().saturating_sub(1) as u64;
    ((file.bytes.len() as u64).div_ceil(PAGE).max(1) + directories) * PAGE
}

/// Whether these volumes have more files than those of most pods.
pub(super) fn are_large(volumes: &Volumes) -> bool {
    let files = volumes.values().filter_map(|content| match content {
        Content::Files(files) | Content::Secret(files) => Some(files),
        _ => None,
    });
    files.flatten().map(|(path, file)| size(path, file)).sum::<u64>() > SMALL
}
