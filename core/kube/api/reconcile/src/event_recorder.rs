//! Records events in the background.
//!
//! Invariant: recording an event never blocks. Events are dropped if too many wait, or if they cannot be
//! written.

use crate::{Cache, EventBuilder, EventSeries, EventType};
use quorate_resources::{Change, Object, Objects, timestamp};
use quorate_seams::{Task, spawn};
use quorate_types::ObjectKey;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// Events that may wait to be written.
const QUEUE: usize = 1024;
/// Most events in one transaction.
const BATCH: usize = 64;
/// Wait after a full batch while events keep coming. If thousands of pods are scheduled at once, there is an event for each,
/// and the store has more urgent writes. Kubernetes' components write 50 events per second.
const BATCH_INTERVAL: Duration = Duration::from_millis(250);

/// An event that waits to be written.
#[derive(Debug)]
struct PendingEvent {
    regarding: Arc<Object>,
    kind: EventType,
    reason: &'static str,
    message: String,
}

/// Writes Kubernetes Events in the background until it is dropped.
#[derive(Debug)]
pub struct EventRecorder {
    events: mpsc::Sender<PendingEvent>,
    _task: Task<()>,
}

impl EventRecorder {
    /// Starts a recorder for a component, which its events name as their source.
    #[must_use]
    pub fn start(component: impl Into<String>, cache: Arc<Cache>, objects: Objects) -> Self {
        let (events, receiver) = mpsc::channel(QUEUE);
        let writer =
            Writer { component: component.into(), cache, objects, series: EventSeries::default() };
        Self { events, _task: spawn(writer.run(receiver)) }
    }

    /// Records an event about an object. It is dropped if too many events are waiting.
    pub fn event(
        &self,
        regarding: Arc<Object>,
        kind: EventType,
        reason: &'static str,
        message: impl Into<String>,
    ) {
        let event = PendingEvent { regarding, kind, reason, message: message.into() };
        if self.events.try_send(event).is_err() {
            tracing::debug!("the event queue is full, dropping an event");
        }
    }
}

struct Writer {
    component: String,
    cache: Arc<Cache>,
    objects: Objects,
    /// The cache may not have the latest Events yet.
    series: EventSeries,
}

impl Writer {
    async fn run(mut self, mut receiver: mpsc::Receiver<PendingEvent>) {
        let objects = self.cache.write_through(self.objects.clone());
        let mut events = Vec::with_capacity(BATCH);
        let mut backlog = 0;
        while receiver.recv_many(&mut events, BATCH).await > 0 {
            let has_grown = events.len() + receiver.len() > backlog;
            let is_burst = has_grown && events.len() == BATCH;
            backlog = receiver.len();
            let groups = self.changes(&events).into_iter().map(|change| vec![change]).collect();
            events.clear();
            let refused = match objects.write_each(groups).await {
                Ok(results) => results.into_iter().filter_map(Result::err).collect(),
                Err(error) => vec![error],
            };
            for error in refused {
                tracing::debug!(%error, "cannot record an event");
            }
            if is_burst {
                self.objects.seams().clock.sleep(BATCH_INTERVAL).await;
            }
        }
    }

    /// One write for each Event object, even if the event occurs several times in the batch.
    fn changes(&mut self, events: &[PendingEvent]) -> Vec<Change> {
        let snapshot = self.cache.snapshot();
        let now = self.objects.seams().clock.wall();
        let time = timestamp::format(now);
        let mut changes: BTreeMap<ObjectKey, Change> = BTreeMap::new();
        for event in events {
            let builder = EventBuilder {
                regarding: &event.regarding,
                part: "",
                kind: event.kind,
                reason: event.reason,
                message: event.message.clone(),
                reporter: &self.component,
                host: "",
                time: time.clone(),
            };
            let begun = self.series.begun(&builder, now);
            changes.insert(builder.key_at(begun), builder.change(&snapshot, begun));
        }
        changes.into_values().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{World, parent};
    use quorate_seams::Clock;

    #[tokio::test]
    async fn a_burst_is_paced_and_what_it_leaves_is_written_without_pauses() {
        let world = World::new().await;
        let recorder = EventRecorder::start("test", world.cache.clone(), world.objects.clone());
        let regarding = Arc::new(parent("a", 0));
        for _ in 0..10 * BATCH {
            recorder.event(Arc::clone(&regarding), EventType::Normal, "Seen", "again");
        }
        let pause = Some(world.clock.now() + BATCH_INTERVAL);
        world.run_until("the writer pauses", || world.clock.next_deadline() == pause).await;
        assert_eq!(QUEUE - recorder.events.capacity(), 9 * BATCH);
        world.clock.advance(BATCH_INTERVAL);
        world.run_until("the queue is empty", || recorder.events.capacity() == QUEUE).await;
    }
}
