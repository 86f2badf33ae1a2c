//! The commands `versions` and `reset-time`.

use super::arguments::{Confirmation, VersionChange};
use super::columns::{Columns, cell};
use super::terminal::Outcome;
use super::{Session, status};
use crate::operator::protocol::Request;
use crate::status::{MachineStatus, Status};
use serde_json::json;
use std::collections::BTreeMap;

impl Session<'_> {
    pub(super) async fn versions(&self, change: Option<VersionChange>) -> Outcome<()> {
        match change {
            None => self.show_versions().await,
            Some(VersionChange::Hold { machine }) => {
                let request = Request::HoldVersion { machine: machine.clone() };
                let version: u32 = self.operator.ask(&request).await?;
                let message =
                    format!("{machine} stays at version {version} until `versions activate`");
                self.terminal.done(&message)
            }
            Some(VersionChange::DryRun { machine, instance }) => {
                self.dry_run(machine, instance).await
            }
            Some(VersionChange::Activate { machine, confirmation }) => {
                let consequence = format!(
                    "The version of {machine} that all instances support will become active. Its migrations will run, and \
                     releases without that version will no longer start."
                );
                self.terminal.confirm(confirmation.yes, &[consequence]).await?;
                let request = Request::ActivateVersion { machine: machine.clone() };
                let was_held: bool = self.operator.ask(&request).await?;
                let state = if was_held { "is no longer held" } else { "is not held" };
                self.terminal.done(&format!("{machine} {state}: `versions` shows how far it is"))
            }
        }
    }

    pub(super) async fn reset_time(
        &self,
        machine: String,
        confirmation: Confirmation,
    ) -> Outcome<()> {
        let consequence = format!(
            "The time of {machine} will fall back to the leader's clock. Make sure that this clock is right."
        );
        self.terminal.confirm(confirmation.yes, &[consequence]).await?;
        let request = Request::ResetTime { machine: machine.clone() };
        let progress = || std::future::ready("moving the deadlines of its timers".to_owned());
        let seconds: u64 =
            self.terminal.with_progress(self.operator.ask(&request), progress).await?;
        self.terminal.done(&format!("the time of {machine} was set back by {seconds} s"))
    }

    async fn show_versions(&self) -> Outcome<()> {
        let status = self.fetch_status().await?;
        let json = json!({ "machines": status.machines, "instances": status.instances });
        self.terminal
            .show(&json, || format!("{}\n{}", versions(&status), status::instances(&status)))
    }
}

pub(super) fn versions(status: &Status) -> Columns<4> {
    let row = |it: &MachineStatus| {
        let hold = if it.is_held { " (held)" } else { "" };
        let unfinished = it.migrations.iter().map(|(name, stuck)| {
            if stuck.is_some() { format!("{name} (stuck)") } else { name.clone() }
        });
        let unfinished = unfinished.collect::<Vec<_>>().join(", ");
        // The answering instance supports some version, so without any its store has not answered.
        let version =
            if it.supported.is_empty() { "unknown".to_owned() } else { cell(it.version) + hold };
        [it.name.clone(), version, support(it), unfinished]
    };
    Columns::new(["MACHINE", "VERSION", "SUPPORTED", "UNFINISHED"], status.machines.iter().map(row))
}

/// Which instances support which version.
fn support(machine: &MachineStatus) -> String {
    let mut by_version: BTreeMap<u32, Vec<&str>> = BTreeMap::new();
    for (instance, version) in &machine.supported {
        by_version.entry(*version).or_default().push(instance);
    }
    let groups = by_version.iter().map(|(version, names)| {
        let names = if by_version.len() == 1 { "all".to_owned() } else { names.join(",") };
        format!("{version} by {names}")
    });
    groups.collect::<Vec<_>>().join("; ")
}
