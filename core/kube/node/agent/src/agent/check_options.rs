//! Checks the options of an agent before it starts.

use crate::device_manager::DeviceManager;
use crate::node::admission::AllowedSysctls;
use crate::{AgentOptions, Error};
use quorate_types::name;
use std::collections::BTreeSet;

impl AgentOptions {
    /// Rejects settings that cannot work.
    pub(super) fn check(&self) -> Result<(), Error> {
        let fail = |option, reason: String| Err(Error::Option { option, reason });
        if let Err(error) = name::check_dns_subdomain(&self.node_name) {
            return fail("node_name", format!("{:?}: {error}", self.node_name));
        }
        let mut kinds = BTreeSet::new();
        if let Some(twice) = self.executors.iter().find(|executor| !kinds.insert(executor.kind())) {
            return fail("executors", format!("{} is given twice, remove one", twice.kind()));
        }
        if kinds.is_empty() {
            return fail("executors", "is empty, add at least one".to_owned());
        }
        if self.heartbeat.is_zero() || self.lease_duration <= self.heartbeat {
            let reason = format!(
                "{:?} is not longer than the heartbeat of {:?}, use about four times as much",
                self.lease_duration, self.heartbeat
            );
            return fail("lease_duration", reason);
        }
        // This backend may be opened only when another node needs it, which is too late for an error.
        let has_tls = self.network_backends.iter().any(|backend| backend.as_tls().is_some());
        if self.pod_networks
            && has_tls
            && let Err(error) = quorate_tls::provider()
        {
            return fail("network_backend", error.to_string());
        }
        Self::check_unsafe_sysctls(&self.allowed_unsafe_sysctls)?;
        let mut resources = BTreeSet::new();
        for name in self.device_plugins.iter().map(|plugin| plugin.resource_name()) {
            if !resources.insert(name) {
                return fail("device_plugin", format!("{name} is given twice, remove one"));
            }
            if let Err(error) = DeviceManager::check_name(name) {
                return fail("device_plugin", error.to_string());
            }
        }
        let mut names = BTreeSet::new();
        if let Some(twice) = self.volume_drivers.iter().find(|driver| !names.insert(driver.name()))
        {
            return fail("volume_driver", format!("{} is given twice, remove one", twice.name()));
        }
        Ok(())
    }

    /// Checks patterns for [`Self::allowed_unsafe_sysctls`] as a start does.
    #[doc(hidden)]
    pub fn check_unsafe_sysctls(patterns: &[String]) -> Result<(), Error> {
        let option = "allowed_unsafe_sysctls";
        let checked = AllowedSysctls::new(patterns).check();
        checked.map_err(|error| Error::Option { option, reason: error.to_string() })
    }
}
