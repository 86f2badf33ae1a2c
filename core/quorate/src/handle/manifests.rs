//! Loading manifests.

use crate::cluster::DEFAULT_NAMESPACE;
use crate::{Error, Handle};
use quorate_resources::Applied;
use quorate_resources::manifest::{self, ManifestError, PathError};
use std::path::Path;

impl Handle {
    /// Creates or updates the objects of a manifest, as `kubectl apply -f` does: each with a
    /// [client-side apply](quorate_resources::Objects::client_side_apply). The manifest is JSON, or YAML with any number of
    /// documents, which are written in order. `file` only appears in error messages.
    ///
    /// Namespaced objects without a namespace go into `default`. A manifest may define a kind with a
    /// CustomResourceDefinition and use it in later documents.
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> quorate::Result<()> {
    /// # let cluster = quorate::Cluster::builder().start().await?;
    /// cluster.load("shop.yaml", "{apiVersion: v1, kind: Namespace, metadata: {name: shop}}").await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The error names file, document, line, path and reason. Documents before the faulty one stay written. A manifest
    /// without objects is an error.
    #[doc(alias = "apply")]
    #[quorate_macros::boxed]
    pub async fn load(&self, file: &str, text: &str) -> Result<Vec<Applied>, ManifestError> {
        manifest::load_in(self.objects(), DEFAULT_NAMESPACE, file, text).await
    }

    /// Loads a YAML or JSON file like [`Self::load`]. The file is in UTF-8, or in UTF-16 with a byte order mark, and may
    /// be a pipe, such as `/dev/stdin`.
    /// If it is a directory, the files in it that end in `.yaml`, `.yml` or `.json` are loaded in the
    /// order of their names.
    ///
    /// ```no_run
    /// # async fn example(cluster: quorate::Cluster) -> quorate::Result<()> {
    /// let applied = cluster.load_file("manifests/").await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The file cannot be read, or as for [`Self::load`]. Files of a directory may be empty, as long as one has
    /// objects.
    #[doc(alias = "apply_file")]
    pub async fn load_file(&self, file: impl AsRef<Path>) -> Result<Vec<Applied>, Error> {
        let applied = manifest::load_path(self.objects(), DEFAULT_NAMESPACE, file.as_ref()).await;
        applied.map_err(|error| match error {
            PathError::Io { path, source } => Error::Io { path, source },
            PathError::Manifest(error) => error.into(),
        })
    }
}
