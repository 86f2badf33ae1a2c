//! Deletes events one hour after they last occurred, as Kubernetes does.
//!
//! There is an event for every scheduled pod. So all events share one key, none is read before it
//! expires, and those that expire together are deleted in the same transactions.

mod ages;

use crate::objects::edit;
use crate::objects::separate_commits::commit_separately;
use ages::Ages;
use quorate_kinds::Event;
use quorate_macros::async_impl;
use quorate_reconcile::{Context, Error, Next, Reconciler, Watch};
use quorate_resources::{Kind, Object, timestamp};
use quorate_seams::sync::Mutex;
use quorate_types::ObjectKey;
use std::sync::Arc;
use std::time::Duration;

/// How long events are kept, in seconds.
const EVENT_TTL_SECS: i64 = 3600;
/// The most events that are deleted in one call.
const DELETE_BATCH_SIZE: usize = 2048;

/// The controller.
#[derive(Debug, Default)]
pub(crate) struct Events {
    ages: Arc<Mutex<Ages>>,
}

#[async_impl]
impl Reconciler for Events {
    fn name(&self) -> &'static str {
        "event"
    }

    fn watches(&self) -> Vec<Watch> {
        *self.ages.lock() = Ages::default();
        let ages = Arc::clone(&self.ages);
        vec![Watch::map(Event::group_kind(), move |_, change| {
            let [before, now] = [&change.old, &change.new].map(|it| it.as_deref().map(seen));
            let is_oldest = ages.lock().note(&change.key, before, now);
            is_oldest.then(|| ObjectKey::cluster("events")).into_iter().collect()
        })]
    }

    async fn reconcile(&self, cx: &Context, _: &ObjectKey) -> Result<Next, Error> {
        let (now, kind) = (cx.now().as_secs(), Event::group_kind());
        let due = self.ages.lock().until(now - EVENT_TTL_SECS, DELETE_BATCH_SIZE);
        let mut changes = Vec::new();
        for (before, key) in &due {
            // The event may have been seen again or deleted, which is not reported yet.
            let event = cx.snapshot().object(&kind, key);
            let seen = event.as_deref().map(seen);
            self.ages.lock().note(key, Some(*before), seen);
            let ended = event.filter(|_| seen.is_some_and(|seen| seen <= now - EVENT_TTL_SECS));
            changes.extend(ended.map(|event| edit::deletion(&event)));
        }
        commit_separately(cx, changes).await?;
        if due.len() == DELETE_BATCH_SIZE {
            return Ok(Next::After(Duration::ZERO));
        }
        let next =
            self.ages.lock().after(now - EVENT_TTL_SECS).map(|seen| seen + EVENT_TTL_SECS - now);
        let next = next.and_then(|left| u64::try_from(left).ok());
        Ok(next.map_or(Next::Done, |left| Next::After(Duration::from_secs(left))))
    }
}

/// When an event last occurred, or was created if that is later, in seconds since the Unix epoch.
fn seen(event: &Object) -> i64 {
    let fields = ["/series/lastObservedTime", "/lastTimestamp", "/eventTime", "/firstTimestamp"];
    let times = fields.iter().filter_map(|field| event.pointer(field)?.as_str());
    let times = times.chain(event.metadata.creation_timestamp.as_deref());
    times.filter_map(timestamp::parse).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{World, calls, names_of, object};
    use serde_json::json;

    async fn create(world: &World, name: &str, ago: i64) {
        let now = quorate_seams::Clock::wall(&*world.clock).as_secs();
        let event = json!({
            "apiVersion": "v1", "kind": "Event",
            "metadata": { "name": name, "namespace": "shop" },
            "involvedObject": { "namespace": "shop" },
            "lastTimestamp": timestamp::from_unix(now - ago),
        });
        world.create(object(event)).await;
    }

    #[tokio::test]
    async fn events_expire_an_hour_after_they_were_last_seen_or_created() {
        let world = World::new().await;
        create(&world, "old", 0).await;
        world.clock.advance(Duration::from_secs(3590));
        create(&world, "new", 86_400).await;
        let _running = world.start(vec![Arc::new(Events::default())]);
        world.settled().await;
        assert_eq!(names_of(&world.cache.snapshot(), "/Event").len(), 2);
        world.pass(Duration::from_secs(20)).await;
        world.wait("the old one is gone", |it| names_of(it, "/Event") == ["new"]).await;
    }

    #[tokio::test]
    async fn events_that_end_together_are_deleted_in_one_call() {
        let world = World::new().await;
        for number in 0..100 {
            create(&world, &format!("e{number}"), 0).await;
        }
        world.clock.advance(Duration::from_secs(3590));
        let running = world.start(vec![Arc::new(Events::default())]);
        world.pass(Duration::from_secs(20)).await;
        world.wait("all are gone", |it| names_of(it, "/Event").is_empty()).await;
        let calls = calls(&running)["event"];
        assert!(calls < 10, "{calls} calls for 100 events");
    }
}
