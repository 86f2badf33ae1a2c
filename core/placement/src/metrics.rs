//! The metrics of an instance's placements.

use crate::context::Context;
use crate::instance::Instance;
use crate::item::Item;
use quorate_metrics::{Page, Type};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

#[derive(Default)]
pub(crate) struct Counters {
    pub(crate) grants: AtomicUsize,
    pub(crate) failures: AtomicUsize,
    pub(crate) plans: AtomicUsize,
    /// As of this instance's last plan as controller.
    pub(crate) misplaced: AtomicUsize,
}

pub(crate) fn write(page: &mut Page, instance: &Instance, placements: &[Arc<Context>]) {
    let lost = instance.state.borrow().leases_lost;
    let help = "Times that this instance has lost its lease.";
    page.one("quorate_placement_leases_lost_total", Type::Counter, help, lost);
    write_resources(page, instance);
    let lease = instance.state.borrow().registered().ok().map(|lease| lease.id);
    let is_controller =
        |it: &Context| lease.is_some_and(|lease| it.view.borrow().is_controller(lease));

    let mut metric = |name: &str, help: &str, value: &dyn Fn(&Context) -> usize| {
        let kind = if name.ends_with("_total") { Type::Counter } else { Type::Gauge };
        page.head(name, kind, help);
        for placement in placements {
            page.value(name, &[("placement", &placement.name)], value(placement));
        }
    };
    metric("quorate_placement_items", "Items in the placement.", &|it| sum(it, |_| 1));
    metric("quorate_placement_unowned_replicas", "Replicas without a known owner.", &|it| {
        let counts = it.replica_counts();
        // The grants in a view that is cut off may all have ended.
        let is_stale = it.current().is_err();
        let owned = |item: &Item| if is_stale { 0 } else { item.grants.len() };
        let view = it.view.borrow();
        view.items.iter().map(|(key, item)| counts.of(key, item).saturating_sub(owned(item))).sum()
    });
    metric("quorate_placement_failing_items", "Items whose tasks have failed lately.", &|it| {
        sum(it, |item| item.error(it.instance.clock().now()).is_some().into())
    });
    metric("quorate_placement_misplaced_replicas", "Replicas that lack a suitable owner.", &|it| {
        if is_controller(it) { it.counters.misplaced.load(Relaxed) } else { 0 }
    });
    metric("quorate_placement_moves", "Planned moves in flight.", &|it| {
        sum(it, |item| item.moving.is_some().into())
    });
    metric("quorate_placement_owned_replicas", "Replicas that this instance owns.", &|it| {
        it.acquired.read().len()
    });
    metric("quorate_placement_stale", "Whether this instance is cut off.", &|it| {
        it.current().is_err().into()
    });
    metric("quorate_placement_is_controller", "Whether this instance is the controller.", &|it| {
        is_controller(it).into()
    });
    metric("quorate_placement_grants_total", "Grants that this instance has acquired.", &|it| {
        it.counters.grants.load(Relaxed)
    });
    metric("quorate_placement_task_failures_total", "Tasks that have failed here.", &|it| {
        it.counters.failures.load(Relaxed)
    });
    metric("quorate_placement_plans_total", "Plans of all items, made as controller.", &|it| {
        it.counters.plans.load(Relaxed)
    });
}

fn write_resources(page: &mut Page, instance: &Instance) {
    let offered = &instance.options.info.resources;
    if offered.is_empty() {
        return;
    }
    let held = instance.options.inventory.held();
    for (name, help, amounts) in [
        ("quorate_placement_resources_offered", "What this instance offers.", offered),
        ("quorate_placement_resources_held", "What its tasks and jobs hold of that.", &held),
    ] {
        page.head(name, Type::Gauge, help);
        for resource in offered.keys() {
            let amount = amounts.get(resource).copied().unwrap_or(0);
            page.value(name, &[("resource", resource)], amount);
        }
    }
}

fn sum(placement: &Context, count: impl Fn(&Item) -> usize) -> usize {
    let view = placement.view.borrow();
    view.items.values().filter(|item| item.row.is_some()).map(|item| count(item)).sum()
}
