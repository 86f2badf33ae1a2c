//! The type [`Workload`].

use super::Rollout;
use quorate_cron::Schedule;
use quorate_executor::{JobSpec, is_plain_name};
use quorate_planner::unstable::{CPU, MEMORY};
use quorate_supervisor::{Program, RestartPolicy};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

const MAX_NAME_BYTES: usize = 63;
const MAX_REPLICAS: u32 = 10_000;
const DEADLINES: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_hours(365 * 24);

/// What is to run in the cluster under one name: a service, a batch job or a cron job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[must_use = "a workload runs only through `Workloads::apply`"]
pub struct Workload {
    name: String,
    pub(super) kind: Kind,
    pub(super) program: Program,
    pub(super) needs: BTreeMap<String, u64>,
    /// Set if it runs at most once.
    pub(super) deadline: Option<Duration>,
    pub(super) replace_after: Duration,
    pub(super) replicas: u32,
    pub(super) tries: u32,
    pub(super) rollout: Rollout,
    time_zone: Option<String>,
    labels: BTreeMap<String, String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Kind {
    Service,
    Batch,
    Cron(String),
}

impl Workload {
    /// A program that is restarted after every exit. The name has 1 to 63 letters, digits, `-`, `_` and `.`.
    pub fn service(name: impl Into<String>, program: impl Into<Program>) -> Self {
        Self::new(name.into(), Kind::Service, program.into().restart(RestartPolicy::Always))
    }

    /// A program that runs until it has succeeded, or has used up its [`tries`](Self::tries).
    pub fn batch(name: impl Into<String>, program: impl Into<Program>) -> Self {
        Self::new(name.into(), Kind::Batch, program.into().restart(RestartPolicy::Never))
    }

    /// A batch job that runs on a schedule, such as `30 9 * * mon-fri`, `@hourly` or `@every 90s`. Runs do not overlap,
    /// and of several missed times only the latest is made up for.
    pub fn cron(
        name: impl Into<String>,
        schedule: impl Into<String>,
        program: impl Into<Program>,
    ) -> Self {
        Self { kind: Kind::Cron(schedule.into()), ..Self::batch(name, program) }
    }

    /// How many copies of a service run; 1 by default.
    pub fn replicas(self, replicas: u32) -> Self {
        Self { replicas, ..self }
    }

    /// How a service is updated.
    pub fn rollout(self, rollout: Rollout) -> Self {
        Self { rollout, ..self }
    }

    /// How often a batch job, or each run of a cron job, is started before it counts as failed; once by default.
    pub fn tries(self, tries: u32) -> Self {
        Self { tries, ..self }
    }

    /// The time zone of a cron job's schedule, such as `Europe/Berlin`; UTC by default.
    pub fn time_zone(self, name: impl Into<String>) -> Self {
        Self { time_zone: Some(name.into()), ..self }
    }

    /// Reserves an amount of a resource that instances [offer](crate::InstanceBuilder::offer), for each replica. By
    /// default it needs as much `cpu` and `memory` as its job is limited to.
    pub fn needs(mut self, resource: impl Into<String>, amount: u64) -> Self {
        self.needs.insert(resource.into(), amount);
        self
    }

    /// Adds a label, for your filters and scores.
    pub fn label(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.labels.insert(key.into(), value.into());
        self
    }

    /// How long an instance may be gone before its replicas are started elsewhere too; 30 seconds by default. The time
    /// counts from the end of its lease, or from its shutdown.
    pub fn replace_after(self, replace_after: Duration) -> Self {
        Self { replace_after, ..self }
    }

    /// Makes sure that no replica runs twice at the same time. Its executor kills it this long after its instance has
    /// last heard from the leader, even if the instance is dead. It is replaced when its end is confirmed, or once its
    /// instance has been gone for 1.2 times this time and 5 seconds.
    ///
    /// Choose it well above the time that a restart of an instance or an election takes.
    pub fn at_most_once(self, deadline: Duration) -> Self {
        Self { deadline: Some(deadline), ..self }
    }

    /// Its name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The settings of its job.
    #[must_use]
    pub fn job(&self) -> &JobSpec {
        self.program.job()
    }

    /// Its labels.
    #[must_use]
    pub fn labels(&self) -> &BTreeMap<String, String> {
        &self.labels
    }

    fn new(name: String, kind: Kind, program: Program) -> Self {
        let limits = program.job().resources.effective();
        let limits = [(CPU, limits.cpu_milli), (MEMORY, limits.memory_bytes)];
        Self {
            name,
            kind,
            program,
            needs: limits
                .into_iter()
                .filter_map(|(name, limit)| Some((name.to_owned(), limit?)))
                .collect(),
            deadline: None,
            replace_after: Duration::from_secs(30),
            replicas: 1,
            tries: 1,
            rollout: Rollout::new(),
            time_zone: None,
            labels: BTreeMap::new(),
        }
    }

    /// Whether the allocations of one can stay when it is changed to the other.
    pub(super) fn runs_like(&self, other: &Self) -> bool {
        (&self.program, &self.needs, self.deadline)
            == (&other.program, &other.needs, other.deadline)
    }

    /// `None` unless it is a cron job.
    pub(super) fn schedule(&self) -> Option<Result<Schedule, quorate_cron::ScheduleError>> {
        let Kind::Cron(text) = &self.kind else { return None };
        Some(Schedule::parse(text, self.time_zone.as_deref()))
    }

    pub(super) fn has_schedule_of(&self, other: &Self) -> bool {
        (&self.kind, &self.time_zone) == (&other.kind, &other.time_zone)
    }

    /// Why it cannot be applied at this time, in seconds since the Unix epoch.
    pub(super) fn fault(&self, now: i64) -> Option<String> {
        if !is_plain_name(&self.name, MAX_NAME_BYTES) {
            let allowed = "letters, digits, '-', '_' and '.', and not begin with '.'";
            Some(format!("its name must have 1 to {MAX_NAME_BYTES} {allowed}"))
        } else if self.replicas > MAX_REPLICAS {
            Some(format!("it may have at most {MAX_REPLICAS} replicas"))
        } else if self.kind != Kind::Service && self.replicas != 1 {
            Some("only a service has replicas".to_owned())
        } else if self.kind == Kind::Service && self.tries != 1 {
            Some("a service is always restarted, so it has no `tries`".to_owned())
        } else if self.tries == 0 {
            Some("it needs at least one try".to_owned())
        } else if self.time_zone.is_some() && !matches!(self.kind, Kind::Cron(_)) {
            Some("only a cron job has a time zone".to_owned())
        } else if self.deadline.is_some_and(|deadline| !DEADLINES.contains(&deadline)) {
            Some("the deadline of `at_most_once` must be between a second and a year".to_owned())
        } else if self.needs.contains_key("") {
            Some("it needs a resource without a name".to_owned())
        } else if let Some(Err(error)) = self.schedule() {
            Some(error.to_string())
        } else if self
            .schedule()
            .and_then(Result::ok)
            .is_some_and(|it| it.next_after(now).is_none())
        {
            Some("its schedule names a day that never comes".to_owned())
        } else {
            self.program.fault()
        }
    }
}
