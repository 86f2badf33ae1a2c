//! Finds the problems in a status, and says what to do about each. Pure.
//!
//! Invariant: a cause comes before its effects, and effects that say nothing new are left out.

use super::Severity::{Critical, Warning};
use super::report::brief;
use super::survey::{NoReport, Survey};
use super::work::PlacementTrouble;
use super::{InstanceState, InstanceStatus, Phase, Problem, Role, Severity, Status};

/// For how long an instance without a copy of the store counts as a problem after it was lost.
const LOST_SECONDS: u64 = 600;
const MAX_LAG: u64 = 10_000;
/// Beyond this, a member leaves leading to others.
const MAX_CLOCK_OFFSET_MS: u64 = 10_000;
const MAX_LOG_WAIT_MS: u128 = 1000;
const MAX_TIME_AHEAD_SECONDS: u64 = 60;
/// The most workloads that get a problem of their own.
const MAX_WORKLOADS: usize = 10;

const SAME_SECRET: &str = "Give all instances the same secret (QUORATE_SECRET or QUORATE_SECRET_FILE), and restart the one that had another";

struct Diagnosis<'a> {
    status: &'a Status,
    survey: &'a Survey,
    problems: Vec<Problem>,
}

pub(super) fn problems(
    status: &Status,
    survey: &Survey,
    troubles: &[PlacementTrouble],
) -> Vec<Problem> {
    let mut diagnosis = Diagnosis { status, survey, problems: Vec::new() };
    diagnosis.check_own_phase();
    diagnosis.check_stalls();
    diagnosis.check_secrets();
    diagnosis.check_leader();
    diagnosis.check_voters();
    diagnosis.check_lost_instances();
    diagnosis.check_store();
    diagnosis.check_clocks();
    diagnosis.check_machines();
    diagnosis.problems.extend(super::program::problems(survey));
    diagnosis.check_placements(troubles);
    diagnosis.check_workloads();
    diagnosis.problems.sort_by_key(|problem| problem.severity);
    diagnosis.problems
}

impl Diagnosis<'_> {
    fn add(&mut self, severity: Severity, what: String, advice: impl Into<String>) {
        self.problems.push(Problem { severity, what, advice: advice.into() });
    }

    fn check_own_phase(&mut self) {
        if let Some(failure) = &self.survey.failure {
            let what = format!("This instance has failed: {failure}");
            self.add(Critical, what, "Remove the cause, and restart it");
        } else if let Some(obstacle) = &self.survey.obstacle {
            let what = format!("This instance waits to start: {obstacle}");
            let advice = "It goes on by itself once that has changed. Only if its cluster is lost for good, with its \
                          disks, stop all instances, and run the application's own program on one with `restore`";
            self.add(Warning, what, advice);
        }
    }

    fn check_stalls(&mut self) {
        for report in self.survey.reports().filter(|it| it.is_stalled) {
            let what = format!(
                "The application's runtime on {} runs no task, so that instance gives up its items",
                report.name
            );
            let advice = "Restart it. Then look for a deadlock, or for a computation that belongs in `spawn_blocking`";
            self.add(Warning, what, advice);
        }
    }

    fn check_secrets(&mut self) {
        let others = self.status.instances.iter().filter(|it| self.has_other_secret(it));
        let names = names(others);
        if !names.is_empty() {
            let severity = if self.status.leader.is_some() { Warning } else { Critical };
            self.add(
                severity,
                format!("The secret of this instance is not that of {names}"),
                SAME_SECRET,
            );
        }
    }

    fn has_other_secret(&self, instance: &InstanceStatus) -> bool {
        matches!(self.survey.others.get(&instance.address), Some(Err(NoReport::OtherSecret)))
    }

    fn check_leader(&mut self) {
        let Self { status, survey, .. } = *self;
        let voters: Vec<_> =
            status.instances.iter().filter(|it| it.role == Some(Role::Voter)).collect();
        let is_up = matches!(status.phase, Phase::Starting | Phase::Running | Phase::Stopping);
        let has_cluster =
            survey.own.cluster.is_some() && (survey.wanted_voters > 0 || !voters.is_empty());
        if status.leader.is_some() || !is_up || !has_cluster {
            return;
        }
        let silent: Vec<_> = voters.iter().copied().filter(|it| it.error.is_some()).collect();
        // Those with another secret may well have a leader, and `check_secrets` has named them.
        if status.instances.iter().any(|it| self.has_other_secret(it)) {
            return;
        }
        let answering = voters.len() - silent.len();
        if 2 * answering > voters.len() {
            let what = if survey.others.is_empty() {
                "There is no leader"
            } else {
                "There is no leader, although a majority of the voters answers this instance"
            };
            let advice = "An election takes a few seconds. If this lasts, check that the voters reach each other";
            return self.add(Critical, what.to_owned(), advice);
        }
        let errors = status
            .instances
            .iter()
            .filter_map(|it| Some(format!("{}: {}", it.name, it.error.as_ref()?)));
        let errors = errors.collect::<Vec<_>>().join("; ");
        let what = if voters.is_empty() {
            format!("This instance finds no voter of its cluster ({errors})")
        } else {
            let count = voters.len();
            format!(
                "The majority is lost, so nothing can be written: {answering} of {count} voters answer ({errors})"
            )
        };
        let missing = if silent.is_empty() { "the voters".to_owned() } else { names(silent) };
        let advice = format!(
            "Start {missing} again, or repair the network. Only if a majority is lost for good, with its disks, \
             stop all instances, and run the application's own program on one with `force-new-cluster` or `restore`"
        );
        self.add(Critical, what, advice);
    }

    fn check_voters(&mut self) {
        let Self { status, survey, .. } = *self;
        let Some(leader) = survey.leader_report() else { return };
        for member in &leader.members {
            let known = status
                .instances
                .iter()
                .find(|it| it.role.is_some() && it.address == member.address);
            let instance = known.unwrap_or(member);
            let is_voter = member.role == Some(Role::Voter);
            let who =
                format!("The {} {}", if is_voter { "voter" } else { "standby" }, instance.name);
            let report = survey.reports().find(|it| it.address == member.address);
            if let Some(percent) = report.and_then(|it| it.installed_percent) {
                let what = format!("{who} installs a snapshot of the store: {percent} % are done");
                self.add(Warning, what, "Wait. If that number does not rise, check its disk");
            } else if member.state == InstanceState::Silent {
                self.add_silent_member(&who, instance, is_voter);
            } else if let Some(lag) = member.lag.filter(|lag| *lag > MAX_LAG) {
                let advice = "If that does not fall, its disk or its network is too slow";
                self.add(Warning, format!("{who} is {lag} entries behind the leader"), advice);
            }
        }
        let voters = leader.members.iter().filter(|it| it.role == Some(Role::Voter)).count();
        if voters < survey.wanted_voters {
            let what = format!(
                "The cluster has {voters} of the {} voters that it should have",
                survey.wanted_voters
            );
            let advice = if leader.members.len() >= survey.wanted_voters {
                "A standby gets a vote once it has caught up"
            } else {
                "Start more instances that may vote, or lower `voters`"
            };
            self.add(Warning, what, advice);
        }
    }

    fn add_silent_member(&mut self, who: &str, instance: &InstanceStatus, is_voter: bool) {
        // A standby that was scaled away or replaced is removed without help.
        if !is_voter && instance.state == InstanceState::Stopped {
            return;
        }
        let is_last = is_voter && self.status.failure_tolerance == Some(0);
        let verb = if self.has_other_secret(instance) {
            "is shut out"
        } else if instance.state == InstanceState::Stopped {
            "has stopped"
        } else {
            "does not answer the leader"
        };
        let error = instance.error.as_ref().map(|error| format!(" ({error})")).unwrap_or_default();
        let effect =
            if is_last { ", and the next failure of a voter stops the cluster" } else { "" };
        let advice = if self.has_other_secret(instance) {
            SAME_SECRET.to_owned()
        } else if instance.state == InstanceState::Starting {
            format!("{} is starting. If this lasts, its log says why", instance.name)
        } else if instance.error.is_none() {
            format!(
                "{} answers this instance, so check its log, its disk, and its link to the leader",
                instance.name
            )
        } else if is_voter {
            format!(
                "Start {} again, or start another instance, which then takes its place",
                instance.name
            )
        } else {
            format!(
                "Start {0} again. If it is gone for good, run `remove {0}`, or wait until it is removed",
                instance.name
            )
        };
        self.add(
            if is_last { Critical } else { Warning },
            format!("{who} {verb}{error}{effect}"),
            advice,
        );
    }

    fn check_lost_instances(&mut self) {
        let lost = self.status.instances.iter().filter(|it| {
            it.state == InstanceState::Lost
                && it.role.is_none()
                && it.absent_seconds.is_some_and(|seconds| seconds < LOST_SECONDS)
        });
        let names = names(lost);
        if !names.is_empty() {
            let what = format!("Lost in the last ten minutes, without a drain: {names}");
            self.add(
                Warning,
                what,
                "Other instances take the work over. Look for a crash, a pause or a broken network",
            );
        }
    }

    fn check_store(&mut self) {
        let Self { status, survey, .. } = *self;
        let advice = "Restart one instance after the other with a larger `quota` (such as QUORATE_QUOTA=4GiB), or delete rows, whose space is then freed by itself: `tables` shows where they are";
        if let Some(store) = &status.store {
            let size = format!("{} of {} MiB", store.bytes >> 20, store.quota >> 20);
            if store.is_full {
                self.add(
                    Critical,
                    format!("The store is full, and refuses new rows: {size}"),
                    advice,
                );
            } else if store.bytes > store.quota / 5 * 4 {
                self.add(Warning, format!("The store is nearly full: {size}"), advice);
            }
        }
        for report in survey.reports().filter(|it| it.log_wait_ms > MAX_LOG_WAIT_MS) {
            let what = format!(
                "The disk of {} hangs: a write has taken {} ms so far",
                report.name, report.log_wait_ms
            );
            self.add(
                Warning,
                what,
                "Check that disk, or stop the instance so that another takes its place",
            );
        }
    }

    /// Two clocks cannot show which one is wrong.
    fn check_clocks(&mut self) {
        let clocks = &self.survey.clocks;
        let mut offsets: Vec<i64> = clocks.values().copied().collect();
        offsets.sort_unstable();
        if offsets.len() <= 2 {
            return;
        }
        let median = &offsets[offsets.len() / 2];
        for (name, offset) in clocks {
            let difference = offset.abs_diff(*median);
            if difference > MAX_CLOCK_OFFSET_MS {
                let side = if offset > median { "ahead of" } else { "behind" };
                let seconds = difference.saturating_add(500) / 1000;
                let what = format!("The clock of {name} is {seconds} s {side} those of the others");
                self.add(Warning, what, "Set it, and run NTP on that machine");
            }
        }
    }

    fn check_machines(&mut self) {
        let Self { status, survey, .. } = *self;
        for machine in &status.machines {
            let name = &machine.name;
            for (task, reason) in &machine.migrations {
                if let Some(reason) = reason {
                    let advice = "Change or delete the row that it names (`rows get`, `rows mend`), or roll out a release that gets past it";
                    self.add(
                        Critical,
                        format!("The {task} of the machine {name} is stuck: {reason}"),
                        advice,
                    );
                }
            }
            if let Some(error) = &machine.timer_error {
                let advice = "It is tried again until its command succeeds or is rejected";
                self.add(Warning, format!("In the machine {name}, {}", brief(error)), advice);
            }
        }
        for (name, timers) in survey.leader_report().iter().flat_map(|leader| &leader.timers) {
            if timers.ahead_seconds > MAX_TIME_AHEAD_SECONDS {
                let seconds = timers.ahead_seconds;
                let what = format!(
                    "The time of the machine {name} is {seconds} s ahead of the leader's clock"
                );
                self.add(
                    Warning,
                    what,
                    "If that clock is right, an earlier one was wrong: run `reset-time` for that machine",
                );
            }
        }
        for reconciler in &status.reconcilers {
            let rows = count(reconciler.failing, "row");
            let what = format!(
                "The reconciler {} fails for {rows}{}",
                reconciler.name,
                example(reconciler.error.as_deref())
            );
            self.add(
                Warning,
                what,
                "Remove the cause of the error. Each row is tried again with a back-off",
            );
        }
    }

    fn check_placements(&mut self, troubles: &[PlacementTrouble]) {
        for PlacementTrouble { placement, unplaced, failing, unowned } in troubles {
            if failing.count > 0 {
                let items = count(failing.count, "item");
                let what = format!(
                    "In the placement {placement}, tasks fail for {items}{}",
                    example(failing.example.as_deref())
                );
                self.add(
                    Warning,
                    what,
                    "Remove the cause of the error, or the item. It is tried again with a back-off",
                );
            }
            // An item that has failed everywhere has no place for that reason.
            if unplaced.count > failing.count {
                let items = count(unplaced.count, "item");
                let what = format!(
                    "In the placement {placement}, there is no place for {items}{}",
                    example(unplaced.example.as_deref())
                );
                let draining = self.status.instances.iter();
                let draining = names(draining.filter(|it| it.state == InstanceState::Draining));
                let mut advice = "Add an instance that can take it (QUORATE_CAPACITY, QUORATE_OFFERS, QUORATE_LABELS), \
                                  or change what the item asks for"
                    .to_owned();
                if !draining.is_empty() {
                    advice = format!("{advice}, or `undrain` {draining}");
                }
                self.add(Warning, what, advice);
            }
            if *unowned > 0 && failing.count == 0 && unplaced.count == 0 {
                let replicas = count(*unowned, "replica");
                let what =
                    format!("In the placement {placement}, there is no owner for {replicas}");
                let advice = format!(
                    "After a start, a failure or a restore, that takes up to a lease. If it lasts, see `owners {placement} --unsettled`"
                );
                self.add(Warning, what, advice);
            }
        }
    }

    fn check_workloads(&mut self) {
        let troubled =
            self.status.workloads.iter().filter_map(|it| Some((it, it.message.as_ref()?)));
        let troubled: Vec<_> = troubled.collect();
        let advice =
            "Read its `logs`, and apply a version that works or add an instance that can take it";
        for (workload, message) in troubled.iter().take(MAX_WORKLOADS) {
            self.add(
                Warning,
                format!("The workload {} is not as it should be: {message}", workload.name),
                advice,
            );
        }
        if troubled.len() > MAX_WORKLOADS {
            let more = count(troubled.len() - MAX_WORKLOADS, "more workload");
            self.add(
                Warning,
                format!("Likewise for {more}"),
                "The list of workloads has their reasons",
            );
        }
    }
}

fn names<'a>(instances: impl IntoIterator<Item = &'a InstanceStatus>) -> String {
    instances.into_iter().map(|it| it.name.as_str()).collect::<Vec<_>>().join(", ")
}

fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

fn example(text: Option<&str>) -> String {
    text.map(|text| format!(", such as {}", brief(text.trim_end_matches('.')))).unwrap_or_default()
}
