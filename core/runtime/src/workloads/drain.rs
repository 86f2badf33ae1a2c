//! Waits for the allocations of a draining instance to leave it.

use super::Workloads;
use super::rows::{Presence, Rows};
use super::workload::Kind;
use crate::{Error, Result};
use quorate_seams::timeout;
use std::time::Duration;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How long nothing must be able to move before the drain counts as blocked.
const BLOCKED_AFTER: Duration = Duration::from_secs(1);

impl Workloads {
    /// Services move, and batch jobs run to their end.
    pub(crate) async fn drained(mut self, instance: &str) -> Result<()> {
        let clock = self.instance.clock();
        let mut moved_at = clock.now();
        loop {
            let rows = self.rows()?;
            let loads = self.members.loads()?;
            if loads.iter().any(|load| load.instance.name == instance && !load.instance.draining) {
                return Err(quorate_placement::Error::DrainCancelled.into());
            }
            // Until the leader has recorded the drain, it may create further allocations here.
            if rows.nodes.get(instance).is_none_or(|node| node.presence != Presence::Serving) {
                let obstacles: Option<Vec<String>> = obstacles(&rows, instance).collect();
                match obstacles.map(|all| all.into_iter().next()) {
                    Some(None) => return Ok(()),
                    Some(Some(reason)) if clock.now() >= moved_at + BLOCKED_AFTER => {
                        return Err(Error::other(format!(
                            "the drain of {instance} is blocked: {reason}"
                        )));
                    }
                    Some(Some(_)) => {}
                    None => moved_at = clock.now(),
                }
            }
            timeout(&*clock, CHECK_INTERVAL, self.changed()).await;
        }
    }
}

/// For each allocation that is left: why it cannot leave, or `None` if it is on its way.
fn obstacles<'a>(rows: &'a Rows, instance: &str) -> impl Iterator<Item = Option<String>> + use<'a> {
    let left = rows
        .allocations
        .get_all(instance)
        .filter(|(_, it)| !it.has_ended() && it.marks.lost.is_none());
    left.map(|((name, _), allocation)| {
        let record = rows.workloads.get(name).filter(|it| it.workload().kind == Kind::Service)?;
        if allocation.marks.is_stopping {
            return None;
        }
        let reason = record.progress.unplaced.as_ref()?;
        Some(format!("workload {name:?} cannot move: {reason}"))
    })
}
