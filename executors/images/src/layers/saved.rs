//! The files of an image that a container engine has saved.

use super::documents::unfit;
use super::{TreeWriter, normalized};
use crate::Failure;
use quorate_executor::Descriptor;
use serde::Deserialize;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

const MAX_MANIFEST_BYTES: u64 = 1 << 20;

/// An entry of `manifest.json`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Saved {
    /// Paths in the archive, the lowest layer first.
    layers: Vec<PathBuf>,
}

/// Merges the layers of the first image in an archive from `docker save` into an empty directory, which nobody else
/// can enter. As with an artifact, the files belong to this process's user and grant no privileges. Temporary files
/// lie beside the archive. Blocks.
///
/// # Errors
/// The archive is refused, or the disk fails or is nearly full.
pub fn unpack_saved(archive: &Path, dir: &Path) -> Result<(), Failure> {
    let failed = || Failure::io("unpacking it");
    let scratch = tempfile::tempdir_in(archive.parent().unwrap_or(archive)).map_err(failed())?;
    let make_room = |_: u64| {};
    let mut outer = TreeWriter::new(scratch.path(), u64::MAX, &make_room).map_err(failed())?;
    outer.tar(archive).map_err(|error| outer.failure(error))?;
    let members = Descriptor::open(scratch.path()).map_err(failed())?;
    let images = manifest(&members)
        .map_err(|error| unfit("it", format!("has no usable manifest.json: {error}")))?;
    let image = images.first().ok_or_else(|| unfit("it", "is missing from its archive"))?;
    let mut tree = TreeWriter::new(dir, u64::MAX, &make_room).map_err(failed())?;
    for layer in &image.layers {
        // A layer that an image has twice is a link to the first.
        let file = members.beneath(normalized(layer)).map_err(failed())?;
        tree.layer(&file.proc_path()).map_err(|error| tree.failure(error))?;
    }
    Ok(())
}

fn manifest(members: &Descriptor) -> io::Result<Vec<Saved>> {
    let file = members.beneath("manifest.json")?.reader()?;
    Ok(serde_json::from_reader(BufReader::new(file.take(MAX_MANIFEST_BYTES)))?)
}
