//! Turns changes into keys. A change on which the reconciler's own function panics is mapped again later.

use super::Driver;
use crate::{CacheChange, Error, Snapshot, Update, Watch};
use quorate_resources::{Metadata, Object};
use quorate_seams::Monotonic;
use quorate_types::ObjectKey;
use quorate_workqueue::{Wake, Workers};
use std::collections::BTreeMap;
use std::time::Duration;

/// The waits double from one second on, so a change is kept for 17 minutes.
const MAX_RETRIES: u32 = 10;

pub(super) struct Mapper<'a> {
    driver: &'a Driver,
    watches: &'a [Watch],
    /// Changes with their numbers of failures, by when they are due.
    failed: BTreeMap<Monotonic, Vec<(&'a Watch, CacheChange, u32)>>,
}

impl<'a> Mapper<'a> {
    pub(super) fn new(driver: &'a Driver, watches: &'a [Watch]) -> Self {
        Self { driver, watches, failed: BTreeMap::new() }
    }

    pub(super) fn enqueue(&mut self, workers: &mut Workers<ObjectKey, Error>, update: &Update) {
        for change in update.changes.iter() {
            for watch in self.watches.iter().filter(|it| it.concerns(&change.kind)) {
                for key in self.keys(watch, &update.snapshot, change, 0) {
                    workers.wake(key, |key| wake(key, change));
                }
            }
        }
    }

    pub(super) fn next_retry(&self) -> Option<Monotonic> {
        self.failed.keys().next().copied()
    }

    /// Maps the changes that are due first.
    pub(super) fn retry(&mut self, workers: &mut Workers<ObjectKey, Error>) {
        let snapshot = self.driver.cache.snapshot();
        for (watch, change, failures) in
            self.failed.pop_first().into_iter().flat_map(|(_, due)| due)
        {
            self.keys(watch, &snapshot, &change, failures)
                .into_iter()
                .for_each(|key| workers.add(key));
        }
    }

    fn keys(
        &mut self,
        watch: &'a Watch,
        snapshot: &Snapshot,
        change: &CacheChange,
        failures: u32,
    ) -> Vec<ObjectKey> {
        let call =
            self.driver.runner.guard("Watch::map").on(&change.key.name).stuck_after(Duration::MAX);
        call.run(|| watch.keys(snapshot, change)).unwrap_or_else(|_| {
            self.driver.runner.count_panic();
            if failures < MAX_RETRIES {
                let due =
                    self.driver.objects.seams().clock.now() + Duration::from_secs(1 << failures);
                self.failed.entry(due).or_default().push((watch, change.clone(), failures + 1));
            }
            Vec::new()
        })
    }
}

fn wake(key: &ObjectKey, change: &CacheChange) -> Wake {
    let versions = change.old.as_deref().zip(change.new.as_deref());
    if change.key == *key && versions.is_some_and(only_status_differs) {
        Wake::of_status(change.revision)
    } else {
        Wake::at(change.revision)
    }
}

fn only_status_differs((old, new): (&Object, &Object)) -> bool {
    fn watched(it: &Metadata) -> impl PartialEq + '_ {
        (
            &it.uid,
            &it.labels,
            &it.annotations,
            &it.finalizers,
            &it.owner_references,
            &it.deletion_timestamp,
        )
    }
    let mut names = old.body.keys().chain(new.body.keys());
    watched(&old.metadata) == watched(&new.metadata)
        && names.all(|name| name == "status" || old.body.get(name) == new.body.get(name))
}
