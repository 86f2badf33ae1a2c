//! Instances with a data directory: their start and their backups.

use super::InstanceBuilder;
use crate::backend::{Backend, NetworkTransport, Networked};
use crate::comparison::Settings;
use crate::maintenance::{serve_backups, take_backups};
use crate::status::keep_elections;
use crate::{BackupSchedule, Instance, Keyring, Result};
use quorate_seams::spawn;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// # Starting
impl Instance {
    /// A builder of an instance that keeps its data in this directory.
    ///
    /// ```no_run
    /// use quorate_runtime::{Instance, Secret};
    ///
    /// # async fn example() -> quorate_runtime::Result<()> {
    /// let instance = Instance::builder("/var/lib/shop")
    ///     .address("10.0.0.1:7400")
    ///     .seeds(["10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"])
    ///     .secret(Secret::read("/etc/shop/secret")?)
    ///     .start()
    ///     .await?;
    /// instance.run_until_signal().await
    /// # }
    /// ```
    pub fn builder(data_dir: impl Into<PathBuf>) -> InstanceBuilder {
        InstanceBuilder::new().data_dir(data_dir)
    }
}

/// # Storage
impl InstanceBuilder {
    /// The directory of this instance alone. It is created if necessary.
    pub fn data_dir(mut self, dir: impl Into<PathBuf>) -> Self {
        let dir = dir.into();
        // This fails for an empty path, which the start refuses.
        self.store.data_dir = Some(std::path::absolute(&dir).unwrap_or(dir));
        self
    }

    /// The size in bytes that the store may reach on each voter, with its history; 2 GiB by
    /// default. A full store refuses to grow.
    pub fn quota(mut self, bytes: u64) -> Self {
        self.store.limits.quota = bytes;
        self
    }

    /// Encrypts rows, the items of placements and the values of maps and the store, in the Raft log, in the state and in backups.
    /// Their keys and indexed fields stay readable. Every instance needs the keyring; keep it outside
    /// the data directory, and back it up. Its first key encrypts once all live instances have that key.
    pub fn encryption(mut self, keys: impl Into<Keyring>) -> Self {
        self.store.encryption = Some(keys.into().to_encryption().with_application());
        self
    }

    /// Takes backups while this instance votes. Each is restored once, as a check, before an older
    /// one is deleted.
    pub fn backups(mut self, schedule: BackupSchedule) -> Self {
        self.store.backups = Some(schedule);
        self
    }

    /// How S3 is reached: for [`BackupSchedule::copy_to_s3`], and for backups at `s3://` URLs.
    #[cfg(feature = "s3")]
    pub fn s3(mut self, options: crate::S3Options) -> Self {
        self.store.s3 = options;
        self
    }

    pub(super) async fn start_on_disk(mut self, dir: &Path) -> Result<Instance> {
        let own = self.autopilot_settings()?;
        let schedule = self.store.backup_schedule()?;
        let compared = Settings::of_instance(&self.store, self.profile.lease, &own);
        let is_standalone = own.is_standalone;
        let declines_lead = self.network.never_leads;
        let has_started = self.store.machines.defer_until_started();
        let monitor = self.profile.monitor.get_or_insert_default().clone();
        let backend = Networked::start(own, dir, &self.store, self.profile.lease, &monitor).await?;
        let backend = Arc::new(backend);
        if let Some(autopilot) = backend.autopilot() {
            self.profile.complete(autopilot.name(), autopilot.address());
            self.profile.transport = Some(Arc::new(NetworkTransport(autopilot.network())));
        }
        let presence = backend.presence();
        let instance = Instance::new(backend.clone(), self.store, self.profile, None);
        let mut tasks =
            vec![serve_backups(instance.clone()), spawn(keep_elections(instance.clone()))];
        if !is_standalone {
            tasks.push(instance.compare_settings(presence, compared));
        }
        tasks.extend(declines_lead.then(|| spawn(instance.clone().decline_leadership())));
        tasks.extend(schedule.map(|schedule| spawn(take_backups(instance.clone(), schedule))));
        let instance = instance.run(tasks).await?;
        has_started.send_replace(true);
        backend.end_predecessors().await;
        Ok(instance)
    }
}
