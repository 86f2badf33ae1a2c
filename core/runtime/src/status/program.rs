//! Finds the problems that lie in the application's program: what does nothing, and what will soon be refused. Pure.

use super::report::brief;
use super::survey::Survey;
use super::{Problem, Severity};

/// The most problems of one kind.
const MAX_PROBLEMS: usize = 10;

pub(super) fn problems(survey: &Survey) -> Vec<Problem> {
    let mut problems = missing_reconcilers(survey);
    for (policy, other) in survey.findings.policies.iter().take(MAX_PROBLEMS) {
        problems.push(warning(
            format!("The policy for the {policy} differs between {} and {other}", survey.own.name),
            "Only the policy of the instance that plans counts. Outside of a rollout, give all instances the same",
        ));
    }
    for (what, advice) in survey.findings.of_workloads.iter().take(MAX_PROBLEMS) {
        problems.push(warning(what.clone(), advice));
    }
    for (machine, used, budget) in &survey.findings.key_usage {
        if *used > budget / 5 * 4 {
            problems.push(warning(
                format!(
                    "The idempotency keys of the machine {machine} take {} of {} KiB, and new ones are refused beyond that",
                    used >> 10,
                    budget >> 10
                ),
                "Raise the `quota`, or lower the machine's `IDEMPOTENCY_KEY_RETENTION`",
            ));
        }
    }
    if let Some(leader) = survey.leader_report().filter(|it| !it.dropped_fields.is_empty()) {
        problems.push(warning(
            format!(
                "Cluster version 7 is held back, because rows have fields that this release does not know: {}",
                brief(&leader.dropped_fields.join(", "))
            ),
            "Roll out a release that names them in `Schema::removed_fields`. Until then, commands cannot rewrite these rows",
        ));
    }
    problems
}

fn missing_reconcilers(survey: &Survey) -> Vec<Problem> {
    let Some(leader) = survey.leader_report() else { return Vec::new() };
    let Some(running) = &leader.started_reconcilers else { return Vec::new() };
    // A report is more recent than what its instance has published.
    let mut started = survey.findings.reconcilers.clone();
    started.retain(|_, instance| survey.reports().all(|report| report.name != *instance));
    for report in survey.reports() {
        started.extend(
            report
                .started_reconcilers
                .iter()
                .flatten()
                .map(|name| (name.clone(), report.name.clone())),
        );
    }
    let missing = started.iter().filter(|(name, _)| !running.contains(*name)).take(MAX_PROBLEMS);
    let problem = |(name, instance)| {
        warning(
            format!(
                "The reconciler {name} runs nowhere: {instance} has started it, but the leader {} has not",
                leader.name
            ),
            "Start it on every instance that may lead, or give the others `may_lead(false)`",
        )
    };
    missing.map(problem).collect()
}

fn warning(what: String, advice: &str) -> Problem {
    Problem { severity: Severity::Warning, what, advice: advice.to_owned() }
}
