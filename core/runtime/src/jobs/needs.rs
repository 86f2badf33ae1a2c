//! What a job holds of its instance's resources. Pure.

use crate::{InstanceInfo, Policy};
use quorate_executor::JobSpec;
use quorate_planner::unstable::{Amounts, CPU, MEMORY, too_little};

/// The account of all pools in an instance's inventory.
pub(super) const ACCOUNT: &str = "jobs";

/// A job needs the CPU and the memory to which it is limited.
fn of_limits(job: &JobSpec) -> Amounts {
    let limits = job.resources.effective();
    let limits = [(CPU, limits.cpu_milli), (MEMORY, limits.memory_bytes)].into_iter();
    limits.filter_map(|(resource, limit)| Some((resource.to_owned(), limit?))).collect()
}

/// What the application's policy says, and the limits for the resources that it does not name.
pub(super) fn of(policy: &Policy<JobSpec>, job: &JobSpec) -> Amounts {
    let mut needs = of_limits(job);
    needs.extend(policy.needs_of(job));
    needs
}

/// Replaces a policy's needs by a filter for the instances that offer enough. The planner does not
/// know what they hold, and would prefer the largest.
pub(super) fn as_filter(policy: Policy<JobSpec>) -> Policy<JobSpec> {
    let original = policy.clone();
    policy.needs(|_| Amounts::new()).filter(move |job: &JobSpec, instance: &InstanceInfo| {
        let needs = of(&original, job);
        let lacking = needs.iter().find(|(resource, amount)| {
            instance.limit_of(resource).is_some_and(|limit| limit < **amount)
        });
        lacking.map_or(Ok(()), |(resource, _)| Err(too_little(resource)))
    })
}
