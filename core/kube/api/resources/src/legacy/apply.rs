//! The names under which client-side apply was released.

use crate::manifest::{ManifestError, PathError, load, load_in, load_path};
use crate::{Applied, Error, Object, Objects};
use futures::future::BoxFuture;
use std::path::Path;

impl Objects {
    /// The earlier name of [`Objects::client_side_apply`].
    #[deprecated(since = "0.4.0", note = "use `client_side_apply`, or `server_side_apply`")]
    #[doc(hidden)]
    pub async fn apply(&self, object: Object) -> Result<Applied, Error> {
        self.client_side_apply(object).await
    }
}

/// The earlier name of [`load`].
#[deprecated(since = "0.4.0", note = "use `load`")]
pub async fn apply(
    objects: &Objects,
    file: &str,
    text: &str,
) -> Result<Vec<Applied>, ManifestError> {
    load(objects, file, text).await
}

/// The earlier name of [`load_in`].
#[deprecated(since = "0.4.0", note = "use `load_in`")]
pub async fn apply_in(
    objects: &Objects,
    namespace: &str,
    file: &str,
    text: &str,
) -> Result<Vec<Applied>, ManifestError> {
    load_in(objects, namespace, file, text).await
}

/// The earlier name of [`load_path`].
#[deprecated(since = "0.4.0", note = "use `load_path`")]
pub fn apply_path<'a>(
    objects: &'a Objects,
    namespace: &'a str,
    path: &'a Path,
) -> BoxFuture<'a, Result<Vec<Applied>, PathError>> {
    load_path(objects, namespace, path)
}
