//! Makes the supervisor's programs match this instance's allocations, and reports how they do.
//!
//! It acts only on rows that name this process as the registered one. They are newer than anything that an earlier
//! process has acted on, and no report of such a process is accepted any more.

use super::resources::Resources;
use crate::workloads::machine::{Command, MAX_CHANGES};
use crate::workloads::rows::{Allocation, AllocationKey, Registration, Report, Rows, program_name};
use crate::workloads::workload::Kind;
use crate::workloads::{Workload, Workloads};
use quorate_supervisor::unstable::{Entry, Extras};
use quorate_supervisor::{Error, ProgramState, ProgramStatus, Supervisor, message};
use std::collections::BTreeMap;
use std::time::Duration;

/// How often it is checked whether a refusal still holds, and a report that has failed is repeated.
const RECHECK_INTERVAL: Duration = Duration::from_millis(500);
const MAX_MESSAGE_BYTES: usize = 1024;

struct NodeSync<'a> {
    workloads: Workloads,
    supervisor: &'a Supervisor,
    identity: &'a Registration,
    resources: Resources,
    /// What this process has refused, by id. It must not start that later, because the report may be on its way.
    refusals: BTreeMap<u64, String>,
}

pub(super) async fn follow(
    workloads: Workloads,
    supervisor: &Supervisor,
    identity: &Registration,
    resources: Resources,
) {
    let clock = workloads.instance.clock();
    let mut changes = supervisor.changes();
    let mut this =
        NodeSync { workloads, supervisor, identity, resources, refusals: BTreeMap::new() };
    loop {
        changes.mark_unchanged();
        let mut reports = this.step();
        let has_more = reports.len() > MAX_CHANGES;
        reports.truncate(MAX_CHANGES);
        let instance = this.workloads.instance.name().to_owned();
        let is_reported = reports.is_empty()
            || this
                .workloads
                .send(Command::Report { instance, process: identity.process, reports })
                .await;
        let is_done = is_reported && !has_more && this.refusals.is_empty();
        tokio::select! {
            biased;
            () = this.workloads.changed() => {}
            _ = changes.changed() => {}
            () = clock.sleep(if is_done { Duration::MAX } else { RECHECK_INTERVAL }) => {}
        }
    }
}

impl NodeSync<'_> {
    /// Returns the reports that the rows lack.
    fn step(&mut self) -> Vec<(AllocationKey, Report)> {
        let mut entries = self.supervisor.entries();
        self.resources.release_ended(&entries);
        let instance = self.workloads.instance.name().to_owned();
        let is_own = |rows: &Rows| {
            rows.nodes
                .get(&instance)
                .is_some_and(|it| it.registration.process == self.identity.process)
        };
        let Some(rows) = self.workloads.rows().ok().filter(is_own) else { return Vec::new() };
        let mut reports = Vec::new();
        let mut refusals = BTreeMap::new();
        for (key, allocation) in
            rows.allocations.get_all(&instance).filter(|(_, it)| self.identity.holds(it))
        {
            let name = program_name(key);
            let workload = rows.version_of(&key.0, allocation);
            let report = match (entries.remove(&name), workload) {
                (Some(entry), _) => self.supervise(allocation, workload, entry),
                (None, Some(workload)) => self.admit(key.1, &name, allocation, workload),
                (None, None) => None,
            };
            if let Some(Report::Refused(reason)) = &report {
                refusals.insert(key.1, reason.clone());
            } else if let Some(reason) = self.refusals.remove(&key.1)
                && allocation.status().is_none()
            {
                refusals.insert(key.1, reason);
            }
            if report.is_some() && report != allocation.report {
                reports.extend(report.map(|report| (key.clone(), report)));
            }
        }
        self.refusals = refusals;
        entries.values().for_each(Entry::remove);
        reports
    }

    /// For an allocation that the supervisor has.
    fn supervise(
        &self,
        allocation: &Allocation,
        workload: Option<&Workload>,
        entry: Entry,
    ) -> Option<Report> {
        if self.must_stop(allocation) || allocation.has_ended() {
            entry.stop();
        } else if let Some(workload) = workload
            && entry.lacks_secrets
        {
            entry.complete(&workload.program);
        }
        let mut status = entry.status;
        status.message.iter_mut().for_each(|text| message::truncate(text, MAX_MESSAGE_BYTES));
        // That it is starting goes without saying.
        let is_news = allocation.report.is_some()
            || status.state != ProgramState::Starting
            || status.message.is_some();
        (entry.is_settled && is_news && !allocation.has_ended())
            .then(|| Report::Status(Box::new(status)))
    }

    /// For an allocation that the supervisor does not have.
    fn admit(
        &mut self,
        id: u64,
        name: &str,
        allocation: &Allocation,
        workload: &Workload,
    ) -> Option<Report> {
        let has_ended = allocation.status().is_some_and(|status| status.state.has_ended());
        if has_ended || !self.supervisor.has_adopted(&workload.program) {
            return None;
        }
        if let Some(reason) = self.supervisor.take_refusal(name) {
            return Some(Report::Refused(reason));
        }
        if let Some(reason) = allocation.refusal().or(self.refusals.get(&id).map(String::as_str)) {
            let holds = self
                .supervisor
                .check(name, &workload.program, workload.deadline.is_some())
                .is_err()
                || !self.resources.has_room(&workload.needs);
            return Some(if holds {
                Report::Refused(reason.to_owned())
            } else {
                ended(ProgramState::Stopped, None)
            });
        }
        if self.must_stop(allocation) {
            return Some(ended(ProgramState::Stopped, None));
        }
        if workload.kind != Kind::Service && allocation.report.is_some() {
            return Some(ended(ProgramState::Failed, Some("its supervisor has no record of it")));
        }
        if allocation.marks.lost.is_some() {
            return None;
        }
        self.start(name, allocation, workload).err().map(Report::Refused)
    }

    fn start(
        &mut self,
        name: &str,
        allocation: &Allocation,
        workload: &Workload,
    ) -> Result<(), String> {
        let env = [
            ("QUORATE_WORKLOAD", workload.name().to_owned()),
            ("QUORATE_REPLICA", allocation.replica.to_string()),
            ("QUORATE_INSTANCE", allocation.instance.clone()),
        ];
        let mut extras = Extras {
            has_deadline: allocation.exclusive.is_some(),
            deadline_length: allocation.exclusive.as_ref().map(|it| it.deadline),
            env: env.map(|(name, value)| (name.to_owned(), value)).into(),
            needs: workload.needs.clone(),
            ..Extras::default()
        };
        self.resources.reserve(name, &mut extras)?;
        self.supervisor.submit(name, &workload.program, extras).map(drop).map_err(|error| {
            self.resources.release(name);
            match error {
                Error::Refused { reason, .. } => reason,
                other => other.to_string(),
            }
        })
    }

    fn must_stop(&self, allocation: &Allocation) -> bool {
        allocation.marks.is_stopping || allocation.is_restored(self.workloads.cluster())
    }
}

fn ended(state: ProgramState, message: Option<&str>) -> Report {
    let mut status = ProgramStatus::default();
    status.state = state;
    status.message = message.map(str::to_owned);
    Report::Status(Box::new(status))
}
