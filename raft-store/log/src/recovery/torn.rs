//! Moves the remains of a torn group out of its segment, into a file of their own.

use super::window::Window;
use crate::error::{DiskError, Error};
use crate::segments::{LogDirectory, Tail};
use quorate_seams::{DiskFile, disk};

const SUFFIX: &str = ".torn";
/// So many of the newest files are kept.
const KEPT_FILES: usize = 8;

/// Saves the bytes from the tail to `end`, and overwrites them with zeros, so that a trailer among
/// them is never taken for that of a later group. The caller syncs the segment.
pub(super) fn cut_off(
    directory: &LogDirectory,
    file: &dyn DiskFile,
    tail: Tail,
    end: u64,
) -> Result<(), Error> {
    let path = directory.segment_path(tail.segment);
    let mut window = Window::new(file, &path)?;
    let length = usize::try_from(end.min(window.length) - tail.offset).unwrap_or(usize::MAX);
    let bytes = window.bytes(tail.offset, length)?.unwrap_or_default();
    let kept = directory.path.join(format!("{:020}{SUFFIX}", tail.number));
    // After an interrupted start, the existing copy is the more complete one.
    if !directory.disk.exists(&kept) {
        directory.remove_oldest(SUFFIX, KEPT_FILES - 1)?;
        disk::replace(&*directory.disk, &kept, bytes).map_err(DiskError::of("writing", &kept))?;
    }
    tracing::warn!(
        file = %path.display(),
        offset = tail.offset,
        kept = %kept.display(),
        "removed a torn write from the end of the raft log; it was not acknowledged, unless the \
         disk damaged it in a power failure right after its sync"
    );
    file.write_at(tail.offset, &[&vec![0; bytes.len()]])
        .map_err(DiskError::of("writing", &path))?;
    Ok(())
}
