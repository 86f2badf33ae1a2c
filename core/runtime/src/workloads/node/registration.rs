//! Keeps the row of this instance's supervisor up to date, and offers the instance to the leader.

use crate::workloads::Workloads;
use crate::workloads::machine::Command;
use crate::workloads::rows::Registration;
use futures::future::join;
use quorate_supervisor::unstable::NodeHealth;
use quorate_supervisor::{Supervisor, message};
use std::future::pending;
use std::time::Duration;

/// How often the executors are asked whether they are healthy.
const HEALTH_INTERVAL: Duration = Duration::from_secs(5);
const MAX_PROBLEM_BYTES: usize = 1024;
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

pub(super) async fn maintain(
    workloads: Workloads,
    supervisor: &Supervisor,
    identity: &Registration,
) {
    join(register(&workloads, supervisor, identity), serve(workloads.clone(), identity)).await;
}

async fn register(workloads: &Workloads, supervisor: &Supervisor, identity: &Registration) {
    let clock = workloads.instance.clock();
    let instance = workloads.instance.name();
    loop {
        let NodeHealth { executors, mut problems } = supervisor.health().await;
        problems.iter_mut().for_each(|text| message::truncate(text, MAX_PROBLEM_BYTES));
        if !problems.is_empty() && workloads.allows_release_0_5().await.unwrap_or(true) {
            problems.clear();
        }
        let registration = Registration { executors, problems, ..identity.clone() };
        let stored =
            workloads.last_known().nodes.get(instance).map(|node| node.registration.clone());
        let previous = stored.as_ref().map(|stored| stored.process);
        let is_registered = stored.as_ref() == Some(&registration)
            || workloads
                .send(Command::Register { instance: instance.to_owned(), previous, registration })
                .await;
        if is_registered {
            clock.tick(HEALTH_INTERVAL).await;
        } else {
            clock.sleep(RETRY_INTERVAL).await;
        }
    }
}

/// The leader binds new allocations to the supervisor in the row, so the instance waits until that is its own.
async fn serve(mut workloads: Workloads, identity: &Registration) {
    let is_own = |it: &Registration| {
        it.supervisor == identity.supervisor && it.incarnation == identity.incarnation
    };
    while !workloads
        .last_known()
        .nodes
        .get(workloads.instance.name())
        .is_some_and(|it| is_own(&it.registration))
    {
        workloads.changed().await;
    }
    let _serving = workloads.members.serve(|_| async { Ok(()) });
    pending::<()>().await;
}
