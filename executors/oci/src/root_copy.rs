//! Where overlayfs cannot write, the root file system of a container is a copy of its image.

use quorate_executor::{disk_usage, remove_tree};
use quorate_images::layers::{copy_layers, unfit_for_overlay};
use quorate_seams::disk;
use rustix::fs::{FlockOperation, flock};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// In the executor's directory: its layers may be unfit for overlayfs, wherever it is moved.
const MARKER: &str = "copy-images";
/// In a container's directory: the boot ID and the size of a complete copy.
const RECORD: &str = "copied";

/// Whether the executor with this directory copies images. If so, logs why.
pub(crate) fn is_needed(dir: &Path) -> io::Result<bool> {
    let (marker, opened) = (dir.join(MARKER), File::open(dir)?);
    let cause = match unfit_for_overlay(&opened) {
        Some(name) => {
            if !marker.try_exists()? {
                disk::create_new(&marker, &[])?;
            }
            format!("{} is on {name}; a volume avoids that", dir.display())
        }
        None if marker.try_exists()? => format!("{} exists", marker.display()),
        None => return Ok(false),
    };
    tracing::warn!("each container gets a copy of its image, which is slower, because {cause}");
    Ok(true)
}

/// Gives a container's directory its copy, unless it has one. Blocks.
pub(crate) fn create(layers: &[PathBuf], dir: &Path) -> io::Result<()> {
    // A call that was given up may still be copying.
    let lock = File::open(dir)?;
    flock(&lock, FlockOperation::LockExclusive)?;
    // Like a writable layer, a copy is never synced, so it is good only until the machine restarts.
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id")?;
    if read_record(dir).is_some_and(|(then, _)| then == boot.trim()) {
        return Ok(());
    }
    let root = dir.join("rootfs");
    remove_tree(&root)?;
    fs::create_dir(&root)?;
    fs::set_permissions(&root, PermissionsExt::from_mode(0o755))?;
    if let Err(error) = copy_layers(layers, &root) {
        return remove_tree(&root).and(Err(error));
    }
    fs::write(dir.join(RECORD), format!("{} {}", boot.trim(), disk_usage(&root)?))
}

/// The bytes by which a container's copy has grown, if it has one. Blocks.
pub(crate) fn growth(dir: &Path) -> Option<io::Result<u64>> {
    let (_, size) = read_record(dir)?;
    Some(disk_usage(&dir.join("rootfs")).map(|now| now.saturating_sub(size)))
}

fn read_record(dir: &Path) -> Option<(String, u64)> {
    let text = fs::read_to_string(dir.join(RECORD)).ok()?;
    let (boot, size) = text.split_once(' ')?;
    Some((boot.to_owned(), size.parse().ok()?))
}
