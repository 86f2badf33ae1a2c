//! Applies manifests from a file, a pipe or a directory.

use super::{Fault, ManifestError, load_in, text};
use crate::{Applied, Objects};
use futures::future::BoxFuture;
use quorate_seams::{disk, spawn_blocking};
use quorate_types::limits::MAX_MANIFEST_BYTES;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// Why the manifests at a path cannot be applied.
#[derive(Debug, thiserror::Error)]
pub enum PathError {
    /// A file or directory cannot be read.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// A manifest is faulty.
    #[error(transparent)]
    Manifest(#[from] ManifestError),
}

type Outcome = Result<Vec<Applied>, PathError>;

/// Loads a file or a pipe like [`load_in`]. Of a directory, it loads the files that end in `.yaml`, `.yml` or
/// `.json` in the order of their names; some of them may be empty.
pub fn load_path<'a>(
    objects: &'a Objects,
    namespace: &'a str,
    path: &'a Path,
) -> BoxFuture<'a, Outcome> {
    match objects.seams().disk.list(path) {
        Ok(names) => Box::pin(load_folder(objects, namespace, path, names)),
        Err(_) => Box::pin(load_file(objects, namespace, path)),
    }
}

async fn load_folder(
    objects: &Objects,
    namespace: &str,
    path: &Path,
    names: Vec<String>,
) -> Outcome {
    let (mut applied, mut empty) = (Vec::new(), None);
    let is_manifest = |name: &String| {
        let ending = Path::new(name).extension().and_then(|ending| ending.to_str());
        matches!(ending, Some("yaml" | "yml" | "json"))
    };
    for name in names.into_iter().filter(is_manifest) {
        match load_file(objects, namespace, &path.join(name)).await {
            Ok(more) => applied.extend(more),
            Err(PathError::Manifest(error)) if matches!(*error.fault, Fault::NoObjects { .. }) => {
                empty = Some(error);
            }
            Err(PathError::Manifest(mut error)) => {
                applied.append(&mut error.applied);
                return Err(ManifestError { applied, ..error }.into());
            }
            Err(error) => return Err(error),
        }
    }
    match empty {
        Some(error) if applied.is_empty() => Err(error.into()),
        None if applied.is_empty() => Err(PathError::Io {
            path: path.to_owned(),
            source: io::Error::other("the directory has no .yaml, .yml or .json files"),
        }),
        _ => Ok(applied),
    }
}

async fn load_file(objects: &Objects, namespace: &str, path: &Path) -> Outcome {
    let bytes = match is_stream(path) {
        true => read_stream(path.to_owned()).await,
        false => disk::read(&*objects.seams().disk, path),
    };
    let bytes = bytes.map_err(|source| PathError::Io { path: path.to_owned(), source })?;
    let name = path.display().to_string();
    Ok(load_in(objects, namespace, &name, &text(&name, bytes)?).await?)
}

/// Whether this is a pipe or a device, such as `/dev/stdin`, which has no length.
fn is_stream(path: &Path) -> bool {
    std::fs::metadata(path).is_ok_and(|found| !found.is_file() && !found.is_dir())
}

/// Reads to the end, or a little more than the size limit of a manifest. This can take long: the writer sets the pace.
async fn read_stream(path: PathBuf) -> io::Result<Vec<u8>> {
    let read = spawn_blocking(move || -> io::Result<Vec<u8>> {
        let (mut bytes, most) = (Vec::new(), MAX_MANIFEST_BYTES as u64 + 1);
        File::open(path)?.take(most).read_to_end(&mut bytes)?;
        Ok(bytes)
    });
    read.await.unwrap_or_else(|| Err(io::Error::other("reading panicked")))
}
