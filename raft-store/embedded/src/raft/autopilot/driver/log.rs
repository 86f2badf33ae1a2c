//! What the log says about an instance that waits.
//!
//! Invariants: a wait that every start or stop may have is no warning at first. A remedy that can lose data is named only
//! after minutes in which nobody has reported a leader.

use super::Driver;
use crate::raft::autopilot::founding::Obstacle;
use quorate_member::unstable::{ADVISE_AFTER, WARN_AFTER};
use quorate_seams::unstable::notify_service_manager;
use quorate_store::Store;
use std::fmt;
use std::time::Duration;

/// How often the log repeats what an instance waits for.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

const LOST_MAJORITY: &str = "Start a majority of the voters or, if they are lost for good, force a new cluster or restore \
                             a backup";

impl Driver {
    /// Logs a lasting problem from time to time.
    pub(super) fn warn(&mut self, problem: fmt::Arguments<'_>) {
        if self.is_line_due() {
            tracing::warn!(instance = %self.context.id, "{problem}");
        }
    }

    /// Logs why the instance founds no cluster.
    pub(super) fn log_obstacle(&mut self, obstacle: &Obstacle) {
        *self.context.obstacle.lock() = Some(obstacle.to_string());
        self.log_wait(&obstacle.to_string(), obstacle.last_resort(), obstacle.may_pass());
    }

    pub(super) fn log_missing_leader(&mut self) {
        let own = self.context.member().and_then(|it| it.status().leader);
        if own.is_some() || self.remote.as_ref().is_some_and(|it| it.status().leader.is_some()) {
            self.note_leader();
        }
        let status = self.context.status.borrow();
        let is_ordinary = status.joined.is_none() || status.stop.is_some();
        drop(status);
        let is_reported =
            self.leader_reported.is_some_and(|at| self.context.clock().now() < at + LOG_INTERVAL);
        let reason = if is_reported {
            "no heartbeat reaches the leader, although the cluster has just had one"
        } else {
            "no leader is found"
        };
        self.log_wait(reason, Some(LOST_MAJORITY), is_ordinary);
    }

    /// Notes that the cluster has a leader now, whether or not this instance reaches it.
    pub(super) fn note_leader(&mut self) {
        self.leader_reported = Some(self.context.clock().now());
        if let Some(member) = self.context.member() {
            member.note_reported_leader();
        }
    }

    /// Logs why the instance waits, with the failures of its latest search.
    fn log_wait(&mut self, reason: &str, last_resort: Option<&str>, is_ordinary: bool) {
        if self.context.status.borrow().joined.is_none() {
            // The log has the same.
            let _ = notify_service_manager(&format!("STATUS=Waiting: {reason}").replace('\n', " "));
        }
        if !self.is_line_due() {
            return;
        }
        let mut parts = vec![reason.to_owned()];
        parts.extend(
            self.context.search_failures.lock().iter().filter(|it| !reason.contains(*it)).cloned(),
        );
        let mut line = parts.join("; ");
        let now = self.context.clock().now();
        let leaderless_for = now - self.leader_reported.unwrap_or(self.last_contact);
        if let Some(advice) = last_resort
            && leaderless_for >= ADVISE_AFTER
        {
            line = format!("{line}. {advice}");
        }
        if is_ordinary && now - self.last_contact < WARN_AFTER {
            tracing::info!(instance = %self.context.id, "{line}");
        } else {
            tracing::warn!(instance = %self.context.id, "{line}");
        }
    }

    fn is_line_due(&mut self) -> bool {
        let now = self.context.clock().now();
        let is_due = now >= self.next_log;
        if is_due {
            self.next_log = now + LOG_INTERVAL;
        }
        is_due
    }
}
