//! The settings of workloads, and the start of an instance that takes part in them.

use super::InstanceBuilder;
use crate::workloads::{Machine, SupervisorOptions, Workload};
use crate::{Error, Instance, Policy, Result};
use quorate_supervisor::Supervisor;
use std::net::SocketAddr;

#[derive(Clone, Debug, Default)]
pub(super) struct WorkloadSettings {
    policy: Policy<Workload>,
    supervisor: Option<SupervisorOptions>,
}

/// # Workloads
impl InstanceBuilder {
    /// Takes part in [workloads](crate::workloads), and places them by this policy while it leads. Like a
    /// [`machine`](Self::machine), every instance needs this or [`supervisor`](Self::supervisor), from then on for good.
    ///
    /// Of the policy, the weight, the groups, the packing, the filters and the scores apply, to each replica by itself.
    pub fn workloads(self, policy: Policy<Workload>) -> Self {
        self.with_workloads(|settings| settings.policy = policy)
    }

    /// Takes part in [`workloads`](Self::workloads), and runs them on this machine. The supervisor starts first, so it
    /// adopts and restarts the machine's programs while the instance still waits for a leader.
    ///
    /// Its [`host`](SupervisorOptions::host) is by default the IP address in [`address`](Self::address).
    pub fn supervisor(self, options: SupervisorOptions) -> Self {
        self.with_workloads(|settings| settings.supervisor = Some(options))
    }

    fn with_workloads(mut self, change: impl FnOnce(&mut WorkloadSettings)) -> Self {
        if self.workloads.is_none() {
            self = self.machine(Machine);
        }
        change(self.workloads.get_or_insert_default());
        self
    }

    #[quorate_macros::boxed]
    pub(super) async fn start_with_workloads(self, settings: WorkloadSettings) -> Result<Instance> {
        let supervisor = match settings.supervisor {
            Some(options) => {
                let started =
                    Supervisor::start(self.with_host(options)?, self.store.seams.clone()).await;
                Some(started.map_err(Error::other)?)
            }
            None => None,
        };
        let instance = self.start_parts().await?;
        instance.start_workloads(settings.policy, supervisor)?;
        Ok(instance)
    }

    fn with_host(&self, options: SupervisorOptions) -> Result<SupervisorOptions> {
        if options.host.is_some() {
            return Ok(options);
        }
        let Some(address) = &self.network.address else {
            return Ok(options);
        };
        let reason = "needs a `host`, because the instance's address is a name";
        let address: SocketAddr =
            address.parse().map_err(|_| Error::setting("supervisor", reason))?;
        Ok(options.host(address.ip()))
    }
}
