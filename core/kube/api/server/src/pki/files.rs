//! Files that are readable by their owner only.

use quorate_seams::{OsDisk, disk};
use std::io;
use std::path::Path;

/// Replaces a file atomically and durably. It is readable by its owner only at any time.
///
/// # Errors
/// The operating system's error.
pub fn write_private(path: &Path, bytes: &[u8]) -> io::Result<()> {
    disk::replace(&OsDisk, path, bytes)
}
