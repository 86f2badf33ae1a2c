//! How an instance presents itself to placements, and how it withdraws from them.

use crate::{Error, InstanceInfo, Result};
use quorate_placement::Observer;
use quorate_placement::unstable::{Devices, Propagator, Transport, check_labels};
use quorate_seams::unstable::Spawner;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

const DEFAULT_LEASE: Duration = Duration::from_secs(10);
/// Kubernetes kills a pod after 30 seconds by default, which leaves ten for the grace period.
const DEFAULT_DRAIN_TIMEOUT: Duration = Duration::from_secs(20);
/// The longest that an instance waits for a silent voter before it turns to another one.
const MAX_SILENCE: Duration = Duration::from_secs(2);
const MAX_NAME_BYTES: usize = 128;

/// An instance's record, and the lease that keeps it.
#[derive(Clone, Debug)]
pub struct Profile {
    /// An empty name or address stands for the default.
    pub info: InstanceInfo,
    /// How long its grants outlive its last renewal.
    pub lease: Duration,
    /// The names of the units of those of `info.resources` that have any.
    pub(crate) devices: Devices,
    pub(crate) drain_timeout: Duration,
    pub(crate) leaves_on_stop: bool,
    pub(crate) queries_under_lease: bool,
    /// Where leases are renewed: on the system runtime, if the instance has one.
    pub(crate) system: Spawner,
    /// `None` in a `Cluster`, whose instance can call only itself.
    pub(crate) transport: Option<Arc<dyn Transport>>,
    pub(crate) propagator: Option<Propagator>,
    /// Set in a simulation.
    pub(crate) observer: Option<Arc<dyn Observer>>,
    /// `None` until the start, so that the clones of a builder do not share one.
    #[cfg(feature = "raft")]
    pub(crate) monitor: Option<crate::status::Monitor>,
}

impl Default for Profile {
    fn default() -> Self {
        Self {
            info: InstanceInfo::default(),
            lease: DEFAULT_LEASE,
            devices: Devices::new(),
            drain_timeout: DEFAULT_DRAIN_TIMEOUT,
            leaves_on_stop: false,
            queries_under_lease: false,
            system: Spawner::default(),
            transport: None,
            propagator: None,
            observer: None,
            #[cfg(feature = "raft")]
            monitor: None,
        }
    }
}

impl Profile {
    /// Fails if a setting is invalid.
    pub fn check(&self) -> Result<()> {
        // The name becomes part of keys, and of the names of backups.
        let name = &self.info.name;
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:".contains(&byte);
        if name.len() > MAX_NAME_BYTES || !name.bytes().all(is_allowed) {
            let allowed = "letters, digits, '-', '_', '.' and ':'";
            let reason = format!("{name:?} must be at most {MAX_NAME_BYTES} {allowed}");
            return Err(Error::setting("name", reason));
        }
        if self.lease < Duration::from_secs(1) {
            return Err(Error::setting("lease", "must be a second or longer"));
        }
        check_labels(&self.info).map_err(|error| Error::setting("label", error.to_string()))?;
        for (resource, names) in &self.devices {
            let mut seen = BTreeSet::new();
            if let Some(name) = names.iter().find(|name| !seen.insert(*name)) {
                let reason = format!("names the device {name:?} of {resource} twice");
                return Err(Error::setting("offer_devices", reason));
            }
        }
        Ok(())
    }

    /// Copies what joining and voting depend on.
    #[cfg(feature = "raft")]
    pub fn describe(&self, own: &mut quorate_embedded::AutopilotSettings) {
        own.name = Some(self.info.name.clone()).filter(|name| !name.is_empty());
        own.zone = self.info.zone.clone().unwrap_or_default();
        own.silence = MAX_SILENCE.min(self.lease / 4);
    }

    /// Sets the name and the address, unless the application has chosen them.
    pub(crate) fn complete(&mut self, name: &str, address: &str) {
        if self.info.name.is_empty() {
            self.info.name = name.to_owned();
        }
        if self.info.address.is_empty() {
            self.info.address = address.to_owned();
        }
    }
}
