//! Small tools for errors and files.
//!
//! Unstable: only for Quorate's own crates.

use quorate_executor::Descriptor;
use std::io::{self, ErrorKind};
use std::path::Path;

/// A failure that ends as a message in a status, an event or the log.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Treats a missing file or directory as removed.
pub fn ignore_not_found(removed: io::Result<()>) -> io::Result<()> {
    if_exists(removed).map(drop)
}

/// `None` for a missing file or directory.
pub fn if_exists<T>(outcome: io::Result<T>) -> io::Result<Option<T>> {
    match outcome {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        outcome => outcome.map(Some),
    }
}

/// A file in a directory of the agent, unless it is a link.
pub fn find_file(file: &Path) -> io::Result<Descriptor> {
    let (dir, name) = file.parent().zip(file.file_name()).ok_or(ErrorKind::InvalidInput)?;
    Descriptor::open(dir)?.exact(name)
}
