//! The loop of one reconciler: adds changed keys to the queue and processes them.

use super::recorder::Recorder;
use super::started::Entry;
use super::watched::Watched;
use super::{Context, ReconcileError, Reconciler, term};
use crate::mirror::Mirror;
use crate::note::Note;
use crate::{Error, StateMachine};
use futures::FutureExt;
use quorate_codec::Key;
use quorate_coordination::unstable::TaskFence;
use quorate_coordination::while_leading;
use quorate_metrics::printable;
use quorate_seams::{Backoff, Task};
use quorate_types::{Revision, Term};
use quorate_workqueue::{
    Failure, Finished, Known, Next, Runner, Wake, Workers, WriteTracker, offloaded,
};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, OwnedMutexGuard};

/// The pause before a reconciler is started again in the same term.
const RESTART: Backoff =
    Backoff { base: Duration::from_millis(100), limit: Duration::from_secs(30) };

pub(super) struct Driver<M: StateMachine, K, V> {
    reconciler: Reconciler<M, K, V>,
    entry: Arc<Entry>,
    runner: Runner,
    /// Held by a session and its calls. The next one waits for it, because a call that blocks outlives its term.
    turn: Arc<Mutex<()>>,
}

/// What the calls of one term share.
struct Session<M: StateMachine, K: Key, V: Send + Sync + 'static> {
    driver: Arc<Driver<M, K, V>>,
    term: Term,
    mirror: Mirror<Watched<K, V>>,
    writes: Arc<WriteTracker>,
    _turn: OwnedMutexGuard<()>,
}

/// A key with a text for logs.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct RowKey<K>(K);

struct Failed(ReconcileError);

impl<M: StateMachine, K: Key, V: Send + Sync + 'static> Driver<M, K, V> {
    pub(super) fn start(reconciler: Reconciler<M, K, V>, entry: Arc<Entry>) -> Task<()> {
        let Reconciler { client, tables, concurrency, .. } = &reconciler;
        let store = Arc::clone(client.store());
        let runner = Runner::new(tables.reconciler, *concurrency, client.metrics(), client.seams());
        let driver = Arc::new(Self { reconciler, entry, runner, turn: Arc::default() });
        while_leading(store, move |term| Arc::clone(&driver).lead(term))
    }

    /// Runs until it is dropped.
    async fn lead(self: Arc<Self>, term: Term) {
        let seams = self.reconciler.client.seams();
        let mut failures = 0_u32;
        loop {
            match Session::begin(Arc::clone(&self), term).await {
                Ok(session) => Arc::new(session).run().await,
                Err(error) => log_interruption(self.reconciler.tables.reconciler, &error),
            }
            failures = failures.saturating_add(1);
            seams.clock.sleep(RESTART.delay(failures, seams.random.next_u64())).await;
        }
    }
}

impl<M: StateMachine, K: Key, V: Send + Sync + 'static> Session<M, K, V> {
    async fn begin(driver: Arc<Driver<M, K, V>>, term: Term) -> Result<Self, Error> {
        let Reconciler { client, tables, .. } = &driver.reconciler;
        term::claim_term(&**client.store(), term).await?;
        let turn = Arc::clone(&driver.turn).lock_owned().await;
        // Loaded after the claim, so it has all commands of earlier terms.
        let mirror = client.mirror(tables.clone()).await?;
        Ok(Self { driver, term, mirror, writes: Arc::default(), _turn: turn })
    }

    /// Returns if the mirror is stale for good.
    async fn run(self: Arc<Self>) {
        let mut updates = self.mirror.updates();
        let mut workers = Workers::new(self.driver.runner.clone());
        loop {
            workers.start_ready(|key| offloaded(Arc::clone(&self).call(key).boxed()));
            let update = tokio::select! {
                biased;
                finished = workers.next() => {
                    if let Some(finished) = finished {
                        workers.finish(finished);
                    }
                    // Otherwise a long queue of quick calls would hold up the changes.
                    let Some(update) = updates.next().now_or_never() else { continue };
                    update
                }
                update = updates.next() => update,
            };
            match update {
                Some(Ok(update)) => {
                    let change = Wake::at(update.snapshot.own.revision());
                    for key in update.changes {
                        workers.wake(RowKey(key), |_| change);
                    }
                }
                Some(Err(stale)) => {
                    log_interruption(self.driver.reconciler.tables.reconciler, stale.cause());
                }
                None => return,
            }
        }
    }

    async fn call(self: Arc<Self>, key: RowKey<K>) -> Finished<RowKey<K>, Failed> {
        let proposer = Arc::clone(self.driver.reconciler.client.proposer());
        let recorder = Arc::new(Recorder::new(proposer, Arc::clone(&self.writes)));
        let mut seen = Revision::NONE;
        let attempt = self
            .reconcile(&key.0, &recorder, &mut seen)
            .map(|result| result.map_err(Failed))
            .boxed();
        let (result, spent) =
            self.driver.runner.run(&key.to_string(), attempt, |panic| Failed(panic.into())).await;
        Finished::new(key, result, spent, Known::new(seen, recorder.take_accepted()))
    }

    async fn reconcile(
        &self,
        key: &K,
        recorder: &Arc<Recorder>,
        seen: &mut Revision,
    ) -> Result<Next, ReconcileError> {
        let Driver { reconciler, runner, .. } = &*self.driver;
        let written = recorder.revision(M::NAME).await.map_err(Error::Store)?;
        let tables = self.mirror.reach(written).await?;
        *seen = tables.own.revision();
        if let Some(error) = tables.own.error_of(key) {
            return Err(error.into());
        }
        let tombstone = tables.tombstones.as_ref().and_then(|it| it.get(key)).cloned();
        let fence = term::fence(self.term);
        let client = reconciler.client.fenced(&fence).with_proposer(recorder.clone());
        let carried = client.cluster.map(|cluster| TaskFence::new(Arc::new((cluster, fence))));
        let cx = Context { key: key.clone(), tables, client, term: self.term };
        let call = carried
            .unwrap_or_default()
            .around(async { (reconciler.reconcile)(key.clone(), cx).await });
        let next = runner.within(reconciler.timeout, call).await??;
        let machine = reconciler.client.machine();
        if let Some((key, value)) = tombstone
            && matches!(next, Next::Done)
            && machine.reconcilers.finish(&self.driver.entry, &key, &value)
        {
            let note = Note::Reconciled { tombstone: key.to_vec(), value: value.into() };
            note.send(machine, &**reconciler.client.proposer()).await?;
            machine.reconcilers.forget(&key);
        }
        Ok(next)
    }
}

impl<K: Key> fmt::Display for RowKey<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

impl Failure for Failed {
    fn is_expected(&self, _: u32) -> bool {
        self.0.downcast_ref().is_some_and(is_election)
    }
}

impl fmt::Display for Failed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// Whether an error comes with an ordinary change of leader.
fn is_election(error: &Error) -> bool {
    match error {
        Error::Fenced { .. } | Error::Store(quorate_store::Error::Fenced { .. }) => true,
        Error::Store(
            quorate_store::Error::Indeterminate { .. } | quorate_store::Error::FenceEnded,
        ) => true,
        Error::Store(_) | Error::Stale(_) => error.is_transient(),
        _ => false,
    }
}

fn log_interruption(reconciler: &str, error: &Error) {
    if is_election(error) || matches!(error, Error::NotReady { .. }) {
        tracing::debug!(reconciler, %error, "leading, but the tables are not available yet");
    } else {
        tracing::warn!(reconciler, error = %printable(error), "cannot follow the reconciler's tables, trying again");
    }
}
