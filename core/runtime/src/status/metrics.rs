//! The metrics that come from the parts of a status. They take no request to another instance.

use super::report::Report;
use super::{InstanceState, Monitor, work};
use quorate_metrics::{Page, Type};
use std::collections::BTreeMap;

const WORKLOAD_STATES: [&str; 5] = ["progressing", "ready", "succeeded", "failed", "removing"];

impl Monitor {
    pub(crate) async fn write_metrics(&self, page: &mut Page) {
        let subject = self.subject();
        let Some(instance) = &subject.instance else { return };
        let report = Report::of(&subject);
        write_instances(page, &report);
        if let Some(membership) = &subject.membership {
            let help = "Instances that should vote.";
            page.one("quorate_wanted_voters", Type::Gauge, help, membership.wanted_voters);
        }
        if !report.is_leader {
            return;
        }
        if let Some(tolerance) = report.failure_tolerance() {
            let help = "Voters that answer the leader.";
            page.one("quorate_live_voters", Type::Gauge, help, report.live_voters());
            let help = "How many more voters may fail at once.";
            page.one("quorate_failure_tolerance", Type::Gauge, help, tolerance);
        }
        let reconcilers = report.reconcilers.iter().map(|it| (it.name.as_str(), it.failing));
        let help = "Rows for which the last call of a reconciler has failed.";
        gauges(page, "quorate_reconcile_failing_rows", help, "controller", reconcilers);
        let timers =
            report.timers.iter().map(|(name, it)| (name.as_str(), it.error.iter().count()));
        let help = "Whether a timer has failed lately.";
        gauges(page, "quorate_machine_timers_failing", help, "machine", timers);

        let machines = work::machines(instance).await;
        let stuck =
            machines.iter().map(|it| (it.name.as_str(), it.migrations.values().flatten().count()));
        let help = "Migrations and builds of indexes that are stuck.";
        gauges(page, "quorate_machine_stuck_migrations", help, "machine", stuck);

        let workloads = work::workloads(instance);
        if !workloads.is_empty() {
            let count = |state| (state, workloads.iter().filter(|it| it.state == state).count());
            gauges(
                page,
                "quorate_workloads",
                "Workloads, by state.",
                "state",
                WORKLOAD_STATES.map(count),
            );
            let troubled = workloads.iter().filter(|it| it.message.is_some()).count();
            let help = "Workloads that say why they are not as they should be.";
            page.one("quorate_workloads_in_trouble", Type::Gauge, help, troubled);
        }
    }
}

/// The page of an instance that has not started, or has stopped.
pub(super) fn without_instance() -> String {
    let mut page = Page::default();
    page.one(
        "quorate_instance_has_leader",
        Type::Gauge,
        "Whether the instance reaches a leader.",
        0,
    );
    page.into_text()
}

fn write_instances(page: &mut Page, report: &Report) {
    if !report.is_current {
        return;
    }
    let count = |state| report.instances.iter().filter(|it| it.state == state).count();
    let counts = BTreeMap::from([
        ("live", count(InstanceState::Live)),
        ("draining", count(InstanceState::Draining)),
        ("lost", count(InstanceState::Lost)),
    ]);
    let help = "Instances that have a lease, and those that were lost within the last hour.";
    gauges(page, "quorate_instances", help, "state", counts);
}

fn gauges<'a>(
    page: &mut Page,
    name: &str,
    help: &str,
    label: &str,
    values: impl IntoIterator<Item = (&'a str, usize)>,
) {
    page.head(name, Type::Gauge, help);
    for (key, value) in values {
        page.value(name, &[(label, key)], value);
    }
}
