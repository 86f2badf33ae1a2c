//! Starts an instance's part in workloads.

use super::node::Node;
use super::rows::TABLES;
use super::{Workload, WorkloadStatus, Workloads, schedule, status};
use crate::{Error, Instance, Policy, Result, Task};
use quorate_seams::spawn;
use quorate_seams::unstable::Spawner;
use quorate_supervisor::Supervisor;
use std::future::pending;
use std::time::Duration;
use tokio::sync::watch;

const PLACEMENT: &str = "quorate.workloads";
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The workloads of an instance, which are opened in the background.
#[derive(Clone)]
pub(crate) struct Opening(watch::Receiver<Option<Workloads>>);

impl Opening {
    pub(crate) async fn opened(mut self) -> Result<Workloads> {
        let opened = self.0.wait_for(Option::is_some).await.ok().and_then(|it| it.clone());
        opened.ok_or(Error::Stopped)
    }

    /// What an operator should know beyond the statuses, each with advice.
    pub(crate) fn last_known_warnings(&self) -> Vec<(String, &'static str)> {
        let opened = self.0.borrow().clone();
        opened.map(|it| status::warnings(&it.last_known())).unwrap_or_default()
    }

    pub(crate) fn last_known_statuses(&self) -> Vec<WorkloadStatus> {
        let opened = self.0.borrow().clone();
        opened.map(|it| it.statuses_in(&it.last_known())).unwrap_or_default()
    }
}

/// Reserves the resources of adopted programs before it returns, so that no placement gets them.
pub(crate) fn start(
    instance: Instance,
    policy: Policy<Workload>,
    supervisor: Option<Supervisor>,
) -> (Task<()>, Opening) {
    let node = supervisor.map(|supervisor| Node::new(&instance, supervisor));
    let (sender, receiver) = watch::channel(None);
    let task = spawn(async move {
        let workloads = loop {
            match open(&instance).await {
                Ok(workloads) => break workloads,
                Err(error) => tracing::info!(%error, "cannot open the workloads yet"),
            }
            instance.clock().sleep(RETRY_INTERVAL).await;
        };
        sender.send_replace(Some(workloads.clone()));
        let own = workloads.clone();
        // The filters and scores of the policy are the application's code.
        let _leading = Spawner::application()
            .during(|| instance.while_leading(move |_| schedule::run(own.clone(), policy.clone())));
        match node {
            Some(node) => node.run(workloads).await,
            None => pending().await,
        }
    });
    (task, Opening(receiver))
}

async fn open(instance: &Instance) -> Result<Workloads> {
    let client = instance.machine()?;
    // With any such wait, an instance that only restarts does not count as draining.
    let members = instance
        .placement(PLACEMENT, Policy::new().wait_for_return(Duration::from_secs(1)))
        .await?;
    let mirror = client.mirror(TABLES).await?;
    Ok(Workloads {
        instance: instance.clone(),
        client,
        mirror,
        members,
        is_upgraded: Default::default(),
    })
}
