//! An instance that has a supervisor. It registers that, makes it follow its allocations, and extends their deadlines.

mod deadlines;
mod registration;
mod resources;
mod sync;

use super::rows::Registration;
use super::{Workloads, logs};
use crate::Instance;
use futures::future::join3;
use quorate_supervisor::Supervisor;
use resources::Resources;

pub(super) struct Node {
    supervisor: Supervisor,
    /// Without executors.
    identity: Registration,
    resources: Resources,
}

impl Node {
    pub(super) fn new(instance: &Instance, supervisor: Supervisor) -> Self {
        let identity = Registration {
            process: instance.shared.settings.seams.random.next_u64(),
            supervisor: supervisor.id().to_owned(),
            incarnation: supervisor.incarnation().to_owned(),
            executors: Vec::new(),
            problems: Vec::new(),
        };
        Self { resources: Resources::adopt(instance, &supervisor.entries()), supervisor, identity }
    }

    /// Never returns.
    pub(super) async fn run(self, workloads: Workloads) {
        let Self { supervisor, identity, resources } = self;
        let _logs = logs::serve(&workloads.instance, &supervisor).await;
        join3(
            deadlines::extend(workloads.clone(), &supervisor, &identity),
            registration::maintain(workloads.clone(), &supervisor, &identity),
            sync::follow(workloads, &supervisor, &identity, resources),
        )
        .await;
    }
}
