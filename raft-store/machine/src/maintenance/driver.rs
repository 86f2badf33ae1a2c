//! Proposes the steps of maintenance. Between them it waits for a deadline or a watch, so a machine
//! at rest causes neither reads nor writes, unless its time is ahead of the clock.

use super::monitor::Monitor;
use super::{Forecast, Maintenance, Report};
use crate::apply::Registered;
use crate::pace::MachineTime;
use crate::schema::check_indexes;
use crate::time::Timestamp;
use crate::versions::Versions;
use crate::wire::Outcome;
use crate::{Error, Machines, Proposer, cluster_version};
use futures::future::{BoxFuture, join_all};
use futures::stream::{self, StreamExt};
use quorate_metrics::printable;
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
/// A wait looks at the wall clock, because that may have been set: often at first, then less so.
const MIN_CLOCK_INTERVAL: Duration = Duration::from_secs(1);
const MAX_CLOCK_INTERVAL: Duration = Duration::from_secs(60);

impl Machines {
    /// Maintains all machines until it is dropped. It should run only on the leader. `decrypting` is the same
    /// store with plain values.
    pub(crate) fn maintain(
        &self,
        store: &SharedStore,
        decrypting: &SharedStore,
        proposer: &Arc<dyn Proposer>,
    ) -> BoxFuture<'static, ()> {
        let mut drivers = Vec::new();
        for machine in &self.all {
            for command in [Maintenance::Timers, Maintenance::Schema] {
                let monitor = || self.monitors.add(machine.name, self.clock());
                let driver = Driver {
                    machine: Arc::clone(machine),
                    command,
                    store: Arc::clone(store),
                    decrypting: Arc::clone(decrypting),
                    proposer: Arc::clone(proposer),
                    clock: self.clock(),
                    monitor: (command == Maintenance::Timers).then(monitor),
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
    decrypting: SharedStore,
    proposer: Arc<dyn Proposer>,
    clock: SharedClock,
    /// The driver of the timers also looks after the machine's time.
    monitor: Option<Arc<Monitor>>,
}

impl Driver {
    async fn run(self) {
        let mut quiet_until = self.clock.now();
        while let Err(error) = self.drive().await {
            if !error.is_transient() && self.clock.now() >= quiet_until {
                let machine = self.machine.name;
                tracing::warn!(machine, error = %printable(&error), "cannot fire timers, build indexes or migrate");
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
        self.check_indexes().await?;
        loop {
            let (revision, report) = self.step(self.command).await?;
            if let Some(first) = report.failures.first() {
                tracing::error!(machine, failures = report.failures.len(), "{}", printable(first));
                if let Some(monitor) = &self.monitor {
                    monitor.after_failure(first);
                }
            }
            let forecast = Forecast::new(report.time, self.clock.now());
            if let Some(monitor) = &self.monitor {
                monitor.after_step(forecast);
                if report.is_resetting {
                    self.step(Maintenance::Shift).await?;
                    continue;
                }
            }
            if report.next != Some(Timestamp::EPOCH) {
                if self.command == Maintenance::Schema && self.check_indexes().await? {
                    continue;
                }
                self.wait(revision, report.next, forecast).await?;
            }
        }
    }

    async fn check_indexes(&self) -> Result<bool, Error> {
        check_indexes(&*self.decrypting, Some(&*self.proposer), &self.machine).await
    }

    async fn step(&self, command: Maintenance) -> Result<(Revision, Report), Error> {
        let (revision, answer) = self.proposer.propose(self.machine.name, command.encode()).await?;
        Ok((revision, Report::decode(self.machine.name, &Outcome(answer))?))
    }

    async fn is_needed(&self) -> Result<bool, StoreError> {
        let Registered { schema, keys, .. } = &*self.machine;
        if self.command == Maintenance::Timers {
            if schema.timers.is_empty() {
                self.first_time().await?;
            }
            return Ok(true);
        }
        // Another release may have left indexes or tombstones to drop.
        let catalog = RangeRequest::key(keys.catalog.clone()).count_only();
        let tombstones = RangeRequest::prefix(keys.tombstones.clone()).keys_only().limit(1);
        Ok(!schema.is_empty()
            || self.store.range(catalog).await?.count > 0
            || !self.store.page(tombstones).await?.kvs.is_empty())
    }

    /// Waits until a command has read the time.
    async fn first_time(&self) -> Result<(), StoreError> {
        let key = &self.machine.keys.time;
        let stored = self.store.range(RangeRequest::key(key.clone()).count_only()).await?;
        if stored.count > 0 {
            return Ok(());
        }
        let request = WatchRequest::new(KeyRange::Key(key.clone())).from(stored.revision.next());
        let mut changes = self.store.watch(request).await?;
        while changes.next().await.ok_or_else(watch_ended)??.events.is_empty() {}
        Ok(())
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

    /// Waits until a timer or the time needs a step, or until the catalog, the active version or a
    /// reset changes after `revision`.
    async fn wait(
        &self,
        revision: Revision,
        mut next: Option<Timestamp>,
        mut forecast: Forecast,
    ) -> Result<(), StoreError> {
        let Registered { schema, keys, .. } = &*self.machine;
        let mut changes = self.watch(revision.next()).await?;
        loop {
            let batch = tokio::select! {
                biased;
                () = self.sleep_until(next, forecast) => return Ok(()),
                batch = changes.next() => batch,
            };
            let batch = batch.ok_or_else(watch_ended)??;
            for event in batch.events.iter() {
                let key = &event.kv.key;
                if let Some(monitor) = &self.monitor
                    && *key == keys.time
                {
                    forecast.stored = MachineTime::decode(event.kv.value.clone());
                    monitor.after_write(forecast.stored);
                    continue;
                }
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
            ranges.extend([keys.time.clone(), keys.reset.clone()].map(KeyRange::Key));
        } else {
            // An index with another function is built again only from that version on.
            ranges.push(KeyRange::Key(cluster_version::KEY.into()));
        }
        // `SelectAll` polls in the order of waking, which a simulation cannot replay.
        let mut watches = stream::empty().boxed();
        for range in ranges {
            let request = WatchRequest::new(range).from(from).without(EventKind::Delete);
            watches = stream::select(watches, self.store.watch(request).await?).boxed();
        }
        Ok(watches)
    }

    async fn sleep_until(&self, deadline: Option<Timestamp>, forecast: Forecast) {
        let watches_time = self.monitor.is_some() && forecast.stored != MachineTime::default();
        if deadline.is_none() && !watches_time {
            return std::future::pending().await;
        }
        let start = self.clock.now();
        loop {
            let now = self.clock.now();
            let wall = self.clock.wall();
            let due = deadline.map(|deadline| forecast.until(deadline, wall, now));
            let check = if watches_time { forecast.until_check(wall, now) } else { None };
            let interval = (now - start).clamp(MIN_CLOCK_INTERVAL, MAX_CLOCK_INTERVAL);
            let pause = due.into_iter().chain(check).fold(interval, Duration::min);
            if pause.is_zero() {
                return;
            }
            self.clock.sleep_until(now + pause).await;
        }
    }
}

fn watch_ended() -> StoreError {
    StoreError::unavailable("the watch has ended")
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
                state.timer(ALARM).set_after(&hours, hours * HOUR);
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
        let _drivers = spawn(machines.maintain(&store, &store, &counting));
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
