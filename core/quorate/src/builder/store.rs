//! Settings of the store: its limits, its backups and its members.

use super::ClusterBuilder;
use quorate_embedded::MemberTiming;
use quorate_store::AutoCompaction;
use std::time::Duration;

/// The settings of a cluster's store: see [`ClusterBuilder::store`].
#[derive(Debug)]
pub struct StoreConfig(ClusterBuilder);

impl ClusterBuilder {
    /// Changes settings of the store: history, quota, encryption, backups and voting. Several calls add up.
    ///
    /// ```
    /// let hour = std::time::Duration::from_secs(3600);
    /// let builder = quorate::Cluster::builder().store(|store| store.history(hour).quota(4 << 30));
    /// ```
    #[must_use]
    pub fn store(self, configure: impl FnOnce(StoreConfig) -> StoreConfig) -> Self {
        configure(StoreConfig(self)).0
    }
}

impl StoreConfig {
    /// Heartbeat interval and election timeout of the store members.
    #[must_use]
    pub fn member_timing(mut self, timing: MemberTiming) -> Self {
        self.0.store.timing = timing;
        self
    }

    /// How long the store keeps old revisions of its objects: 5 minutes by default, as in Kubernetes.
    ///
    /// An interrupted watch or paginated list can resume within that time. After it, the client must list again, which
    /// caches do automatically. The store may keep up to twice as much history, and keeps less when it is nearly full.
    #[must_use]
    pub fn history(mut self, time: Duration) -> Self {
        self.0.store.limits.kept = AutoCompaction::Periodic(time);
        self
    }

    /// Keeps this number of revisions, regardless of their age; see [`Self::history`]. The limit is enforced every five
    /// minutes.
    #[must_use]
    pub fn history_revisions(mut self, revisions: u64) -> Self {
        self.0.store.limits.kept =
            AutoCompaction::Revision(i64::try_from(revisions).unwrap_or(i64::MAX));
        self
    }

    /// The size that the store may reach on each member's disk, without the Raft log: 2 GiB by default, as in etcd.
    /// Every object counts twice: once as the current value and once in the history.
    ///
    /// A full store rejects new objects until some are deleted; running pods are not affected.
    #[must_use]
    pub fn quota(mut self, bytes: u64) -> Self {
        self.0.store.limits.quota = bytes;
        self
    }

    /// Encrypts Secrets, or the resources that the file lists, before they reach the store: the Raft log, the state,
    /// snapshots and backups hold no readable copy of them. The file is Kubernetes' `EncryptionConfiguration`, with the
    /// providers `aesgcm`, `secretbox` and `identity`. All providers decrypt, and the first one encrypts once all live
    /// servers have its key. Existing objects are rewritten in the background.
    ///
    /// Keep this file outside the data directory, and back it up: without its keys the data is lost.
    #[cfg(feature = "raft")]
    #[must_use]
    pub fn encryption_config(mut self, file: impl Into<std::path::PathBuf>) -> Self {
        self.0.encryption_config = Some(crate::paths::absolute(file));
        self
    }

    /// Takes backups while the cluster runs. Each is restored once, as a check, before an older one is deleted.
    ///
    /// ```
    /// use quorate::{BackupSchedule, Cluster};
    ///
    /// let hourly = BackupSchedule::default().interval(std::time::Duration::from_secs(3600));
    /// let hourly = hourly.dir("/mnt/backups").retention(48);
    /// let builder = Cluster::builder().data_dir("data").store(|store| store.backups(hourly));
    /// ```
    #[cfg(feature = "raft")]
    #[must_use]
    pub fn backups(mut self, schedule: crate::BackupSchedule) -> Self {
        self.0.store.backups = Some(schedule);
        self
    }

    /// How S3 is reached: for [`copy_to_s3`](crate::BackupSchedule::copy_to_s3), and to restore or check a backup at an `s3://` URL.
    ///
    /// ```
    /// use quorate::{BackupSchedule, Cluster, S3Options};
    ///
    /// let s3 = S3Options::default().endpoint("https://s3.example.com").region("eu-west-1");
    /// let schedule = BackupSchedule::default().copy_to_s3("s3://backups/shop");
    /// let builder = Cluster::builder().store(|store| store.s3(s3).backups(schedule));
    /// ```
    #[cfg(feature = "s3")]
    #[must_use]
    pub fn s3(mut self, options: crate::S3Options) -> Self {
        self.0.store.s3 = options;
        self
    }

    /// Lets only the server with this id, from its `instance.json`, found the cluster. Set it on all [`seeds`](ClusterBuilder::seeds) once
    /// the cluster exists: they then found no second one, even if all of them lose their disks.
    #[cfg(feature = "raft")]
    #[must_use]
    pub fn founder(mut self, id: quorate_runtime::InstanceId) -> Self {
        self.0.voting.founder = Some(id);
        self
    }

    /// Permits seeds beyond loopback to found a cluster without [`Instance::found`](quorate_runtime::Instance::found). Set it
    /// only for the first start: seeds that have all lost their disks would found an empty cluster.
    pub fn may_found(mut self, may_found: bool) -> Self {
        self.0.voting.may_found = may_found;
        self
    }

    /// How many servers vote: an odd number, the same on all servers. The others are learners, and one of them takes
    /// over the vote of a server that stays silent. Without this or [`Self::replace_voter_after`], every server that joins
    /// with a token votes until it is removed.
    #[cfg(feature = "raft")]
    #[must_use]
    pub fn voters(mut self, count: usize) -> Self {
        self.0.voting.policy.get_or_insert_default().count = count;
        self
    }

    /// How long a voter may be silent before a learner gets its vote; a minute by default. It implies three
    /// [`Self::voters`], unless another number is set.
    #[cfg(feature = "raft")]
    #[must_use]
    pub fn replace_voter_after(mut self, delay: Duration) -> Self {
        self.0.voting.policy.get_or_insert_default().replace_after = delay;
        self
    }
}
