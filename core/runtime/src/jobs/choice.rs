//! Ranks the instances for a job, and counts why the others cannot take it. Pure.

use crate::{InstanceInfo, Policy, Refusal};
use quorate_executor::{JobError, JobSpec};
use quorate_planner::{Planner, write_refusals};
use std::collections::BTreeMap;
use std::fmt;

pub(super) struct Choice<'a> {
    policy: &'a Policy<JobSpec>,
    job: &'a JobSpec,
    refusals: BTreeMap<Refusal, usize>,
    /// The error of the first instance that will never take the job.
    rejection: Option<JobError>,
    /// Whether another one may take it later.
    has_hope: bool,
}

impl<'a> Choice<'a> {
    pub(super) fn new(policy: &'a Policy<JobSpec>, job: &'a JobSpec) -> Self {
        Self { policy, job, refusals: BTreeMap::new(), rejection: None, has_hope: false }
    }

    /// Removes the best instance that the policy allows; of equal ones, the first. If there is none, it removes all.
    pub(super) fn take_best(&mut self, instances: &mut Vec<InstanceInfo>) -> Option<InstanceInfo> {
        let mut owners = Vec::new();
        if let Err(unplaced) = Planner::new(self.policy, instances).place(self.job, &mut owners) {
            for (refusal, count) in unplaced.reasons {
                *self.refusals.entry(refusal).or_default() += count;
            }
        }
        let Some(&Some(best)) = owners.first() else {
            instances.clear();
            return None;
        };
        Some(instances.remove(best))
    }

    /// Counts an instance that may take the job later.
    pub(super) fn postpone(&mut self, reason: &str) {
        self.has_hope = true;
        self.refuse(reason);
    }

    /// Counts an instance that has refused the job for its settings.
    pub(super) fn reject(&mut self, error: JobError) {
        self.refuse("refused its settings");
        self.rejection.get_or_insert(error);
    }

    /// The error with which the job fails now, if waiting would not help.
    pub(super) fn rejection(&self) -> Option<JobError> {
        if self.has_hope { None } else { self.rejection.clone() }
    }

    pub(super) fn refuse(&mut self, reason: &str) {
        *self.refusals.entry(reason.into()).or_default() += 1;
    }
}

impl fmt::Display for Choice<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "0/{} serving instances are available", self.refusals.values().sum::<usize>())?;
        write_refusals(f, &self.refusals)
    }
}

pub(super) fn has_labels(job: &JobSpec, instance: &InstanceInfo) -> Result<(), Refusal> {
    if job.required_labels.iter().all(|(key, value)| instance.labels.get(key) == Some(value)) {
        return Ok(());
    }
    Err("lacked a required label".into())
}

/// Sorts instances by their loads in proportion to their capacities. One without a capacity counts as the largest.
pub(super) fn by_load(mut loads: Vec<(InstanceInfo, u64)>) -> Vec<InstanceInfo> {
    let largest = loads.iter().filter_map(|(instance, _)| instance.capacity).max().unwrap_or(1);
    let share = |(instance, load): &(InstanceInfo, u64)| {
        *load as f64 / instance.capacity.unwrap_or(largest).max(1) as f64
    };
    loads.sort_by(|a, b| share(a).total_cmp(&share(b)));
    // The planner does not know these loads, and would prefer the larger instance.
    let without_capacity = |(mut instance, _): (InstanceInfo, u64)| {
        instance.capacity = None;
        instance
    };
    loads.into_iter().map(without_capacity).collect()
}
