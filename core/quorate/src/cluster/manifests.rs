//! Applying manifests.

use super::{Cluster, DEFAULT_NAMESPACE};
use crate::Error;
use quorate_resources::Applied;
use quorate_resources::manifest::{self, ManifestError, PathError};
use std::path::Path;

impl Cluster {
    /// Applies a manifest: JSON, or YAML with any number of documents, in order. `file` only appears in error messages.
    /// Namespaced objects without a namespace go into `default`, as with `kubectl apply`. A manifest may define a kind
    /// with a CustomResourceDefinition and use it in later documents.
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> quorate::Result<()> {
    /// # let cluster = quorate::Cluster::builder().start().await?;
    /// cluster.apply("shop.yaml", "{apiVersion: v1, kind: Namespace, metadata: {name: shop}}").await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The error names file, document, line, path and reason. Documents before the faulty one stay applied. A manifest
    /// without objects is an error.
    #[quorate_macros::boxed]
    pub async fn apply(&self, file: &str, text: &str) -> Result<Vec<Applied>, ManifestError> {
        manifest::apply_in(&self.objects, DEFAULT_NAMESPACE, file, text).await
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
        let applied = manifest::apply_path(&self.objects, DEFAULT_NAMESPACE, file.as_ref()).await;
        applied.map_err(|error| match error {
            PathError::Io { path, source } => Error::Io { path, source },
            PathError::Manifest(error) => error.into(),
        })
    }
}
