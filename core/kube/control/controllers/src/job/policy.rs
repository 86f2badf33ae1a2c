//! How `podFailurePolicy` treats the failure of a pod.

use quorate_kinds::{Job, Pod, PodFailurePolicyRule};
use quorate_resources::{Object, Typed};
use std::sync::Arc;

/// The action for a failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum FailureAction {
    /// It counts towards the back-off limit.
    Count,
    /// It does not count.
    Ignore,
    /// The job fails, for this reason.
    FailJob(String),
    /// The completion index fails.
    FailIndex,
}

/// The action of the first rule that matches.
pub(super) fn failure_action(job: &Job, pod: &Arc<Object>) -> FailureAction {
    let policy = job.spec.as_ref().and_then(|spec| spec.pod_failure_policy.as_ref());
    let Some(policy) = policy else { return FailureAction::Count };
    let Ok(pod) = Typed::<Pod>::decode(Arc::clone(pod)) else { return FailureAction::Count };
    for (at, rule) in policy.rules.iter().enumerate() {
        let Some(what) = by_exit_code(rule, &pod).or_else(|| by_condition(rule, &pod)) else {
            continue;
        };
        return match rule.action.as_str() {
            "FailJob" => {
                FailureAction::FailJob(format!("{what} matching FailJob rule at index {at}"))
            }
            "FailIndex" => FailureAction::FailIndex,
            "Ignore" => FailureAction::Ignore,
            _ => FailureAction::Count,
        };
    }
    FailureAction::Count
}

fn by_exit_code(rule: &PodFailurePolicyRule, pod: &Typed<Pod>) -> Option<String> {
    let wanted = rule.on_exit_codes.as_ref()?;
    let status = pod.status.as_ref()?;
    let all = status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
    let mut ends = all.filter_map(|one| {
        let ended = one.state.as_ref()?.terminated.as_ref()?;
        (ended.exit_code != 0).then_some((one.name.as_str(), ended.exit_code))
    });
    let fits = |(container, code): &(&str, i32)| {
        let named = wanted.container_name.as_deref().is_none_or(|own| own == *container);
        named && wanted.values.contains(code) == (wanted.operator == "In")
    };
    let (container, code) = ends.find(fits)?;
    let key = pod.object.key();
    Some(format!("Container {container} for pod {key} failed with exit code {code}"))
}

fn by_condition(rule: &PodFailurePolicyRule, pod: &Typed<Pod>) -> Option<String> {
    let conditions = pod.status.as_ref()?.conditions.as_ref()?;
    let wanted = rule.on_pod_conditions.as_ref()?;
    let found = wanted.iter().find(|wanted| {
        let status = wanted.status.as_deref().unwrap_or("True");
        conditions.iter().any(|one| one.type_ == wanted.type_ && one.status == status)
    })?;
    Some(format!("Pod {} has condition {}", pod.object.key(), found.type_))
}
