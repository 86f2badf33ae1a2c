//! The commands `status`, `events` and `ready`.

use super::Session;
use super::columns::{Columns, age, cell, size};
use super::terminal::{Exit, Outcome};
use super::{items, machines, workloads};
use crate::operator::protocol::{BY_OPERATOR, Request};
use crate::status::{InstanceStatus, Phase, Problem, Role, Severity, Status};
use futures::future::join_all;
use quorate_metrics::printable;
use std::cmp::Reverse;

impl Session<'_> {
    pub(super) async fn fetch_status(&self) -> Outcome<Status> {
        Ok(self.operator.ask(&Request::Status).await?)
    }

    pub(super) async fn status(&self) -> Outcome {
        let status = self.fetch_status().await?;
        self.terminal.show(&status, || screen(&status))?;
        Ok(match status.problems.iter().map(|problem| problem.severity).min() {
            Some(Severity::Critical) => Exit::Critical,
            Some(Severity::Warning) => Exit::Warning,
            None if status.phase == Phase::Running => Exit::Success,
            None => Exit::Warning,
        })
    }

    pub(super) async fn events(&self) -> Outcome<()> {
        let Status { mut events, instance, instances, .. } = self.fetch_status().await?;
        // All instances see the other events, but only one sees each change by an operator.
        let others =
            instances.iter().filter(|it| it.name != instance && it.absent_seconds.is_none());
        let statuses = join_all(others.map(|it| self.status_at(&it.address)).collect::<Vec<_>>());
        for status in statuses.await.into_iter().flatten() {
            events.extend(status.events.into_iter().filter(|it| it.text.starts_with(BY_OPERATOR)));
        }
        events.sort_by_key(|event| Reverse(event.time_ms));
        let now = self.operator.seams.clock.wall().as_millis();
        self.terminal.show(&events, || {
            let rows = events.iter().rev().map(|event| {
                let seconds = u64::try_from(now.saturating_sub(event.time_ms) / 1000).unwrap_or(0);
                [age(seconds), event.text.clone()]
            });
            Columns::new(["AGE", "EVENT"], rows).to_string()
        })
    }

    async fn status_at(&self, address: &str) -> Option<Status> {
        self.operator.greet_at(address).await.ok()?;
        self.operator.ask_at(address, &Request::Status).await.ok()
    }

    pub(super) async fn ready(&self) -> Outcome {
        let address = self.own_address()?;
        let failed = |reason: &str| Exit::Failed.because(format!("{address}: {reason}"));
        let greeting = self.operator.greet_at(address).await.map_err(|it| failed(&it.reason))?;
        if let Some(reason) = greeting.unreadiness {
            return Err(failed(&reason));
        }
        self.terminal.done(&format!("{} is ready", greeting.name))?;
        Ok(Exit::Success)
    }

    pub(super) fn own_address(&self) -> Outcome<&str> {
        let reason = "this is for one instance: give its host:port";
        self.own.as_deref().ok_or_else(|| Exit::Usage.because(reason))
    }
}

fn screen(status: &Status) -> String {
    let mut parts = vec![verdict(status), summary(status), instances(status).to_string()];
    if !status.placements.is_empty() {
        parts.push(items::placements(&status.placements).to_string());
    }
    if !status.workloads.is_empty() {
        parts.push(workloads::summaries(&status.workloads).to_string());
    }
    let machines = machines::versions(status);
    if !machines.is_empty() {
        parts.push(machines.to_string());
    }
    parts.join("\n")
}

fn verdict(status: &Status) -> String {
    if status.problems.is_empty() {
        return match status.phase {
            Phase::Running => "OK        Nothing is wrong.\n".to_owned(),
            phase => format!("WARNING   {} is {}.\n", printable(&status.instance), word(phase)),
        };
    }
    let paragraph = |Problem { severity, what, advice }: &Problem| {
        let severity = word(severity).to_uppercase();
        format!("{severity:<9} {}.\n          {}.\n", printable(what), printable(advice))
    };
    status.problems.iter().map(paragraph).collect()
}

fn summary(status: &Status) -> String {
    let voters = status.instances.iter().filter(|it| it.role == Some(Role::Voter)).count();
    let tolerance =
        status.failure_tolerance.map(|count| format!(", of which {count} more may fail"));
    let store = status.store.as_ref().map(|it| format!("{} of {}", size(it.bytes), size(it.quota)));
    let lines = [
        ("cluster", status.cluster_id.clone().unwrap_or_else(|| "none yet".to_owned())),
        ("leader", status.leader.clone().unwrap_or_else(|| "none".to_owned())),
        ("voters", format!("{voters}{}", cell(tolerance))),
        ("store", store.unwrap_or_else(|| "unknown".to_owned())),
        ("seen by", format!("{}, which is {}", status.instance, word(status.phase))),
    ];
    lines.iter().map(|(name, value)| format!("{name:<9} {}\n", printable(value))).collect()
}

pub(super) fn instances(status: &Status) -> Columns<9> {
    let row = |it: &InstanceStatus| {
        let absence = it.absent_seconds.map(|seconds| format!(" for {}", age(seconds)));
        let is_leader = status.leader.as_ref() == Some(&it.name);
        [
            it.name.clone(),
            it.address.clone(),
            cell(it.zone.as_ref()),
            word(it.state) + &cell(absence),
            if is_leader { "leader".to_owned() } else { cell(it.role.map(word)) },
            cell(it.lag),
            cell(work_of(status, &it.name)),
            cell(it.release.as_ref()),
            cell(it.quorate_version.as_ref()),
        ]
    };
    let heading =
        ["INSTANCE", "ADDRESS", "ZONE", "STATE", "ROLE", "LAG", "OWNS", "RELEASE", "QUORATE"];
    Columns::new(heading, status.instances.iter().map(row))
}

/// The number of an instance's items and healthy programs; `None` if it takes part in nothing.
pub(super) fn work_of(status: &Status, name: &str) -> Option<usize> {
    let items = status.placements.iter().filter_map(|it| it.owned.get(name));
    let programs = status.workloads.iter().filter_map(|it| it.healthy.get(name));
    items.chain(programs).copied().reduce(|sum, count| sum + count)
}

/// The name of a variant.
fn word(variant: impl std::fmt::Debug) -> String {
    format!("{variant:?}").to_lowercase()
}
