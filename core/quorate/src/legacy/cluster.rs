//! Methods that [`Cluster`] had before it dereferenced to its handle.
//!
//! Those that the handle has under the same name are not deprecated, because a call such as `cluster.store()` is still
//! the right one. They remain for programs that name them by path, as in `Cluster::store`.

use crate::{Cluster, Error, Maintenance};
use quorate_agent::LogOptions;
use quorate_executor::{ExecSession, ExecSpec};
use quorate_reconcile::{Cache, Snapshot};
use quorate_resources::manifest::ManifestError;
use quorate_resources::{Applied, Objects};
use quorate_store::SharedStore;
use quorate_types::{MemberId, ObjectKey};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;

impl Cluster {
    /// The earlier name of [`Handle::load`](crate::Handle::load).
    #[deprecated(since = "0.4.0", note = "use `load`: elsewhere, `apply` is server-side")]
    #[doc(hidden)]
    #[quorate_macros::boxed]
    pub async fn apply(&self, file: &str, text: &str) -> Result<Vec<Applied>, ManifestError> {
        self.handle.load(file, text).await
    }

    /// The earlier name of [`Handle::load_file`](crate::Handle::load_file).
    #[deprecated(since = "0.4.0", note = "use `load_file`: elsewhere, `apply` is server-side")]
    #[doc(hidden)]
    pub async fn apply_file(&self, file: impl AsRef<Path>) -> Result<Vec<Applied>, Error> {
        self.handle.load_file(file).await
    }

    /// Calls [`Handle::store`](crate::Handle::store).
    #[doc(hidden)]
    #[must_use]
    pub fn store(&self) -> SharedStore {
        self.handle.store()
    }

    /// Calls [`Handle::blobs`](crate::Handle::blobs).
    #[doc(hidden)]
    #[cfg(any(feature = "process", feature = "wasm"))]
    #[must_use]
    pub fn blobs(&self) -> crate::BlobStore {
        self.handle.blobs()
    }

    /// Calls [`Handle::objects`](crate::Handle::objects).
    #[doc(hidden)]
    #[must_use]
    pub fn objects(&self) -> &Objects {
        self.handle.objects()
    }

    /// Calls [`Handle::maintenance`](crate::Handle::maintenance).
    #[doc(hidden)]
    #[must_use]
    pub fn maintenance(&self) -> Maintenance<'_> {
        self.handle.maintenance()
    }

    /// Calls [`Handle::cache`](crate::Handle::cache).
    #[doc(hidden)]
    #[must_use]
    pub fn cache(&self) -> &Arc<Cache> {
        self.handle.cache()
    }

    /// Calls [`Handle::snapshot`](crate::Handle::snapshot).
    #[doc(hidden)]
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        self.handle.snapshot()
    }

    /// Calls [`Handle::until`](crate::Handle::until).
    #[doc(hidden)]
    pub async fn until<T>(
        &self,
        limit: Duration,
        condition: impl FnMut(&Snapshot) -> Option<T>,
    ) -> Option<T> {
        self.handle.until(limit, condition).await
    }

    /// Calls [`Handle::leader`](crate::Handle::leader).
    #[doc(hidden)]
    #[must_use]
    pub fn leader(&self) -> Option<MemberId> {
        self.handle.leader()
    }

    /// Calls [`Handle::logs`](crate::Handle::logs).
    #[doc(hidden)]
    pub async fn logs(
        &self,
        pod: &ObjectKey,
        container: &str,
        options: &LogOptions,
    ) -> Result<String, Error> {
        self.handle.logs(pod, container, options).await
    }

    /// Calls [`Handle::exec`](crate::Handle::exec).
    #[doc(hidden)]
    pub async fn exec(
        &self,
        pod: &ObjectKey,
        container: &str,
        exec: &ExecSpec,
    ) -> Result<ExecSession, Error> {
        self.handle.exec(pod, container, exec).await
    }

    /// Calls [`Handle::attach`](crate::Handle::attach).
    #[doc(hidden)]
    pub async fn attach(
        &self,
        pod: &ObjectKey,
        container: &str,
        stdin: bool,
    ) -> Result<ExecSession, Error> {
        self.handle.attach(pod, container, stdin).await
    }

    /// Calls [`Handle::connect`](crate::Handle::connect).
    #[doc(hidden)]
    pub async fn connect(&self, pod: &ObjectKey, port: u16) -> Result<TcpStream, Error> {
        self.handle.connect(pod, port).await
    }
}
