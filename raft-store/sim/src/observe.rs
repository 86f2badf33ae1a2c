//! Watches on all keys. The main observer records the history that the checkers verify, and one watcher on each member
//! checks that all members deliver the same history.

use crate::clients::ask;
use crate::cluster::Cluster;
use crate::history::{Change, History, LogicalTime};
use futures::StreamExt;
use futures::future::{Either, select};
use quorate_member::MemberStore;
use quorate_seams::{Moment, SharedRandom, sleep_until, timeout};
use quorate_store::{Error, Event, KeyRange, Store, WatchBatch, WatchRequest};
use quorate_types::{MemberId, Revision};
use std::pin::pin;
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
/// with others of the same client. The client pauses after each batch.
pub(crate) fn watch(
    cluster: &Cluster,
    id: MemberId,
    core: MemberStore,
    request: WatchRequest,
    pause: Duration,
) -> Session {
    let (send, items) = mpsc::unbounded_channel();
    let (kind, client) = (cluster.random.below(4), Client { items: send, pause });
    drop(cluster.control.spawn_on(crate::cluster::host_of(id), async move {
        let watching = async {
            match kind {
                0 | 1 => client.watch_alone(core, request).await,
                _ => client.watch_in_a_set(&core, request, kind == 2).await,
            }
        };
        if let Either::Left((Err(error), _)) =
            select(pin!(watching), pin!(client.items.closed())).await
        {
            // The receiver may be gone.
            let _ = client.items.send(Err(error));
        }
    }));
    Session { items }
}

struct Client {
    items: Items,
    pause: Duration,
}

impl Client {
    async fn take(&self, batch: WatchBatch) {
        if self.items.send(Ok(batch)).is_ok() && !self.pause.is_zero() {
            sleep_until(Moment::now() + self.pause).await;
        }
    }

    async fn watch_alone(&self, core: MemberStore, request: WatchRequest) -> Result<(), Error> {
        let mut batches = core.watch(request).await?;
        drop(core);
        while let Some(batch) = batches.next().await {
            self.take(batch?).await;
        }
        Ok(())
    }

    async fn watch_in_a_set(
        &self,
        core: &MemberStore,
        request: WatchRequest,
        asks_all: bool,
    ) -> Result<(), Error> {
        const OWN: i64 = 2;
        let (mut set, start) = (core.watch_set()?, request.from);
        let requester = request.progress_requester.clone().unwrap_or_default();
        let mut requests = requester.listen();
        let everything = || WatchRequest::new(KeyRange::all());
        // The twin joins its group.
        for (number, request) in (1..).zip([everything(), request.clone(), request, everything()]) {
            set.add(number, request);
        }
        loop {
            let delivery = match select(pin!(requests.changed()), pin!(set.next_alike())).await {
                Either::Left(_) => None,
                Either::Right((delivery, _)) => Some(delivery),
            };
            match delivery {
                None if asks_all => set.ask_all(),
                None => set.ask(OWN),
                Some((numbers, batches)) if numbers.is_empty() || numbers.contains(&OWN) => {
                    for batch in batches? {
                        if !numbers.is_empty() || batch.revision >= start {
                            self.take(batch).await;
                        }
                    }
                }
                Some(_) => {}
            }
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
        let mut session = watch(&cluster, id, core, request, Duration::ZERO);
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
        let pause = Duration::from_micros(1000 + random.below(19_000));
        cluster.clock.sleep(cluster.plan.stretch(pause)).await;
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
