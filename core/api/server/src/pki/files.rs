//! Files that are readable by their owner only.

use quorate_seams::{OsDisk, disk};
use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

/// Creates a directory and its parents with access for the owner only. An existing directory is unchanged.
pub(super) fn create_private_dir(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)
}

/// Replaces a file atomically and durably. It is readable by its owner only at any time.
///
/// # Errors
/// The operating system's error.
pub fn write_private(path: &Path, bytes: &[u8]) -> io::Result<()> {
    disk::replace(&OsDisk, path, bytes)
}
