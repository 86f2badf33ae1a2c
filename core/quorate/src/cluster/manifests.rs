//! Applying manifests.

use super::{Cluster, DEFAULT_NAMESPACE};
use crate::Error;
use futures::future::BoxFuture;
use quorate_resources::Applied;
use quorate_resources::manifest::{self, Fault, ManifestError};
use quorate_seams::{disk, spawn_blocking};
use quorate_types::limits::MAX_MANIFEST_BYTES;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

impl Cluster {
    /// Applies a manifest: JSON, or YAML with any number of documents, in order. `file` only appears in error messages.
    /// Namespaced objects without a namespace go into `default`, as with `kubectl apply`. A manifest may define a kind
    /// with a CustomResourceDefinition and use it in later documents.
    ///
    /// ```no_run
    /// # async fn example(cluster: quorate::Cluster) -> quorate::Result<()> {
    /// cluster.apply("shop.yaml", "{apiVersion: v1, kind: Namespace, metadata: {name: shop}}").await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The error names file, document, line, path and reason. Documents before the faulty one stay applied. A manifest
    /// without objects is an error.
    pub async fn apply(&self, file: &str, text: &str) -> Result<Vec<Applied>, ManifestError> {
        self.boxed_apply(file, text).await
    }

    fn boxed_apply<'a>(
        &'a self,
        file: &'a str,
        text: &'a str,
    ) -> BoxFuture<'a, Result<Vec<Applied>, ManifestError>> {
        Box::pin(manifest::apply_in(&self.objects, DEFAULT_NAMESPACE, file, text))
    }

    /// Applies a YAML or JSON file, in UTF-8 or UTF-16, like [`Cluster::apply`]. It may be a pipe, such as
    /// `/dev/stdin`. If it is a directory, the files in it that end in `.yaml`, `.yml` or `.json` are applied in the
    /// order of their names.
    ///
    /// ```no_run
    /// # async fn example(cluster: quorate::Cluster) -> quorate::Result<()> {
    /// let applied = cluster.apply_file("manifests/").await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The file cannot be read, or as for [`Cluster::apply`]. Files of a directory may be empty, as long as one has
    /// objects.
    pub async fn apply_file(&self, file: impl AsRef<Path>) -> Result<Vec<Applied>, Error> {
        let path = file.as_ref();
        match self.parts.seams.disk.list(path) {
            Ok(names) => self.apply_folder(path, names).await,
            Err(_) => self.apply_one(path).await,
        }
    }

    async fn apply_folder(&self, path: &Path, names: Vec<String>) -> Result<Vec<Applied>, Error> {
        let (mut applied, mut empty) = (Vec::new(), None);
        let is_manifest = |name: &String| {
            let ending = Path::new(name).extension().and_then(|ending| ending.to_str());
            matches!(ending, Some("yaml" | "yml" | "json"))
        };
        for name in names.into_iter().filter(is_manifest) {
            match self.apply_one(&path.join(name)).await {
                Ok(more) => applied.extend(more),
                Err(Error::Manifest(error)) if matches!(*error.fault, Fault::NoObjects { .. }) => {
                    empty = Some(error);
                }
                Err(Error::Manifest(mut error)) => {
                    applied.append(&mut error.applied);
                    return Err(ManifestError { applied, ..error }.into());
                }
                Err(error) => return Err(error),
            }
        }
        match empty {
            Some(error) if applied.is_empty() => Err(error.into()),
            None if applied.is_empty() => Err(Error::Io {
                path: path.to_owned(),
                source: io::Error::other("the directory has no .yaml, .yml or .json files"),
            }),
            _ => Ok(applied),
        }
    }

    async fn apply_one(&self, path: &Path) -> Result<Vec<Applied>, Error> {
        let bytes = match is_stream(path) {
            true => read_stream(path.to_owned()).await,
            false => disk::read(&*self.parts.seams.disk, path),
        };
        let bytes = bytes.map_err(|source| Error::Io { path: path.to_owned(), source })?;
        let name = path.display().to_string();
        let text = manifest::text(&name, bytes)?;
        Ok(self.apply(&name, &text).await?)
    }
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
