//! Watches on all keys. The main observer records the history that the checkers verify, and one watcher on each member
//! checks that all members deliver the same history.

use crate::clients::ask;
use crate::cluster::Cluster;
use crate::history::{Change, History, LogicalTime};
use futures::StreamExt;
use quorate_member::MemberStore;
use quorate_seams::{SharedRandom, timeout};
use quorate_store::{Error, Event, KeyRange, Store, WatchBatch, WatchRequest};
use quorate_types::{MemberId, Revision};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;

/// How long the main observer waits for a member before it switches to another one.
const SWITCH_TIMEOUT: Duration = Duration::from_millis(250);

/// The limit of consecutive checks that are skipped because a member's state has not changed.
const MAX_SKIPPED_CHECKS: u32 = 10;

/// The batches that a watch on a member delivers.
pub(crate) struct Session {
    pub(crate) items: mpsc::UnboundedReceiver<Result<WatchBatch, Error>>,
}

type Items = mpsc::UnboundedSender<Result<WatchBatch, Error>>;

/// Opens a watch on a member, from its host; it ends with the member. Half of these watches share their registration
/// with others of the same client.
pub(crate) fn watch(
    cluster: &Cluster,
    id: MemberId,
    core: MemberStore,
    request: WatchRequest,
) -> Session {
    let (send, items) = mpsc::unbounded_channel();
    let alone = cluster.random.below(2) == 0;
    drop(cluster.control.spawn_on(crate::net::host_of(id), async move {
        let ended = match alone {
            true => watch_alone(core, request, &send).await,
            false => watch_in_a_set(&core, request, &send).await,
        };
        if let Err(error) = ended {
            // The receiver may be gone.
            let _ = send.send(Err(error));
        }
    }));
    Session { items }
}

async fn watch_alone(core: MemberStore, request: WatchRequest, items: &Items) -> Result<(), Error> {
    let mut batches = core.watch(request).await?;
    drop(core);
    while let Some(item) = batches.next().await {
        if items.send(item).is_err() {
            break;
        }
    }
    Ok(())
}

async fn watch_in_a_set(
    core: &MemberStore,
    request: WatchRequest,
    items: &Items,
) -> Result<(), Error> {
    let mut set = core.watch_set()?;
    let everything = || WatchRequest::new(KeyRange::all());
    for (number, request) in [everything(), request, everything()].into_iter().enumerate() {
        set.add(i64::try_from(number).unwrap_or(0), request);
    }
    loop {
        let (number, told) = set.next().await;
        if number == 1 && items.send(Ok(told?)).is_err() {
            return Ok(());
        }
    }
}

/// Groups events by revision.
pub(crate) fn by_revision(events: &[Event]) -> impl Iterator<Item = &[Event]> {
    events.chunk_by(|a, b| a.kv.mod_revision == b.kv.mod_revision)
}

/// Follows the whole history until stopped, and switches between members.
pub(crate) async fn main_observer(
    cluster: Arc<Cluster>,
    history: History,
    random: SharedRandom,
    stop: Arc<AtomicBool>,
) {
    let mut position = Revision(1);
    while !stop.load(Ordering::Relaxed) {
        let Some((id, core, _)) = cluster.any(&*random) else {
            cluster.clock.sleep(Duration::from_millis(10)).await;
            continue;
        };
        let request = WatchRequest::new(KeyRange::all()).from(position.next());
        let request = request.with_prev_kv().with_progress();
        let mut session = watch(&cluster, id, core, request);
        while let Some(Some(item)) =
            timeout(&*cluster.clock, SWITCH_TIMEOUT, session.items.recv()).await
        {
            match item {
                Ok(batch) => position = take(&cluster, &history, position, &batch),
                Err(Error::Compacted { .. }) => {
                    cluster.findings.violation(format!(
                        "the watch from revision {} on member {id} says compacted, but only older revisions were compacted",
                        position.next()
                    ));
                    return;
                }
                Err(_) => break,
            }
        }
        cluster.clock.sleep(Duration::from_millis(1 + random.below(5))).await;
    }
}

fn take(
    cluster: &Cluster,
    history: &History,
    mut position: Revision,
    batch: &WatchBatch,
) -> Revision {
    let seen_at = cluster.control.now();
    let mut recorded = history.lock();
    let seen: LogicalTime = recorded.tick();
    for events in by_revision(&batch.events) {
        let revision = events.first().map_or(Revision::NONE, |event| event.kv.mod_revision);
        if revision != position.next() {
            cluster.findings.violation(format!(
                "the watch of everything goes from revision {position} to {revision}"
            ));
        }
        position = position.max(revision);
        cluster.control.note(position.0.unsigned_abs());
        let events = events.to_vec();
        recorded.changes.entry(revision).or_insert(Change { events, seen, seen_at });
    }
    if batch.revision > position {
        cluster.findings.violation(format!(
            "the watch of everything reports progress to {} but delivered only up to {position}",
            batch.revision
        ));
    }
    position
}

/// Checks openraft's invariants on a member every 10 ms on average until stopped, and less often while its state does
/// not change.
pub(crate) async fn invariants(
    cluster: Arc<Cluster>,
    id: MemberId,
    random: SharedRandom,
    stop: Arc<AtomicBool>,
) {
    let (mut checked, mut passed_over) = (None, 0);
    while !stop.load(Ordering::Relaxed) {
        cluster.clock.sleep(Duration::from_micros(1000 + random.below(19_000))).await;
        let Some((core, incarnation)) = cluster.core(id) else { continue };
        let (log, applied) = (core.log(), *core.consensus().applied().borrow());
        let now = Some((incarnation, log.state(), log.durable(), log.committed(), applied));
        if now == checked && passed_over < MAX_SKIPPED_CHECKS {
            passed_over += 1;
            continue;
        }
        (checked, passed_over) = (now, 0);
        let asked = async move { Ok(core.consensus().broken_invariant().await) };
        if let Ok(Some(broken)) = ask(&cluster, id, asked).await {
            cluster.findings.violation(format!("consensus of member {id}: {broken}"));
        }
    }
}

/// The last revision that the main observer has seen.
pub(crate) fn position(history: &History) -> Revision {
    history.lock().changes.keys().next_back().copied().unwrap_or(Revision(1))
}
