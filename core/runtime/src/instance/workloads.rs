//! An instance's part in workloads.

use super::Instance;
use crate::workloads::{self, Workload, WorkloadStatus, Workloads};
use crate::{Error, Policy, Result};
use quorate_supervisor::Supervisor;

/// # Workloads
impl Instance {
    /// The workloads of the cluster, once this instance has a copy of them.
    ///
    /// # Errors
    /// Its builder had neither [`workloads`](crate::InstanceBuilder::workloads) nor
    /// [`supervisor`](crate::InstanceBuilder::supervisor), or it has stopped.
    #[quorate_macros::boxed]
    pub async fn workloads(&self) -> Result<Workloads> {
        let opening = self.with_running(|running| running.workloads.clone())?;
        let reason = "are off: call `workloads` or `supervisor` on the builder of every instance";
        opening.ok_or_else(|| Error::setting("workloads", reason))?.opened().await
    }

    pub(crate) fn start_workloads(
        &self,
        policy: Policy<Workload>,
        supervisor: Option<Supervisor>,
    ) -> Result<()> {
        self.compare_policy("of workloads", policy.summary());
        let (task, opening) = workloads::start(self.without_ownership(), policy, supervisor);
        self.with_running(|running| {
            running.tasks.push(task);
            running.workloads = Some(opening);
        })
    }

    /// The statuses that this instance last knew; none if it takes no part in workloads.
    pub(crate) fn last_known_workloads(&self) -> Vec<WorkloadStatus> {
        let opening = self.with_running(|running| running.workloads.clone()).ok().flatten();
        opening.map(|opening| opening.last_known_statuses()).unwrap_or_default()
    }

    /// The warnings about machines and workloads that this instance last knew, each with advice.
    pub(crate) fn last_known_workload_warnings(&self) -> Vec<(String, &'static str)> {
        let opening = self.with_running(|running| running.workloads.clone()).ok().flatten();
        opening.map(|it| it.last_known_warnings()).unwrap_or_default()
    }

    /// Waits until a draining instance runs no workload.
    pub(super) async fn drain_workloads(&self, name: &str) -> Result<()> {
        match self.with_running(|running| running.workloads.clone())? {
            Some(opening) => opening.opened().await?.drained(name).await,
            None => Ok(()),
        }
    }
}
