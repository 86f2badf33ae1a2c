//! Reports a full store where operators look, in `kubectl get events` and `kubectl describe node`, and repeats it while
//! the store is full.
//!
//! Events use the reserve that a full store has for its control plane. While space is being freed, the reserve may be
//! used up as well; the event about the namespace `default` is then retried at the next check.

use quorate_kinds::{Namespace, Node};
use quorate_reconcile::{Cache, EventBuilder, EventSeries, EventType, while_leading};
use quorate_resources::{Error, Kind as _, Object, Objects, timestamp};
use quorate_seams::Task;
use quorate_types::{GroupKind, MemberId, ObjectKey};
use std::sync::Arc;
use std::time::Duration;

/// Interval of the checks.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Interval of the repetitions: events expire after an hour.
const REPEAT_INTERVAL: Duration = Duration::from_secs(600);
/// The limit of nodes that get an event. It covers all nodes of a usual cluster, without thousands of events in a large
/// one.
const MAX_NODES: usize = 10;

/// Reports while the member leads; dropping the task stops it.
pub(crate) fn report(
    is_full: impl Fn() -> bool + Clone + Send + Sync + 'static,
    cache: Arc<Cache>,
    objects: Objects,
) -> Task<()> {
    while_leading(objects.store().clone(), move |_| {
        run(is_full.clone(), cache.clone(), objects.clone())
    })
}

async fn run(is_full: impl Fn() -> bool, cache: Arc<Cache>, objects: Objects) {
    let clock = objects.seams().clock.clone();
    let mut series = EventSeries::default();
    let mut reported = None;
    loop {
        let full = is_full();
        let now = clock.now();
        let due = match reported {
            Some(last) => !full || now - last >= REPEAT_INTERVAL,
            None => full,
        };
        if due && let Some(regarding) = subject(&cache) {
            let id = objects.store().status().member;
            let nodes =
                cache.snapshot().objects(&Node::group_kind()).take(MAX_NODES).collect::<Vec<_>>();
            for node in nodes {
                if let Err(error) = record(&objects, &mut series, &node, id, full).await {
                    tracing::debug!(%error, "cannot record on a node whether the store is full");
                }
            }
            match record(&objects, &mut series, &regarding, id, full).await {
                Ok(()) => reported = full.then_some(now),
                Err(error) => {
                    tracing::warn!(%error, full, "cannot record whether the store is full");
                }
            }
        }
        clock.tick(POLL_INTERVAL).await;
    }
}

/// The object of the general event. The store itself has no object, so this is the namespace `default`.
fn subject(cache: &Cache) -> Option<Arc<Object>> {
    let kind = Namespace::group_kind();
    cache.snapshot().object(&kind, &ObjectKey::cluster("default"))
}

/// Creates the event, or increments the count of an existing one.
async fn record(
    objects: &Objects,
    series: &mut EventSeries,
    regarding: &Object,
    member: MemberId,
    full: bool,
) -> Result<(), Error> {
    let (kind, reason, message) = if full {
        let message = format!(
            "the store of member {:x} has reached its quota: new objects are rejected, while pods keep \
             running; delete objects that are not needed, or start the cluster with a larger quota",
            member.0
        );
        (EventType::Warning, "StoreFull", message)
    } else {
        (
            EventType::Normal,
            "StoreHasRoom",
            format!("the store of member {:x} is below its quota again", member.0),
        )
    };
    let now = objects.seams().clock.wall();
    let time = timestamp::format(now);
    let (part, reporter, host) = ("", "quorate", "");
    let event = EventBuilder { regarding, part, kind, reason, message, reporter, host, time };
    let begun = series.begun(&event, now);
    match objects.create(event.first_at(begun)).await {
        Err(error) if error.is_already_exists() => {
            let known = objects.get(&GroupKind::new("", "Event"), &event.key_at(begun)).await?;
            objects.update(event.again(&known)).await.map(drop)
        }
        created => created.map(drop),
    }
}
