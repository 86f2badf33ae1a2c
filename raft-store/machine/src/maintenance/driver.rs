//! Proposes the steps of maintenance. Between them it waits for a deadline or a watch, so a machine
//! at rest causes neither reads nor writes.

use super::{Maintenance, Report};
use crate::apply::Registered;
use crate::time::Timestamp;
use crate::versions::Versions;
use crate::wire::Outcome;
use crate::{Error, Machines, Proposer};
use futures::future::{BoxFuture, join_all};
use futures::stream::{self, StreamExt};
use quorate_seams::SharedClock;
use quorate_store::{
    Error as StoreError, EventKind, KeyRange, RangeRequest, SharedStore, WatchRequest, WatchStream,
};
use quorate_types::Revision;
use std::sync::Arc;
use std::time::Duration;

/// The pause after a step that the store has not taken.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// A lasting failure is logged this often.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// A long wait looks at the wall clock this often, because that may have been set.
const CLOCK_INTERVAL: Duration = Duration::from_secs(60);

impl Machines {
    /// Maintains all machines until it is dropped. It should run only on the leader.
    pub(crate) fn maintain(
        &self,
        store: &SharedStore,
        proposer: &Arc<dyn Proposer>,
    ) -> BoxFuture<'static, ()> {
        let mut drivers = Vec::new();
        for machine in &self.all {
            for command in [Maintenance::Timers, Maintenance::Schema] {
                let driver = Driver {
                    machine: Arc::clone(machine),
                    command,
                    store: Arc::clone(store),
                    proposer: Arc::clone(proposer),
                    clock: self.clock(),
                };
                drivers.push(driver.run());
            }
        }
        Box::pin(async move {
            join_all(drivers).await;
        })
    }
}

struct Driver {
    machine: Arc<Registered>,
    command: Maintenance,
    store: SharedStore,
    proposer: Arc<dyn Proposer>,
    clock: SharedClock,
}

impl Driver {
    async fn run(self) {
        let mut quiet_until = self.clock.now();
        while let Err(error) = self.drive().await {
            if !error.is_transient() && self.clock.now() >= quiet_until {
                let machine = self.machine.name;
                tracing::warn!(machine, %error, "cannot fire timers, build indexes or migrate");
                quiet_until = self.clock.now() + WARNING_INTERVAL;
            }
            self.clock.sleep(RETRY_INTERVAL).await;
        }
    }

    async fn drive(&self) -> Result<(), Error> {
        let machine = self.machine.name;
        if !self.is_needed().await? {
            return Ok(());
        }
        self.activation().await?;
        loop {
            let (revision, answer) = self.proposer.propose(machine, self.command.encode()).await?;
            let report = Report::decode(machine, &Outcome(answer))?;
            if let Some(first) = report.failures.first() {
                tracing::error!(machine, failures = report.failures.len(), "{first}");
            }
            if report.next != Some(Timestamp::EPOCH) {
                self.wait(revision, report.next).await?;
            }
        }
    }

    async fn is_needed(&self) -> Result<bool, StoreError> {
        let Registered { schema, keys, .. } = &*self.machine;
        match self.command {
            Maintenance::Timers => Ok(!schema.timers.is_empty()),
            Maintenance::Schema if !schema.is_empty() => Ok(true),
            // Another release may have left indexes to drop.
            Maintenance::Schema => {
                let catalog = RangeRequest::key(keys.catalog.clone()).count_only();
                Ok(self.store.range(catalog).await?.count > 0)
            }
        }
    }

    /// Waits until all members have the machine.
    async fn activation(&self) -> Result<(), StoreError> {
        loop {
            let versions = Versions::read(&*self.store).await?;
            if versions.active(self.machine.name) > 0 {
                return Ok(());
            }
            versions.changed(&*self.store).await?;
        }
    }

    /// Waits until a timer is due, or the catalog or the active version changes after `revision`.
    async fn wait(
        &self,
        revision: Revision,
        mut next: Option<Timestamp>,
    ) -> Result<(), StoreError> {
        let Registered { schema, keys, .. } = &*self.machine;
        let mut changes = self.watch(revision.next()).await?;
        loop {
            let batch = tokio::select! {
                biased;
                () = self.sleep_until(next) => return Ok(()),
                batch = changes.next() => batch,
            };
            let batch = batch.ok_or_else(|| StoreError::unavailable("the watch has ended"))??;
            for event in batch.events.iter() {
                let key = &event.kv.key;
                if !key.starts_with(&keys.timer_queues) {
                    return Ok(());
                }
                let deadline = schema.timers.iter().find_map(|timer| timer.queued_at(key));
                next = next.into_iter().chain(deadline).min();
            }
        }
    }

    async fn watch(&self, from: Revision) -> Result<WatchStream, StoreError> {
        let keys = &self.machine.keys;
        let mut ranges =
            vec![KeyRange::Key(keys.catalog.clone()), KeyRange::Key(keys.active.clone().into())];
        if self.command == Maintenance::Timers {
            ranges.push(KeyRange::prefix(keys.timer_queues.clone()));
        }
        // `SelectAll` polls in the order of waking, which a simulation cannot replay.
        let mut watches = stream::empty().boxed();
        for range in ranges {
            let request = WatchRequest::new(range).from(from).without(EventKind::Delete);
            watches = stream::select(watches, self.store.watch(request).await?).boxed();
        }
        Ok(watches)
    }

    async fn sleep_until(&self, deadline: Option<Timestamp>) {
        let Some(deadline) = deadline else { return std::future::pending().await };
        loop {
            let now = self.clock.now();
            let left = deadline - Timestamp::from(self.clock.wall());
            if left.is_zero() {
                return;
            }
            self.clock.sleep_until(now + left.min(CLOCK_INTERVAL)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Schema, State, StateMachine, Timer};
    use bytes::Bytes;
    use quorate_macros::async_impl;
    use quorate_seams::{ManualClock, Seams, spawn};
    use quorate_store::MemoryStore;
    use std::sync::atomic::{AtomicUsize, Ordering};

    const HOUR: Duration = Duration::from_hours(1);
    const ALARM: Timer<u32> = Timer::new("alarm");

    /// Sets an alarm for some hours from now.
    struct Alarms;

    impl StateMachine for Alarms {
        const NAME: &'static str = "alarms";
        type Command = Option<u32>;
        type Response = ();
        type Rejection = ();
        type Value = ();

        fn schema(schema: &mut Schema<Self>) {
            schema.timer(ALARM, |_| None);
        }

        fn apply(&self, state: &mut State<'_>, hours: Option<u32>) -> Result<(), ()> {
            if let Some(hours) = hours {
                state.timer(ALARM).set(&hours, state.now() + hours * HOUR);
            }
            Ok(())
        }
    }

    #[derive(Debug)]
    struct Counting {
        proposer: Arc<dyn Proposer>,
        steps: Arc<AtomicUsize>,
    }

    #[async_impl]
    impl Proposer for Counting {
        async fn propose(
            &self,
            name: &str,
            command: Bytes,
        ) -> Result<(Revision, Bytes), StoreError> {
            self.steps.fetch_add(1, Ordering::Relaxed);
            self.proposer.propose(name, command).await
        }
    }

    #[tokio::test]
    async fn a_step_is_proposed_only_when_a_timer_is_due() {
        let clock = ManualClock::new();
        let store: SharedStore = MemoryStore::new(clock.clone());
        let mut machines = Machines::default();
        machines.add(Alarms);
        machines.set_clock(clock.clone());
        let proposer = machines.in_memory(store.clone()).await.unwrap();
        let alarms = machines.client::<Alarms>(store.clone(), proposer.clone(), &Seams::system());
        let alarms = alarms.unwrap();
        let steps = Arc::default();
        let counting: Arc<dyn Proposer> =
            Arc::new(Counting { proposer, steps: Arc::clone(&steps) });
        let _drivers = spawn(machines.maintain(&store, &counting));
        // There is one thread and no I/O, so all other tasks come to rest while this one yields.
        let steps_in_an_hour = async || {
            clock.advance(HOUR);
            for _ in 0..50 {
                tokio::task::yield_now().await;
            }
            steps.swap(0, Ordering::Relaxed)
        };
        assert_eq!(steps_in_an_hour().await, 2, "one of each kind at the start");

        for hours in [4, 2] {
            alarms.execute(Some(hours)).await.unwrap().unwrap();
        }
        for expected in [0, 1, 0, 1, 0, 0] {
            assert_eq!(steps_in_an_hour().await, expected);
        }
    }
}
