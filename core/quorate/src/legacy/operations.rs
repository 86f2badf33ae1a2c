//! Operations that were released as methods of the builder, and are now those of [`Offline`](crate::Offline).

use crate::{ClusterBuilder, Error};

impl ClusterBuilder {
    /// Deprecated: use `offline().doctor`.
    #[deprecated(since = "0.4.0", note = "use `offline().doctor`")]
    #[doc(hidden)]
    #[quorate_macros::boxed]
    pub async fn doctor(self) -> crate::doctor::Doctor {
        self.offline().doctor().await
    }

    /// Deprecated: use `offline().stop_pods`.
    #[deprecated(since = "0.4.0", note = "use `offline().stop_pods`")]
    #[doc(hidden)]
    pub async fn stop_pods(self) -> Result<usize, Error> {
        self.offline().stop_pods().await
    }

    /// Deprecated: use `offline().restore`.
    #[cfg(feature = "raft")]
    #[deprecated(since = "0.4.0", note = "use `offline().restore`")]
    #[doc(hidden)]
    pub async fn restore(
        self,
        backup: impl Into<std::path::PathBuf> + Send,
    ) -> Result<Self, Error> {
        self.offline().restore(backup).await
    }

    /// Deprecated: use `offline().restore_in_place`.
    #[cfg(feature = "raft")]
    #[deprecated(since = "0.4.0", note = "use `offline().restore_in_place`")]
    #[doc(hidden)]
    pub async fn restore_in_place(
        self,
        backup: impl Into<std::path::PathBuf> + Send,
    ) -> Result<Self, Error> {
        self.offline().restore_in_place(backup).await
    }

    /// Deprecated: use `offline().force_new_cluster`.
    #[cfg(feature = "raft")]
    #[deprecated(since = "0.4.0", note = "use `offline().force_new_cluster`")]
    #[doc(hidden)]
    pub async fn force_new_cluster(self) -> Result<Self, Error> {
        self.offline().force_new_cluster().await
    }

    /// Deprecated: use `offline().check_backup`.
    #[cfg(feature = "raft")]
    #[deprecated(since = "0.4.0", note = "use `offline().check_backup`")]
    #[doc(hidden)]
    pub async fn check_backup(
        &self,
        backup: impl Into<std::path::PathBuf> + Send,
    ) -> Result<crate::BackupInfo, Error> {
        self.read_backup(backup.into()).await
    }
}
