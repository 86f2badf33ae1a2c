//! The controller's loop: bring the plan up to date, write a batch, and wait until the view shows it.

use super::pace::Pace;
use super::targets::{Snapshot, Targets};
use super::undecodable;
use crate::context::Context;
use crate::follow::until;
use crate::roster::Absences;
use crate::view::Subscription;
use crate::{keys, writes};
use futures::future::OptionFuture;
use quorate_coordination::retry::back_off;
use quorate_seams::{Monotonic, bug, spawn_blocking};
use quorate_store::{Compare, CompareOp, CompareTarget, Txn};
use quorate_types::{LeaseId, Revision};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Changed items are placed one by one, at once. All items are rebalanced after a delay, which
/// grows with their number so that planning takes a bounded share of a processor.
const REBALANCE_DELAY: Duration = Duration::from_secs(1);
const REBALANCE_DELAY_PER_ITEM: Duration = Duration::from_micros(200);
/// Items that have backed off get their grants together, and at most so many each time.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
const MAX_RETRIES: usize = 256;

struct Controller<'a> {
    context: &'a Context,
    lease: LeaseId,
    changes: Subscription,
    /// The revision of the servers for which the plan was made.
    servers_revision: Revision,
    /// The version of the instances' holdings that the plan knows.
    holdings_version: u64,
    /// As of the latest look at the view.
    absences: Absences,
    /// The plan knows all moves up to this revision.
    moves_revision: Revision,
    rebalance_at: Option<Monotonic>,
    /// The earliest time for the next grants to items that have backed off.
    retry_at: Monotonic,
    pace: Pace,
    max_ops: usize,
    /// Whether the last batch was one of grants.
    has_granted: bool,
    /// Batches in a row that had no effect.
    failures: u32,
}

/// Runs until it is dropped, or planning panics.
pub(super) async fn control(context: &Context, lease: LeaseId) -> Option<()> {
    let mut view = context.view.subscribe();
    let mut state = context.instance.state.subscribe();
    let changes = view.borrow().subscribe();
    let mut controller = Controller {
        context,
        lease,
        changes,
        servers_revision: Revision::NONE,
        holdings_version: 0,
        absences: Absences::default(),
        moves_revision: Revision::NONE,
        rebalance_at: None,
        retry_at: Monotonic::default(),
        pace: Pace::new(&context.item_type.policy),
        max_ops: writes::BATCH_OPS,
        has_granted: false,
        failures: 0,
    };
    let mut previous = None;
    loop {
        until(&context.instance.state, |state| !state.is_on_hold).await;
        view.mark_unchanged();
        state.mark_unchanged();
        let targets = controller.plan(previous).await?;
        undecodable::publish(context, lease, targets.undecodable()).await;
        let is_idle = !controller.advance(&targets).await;
        let due = controller.next_due(&targets);
        previous = Some(targets);
        if is_idle {
            let clock = context.instance.clock();
            tokio::select! {
                biased;
                _ = view.changed() => {}
                _ = state.changed() => {}
                Some(()) = OptionFuture::from(due.map(|at| clock.sleep_until(at))) => {}
            }
        }
    }
}

impl Controller<'_> {
    /// Plans on a blocking thread: it may take seconds, and the lease must be renewed meanwhile.
    async fn plan(&mut self, previous: Option<Targets>) -> Option<Targets> {
        let work = self.planning(previous);
        let targets = spawn_blocking(work).await?;
        self.context.counters.misplaced.store(targets.misplaced, Ordering::Relaxed);
        if targets.is_outdated {
            let items = u32::try_from(targets.len()).unwrap_or(u32::MAX);
            let delay = REBALANCE_DELAY.max(REBALANCE_DELAY_PER_ITEM * items);
            self.rebalance_at.get_or_insert(self.context.instance.clock().now() + delay);
        }
        Some(targets)
    }

    /// Takes from the view what the next plan needs.
    fn planning(&mut self, previous: Option<Targets>) -> Box<dyn FnOnce() -> Targets + Send> {
        let version = self.context.holdings_version();
        let is_new = std::mem::replace(&mut self.holdings_version, version) != version;
        let held = is_new.then(|| self.context.held_by_others());
        let (view, absences) = self.context.view_with_absences();
        let changed = self.changes.take();
        self.moves_revision = view.control.revision;
        let now = self.context.instance.clock().now();
        let is_due = self.rebalance_at.is_some_and(|at| at <= now)
            || !self.absences.has_same_waits(&absences)
            || (self.servers_revision != view.servers_revision && !bug("no-failover"));
        self.absences = absences;
        match previous {
            Some(mut targets) if !is_due => {
                let items: Vec<_> = changed.iter().map(|key| view.item(key)).collect();
                Box::new(move || {
                    if let Some(held) = held {
                        targets.set_held_by_others(&held);
                    }
                    for (key, item) in changed.into_iter().zip(items) {
                        targets.update(key, item);
                    }
                    targets
                })
            }
            outdated => {
                self.servers_revision = view.servers_revision;
                self.rebalance_at = None;
                self.context.counters.plans.fetch_add(1, Ordering::Relaxed);
                let snapshot = Snapshot::of(&view, self.absences.clone());
                drop(view);
                let snapshot = snapshot.beside(self.context.held_by_others());
                let item_type = self.context.item_type.clone();
                Box::new(move || {
                    let mut targets = Targets::plan(item_type, snapshot);
                    if let Some(outdated) = outdated {
                        targets.inherit_sizes(&outdated);
                    }
                    targets
                })
            }
        }
    }

    /// When there may be something to do although nothing changes.
    fn next_due(&self, targets: &Targets) -> Option<Monotonic> {
        let retry = targets.next_retry().map(|at| at.max(self.retry_at));
        let times = [self.rebalance_at, self.absences.until, retry, self.pace.next_update()];
        times.into_iter().flatten().min()
    }

    /// Writes the next batch, and returns whether there was one. Grants and moves take turns, so
    /// that a stream of new items does not hold up a drain.
    async fn advance(&mut self, targets: &Targets) -> bool {
        let keys = &self.context.keys;
        let now = self.context.instance.clock().now();
        self.pace.update(targets.oldest_move(), now);
        if !targets.has_moves() {
            self.pace.reset();
        }
        if targets.next_retry().is_some_and(|at| at.max(self.retry_at) <= now) {
            self.retry_at = now + RETRY_INTERVAL;
            let retries = targets.retries(keys, self.max_ops.min(MAX_RETRIES), now);
            if !retries.is_empty() {
                self.write(writes::batch(&retries, self.max_ops)).await;
                // However long that took, other items have their turn before the next retries.
                self.retry_at = self.context.instance.clock().now() + RETRY_INTERVAL;
                return true;
            }
        }
        let grants = targets.grants(keys, self.max_ops);
        let room = self.pace.room(targets.moves_in_flight());
        let moves = targets.moves(keys, self.max_ops.min(room), now);
        if grants.is_empty() && moves.is_empty() {
            let claims = targets.claims(keys, self.max_ops);
            if !claims.is_empty() {
                self.write(writes::batch(&claims, self.max_ops)).await;
            }
            return !claims.is_empty();
        }
        self.has_granted = moves.is_empty() || (!grants.is_empty() && !self.has_granted);
        if self.has_granted {
            self.write(writes::batch(&grants, self.max_ops)).await;
        } else {
            self.begin_moves(&moves).await;
        }
        true
    }

    async fn begin_moves(&mut self, moves: &[Txn]) {
        // A batch whose answer was lost may have created moves that are not counted yet.
        let known = CompareTarget::CreateRevision(self.moves_revision.next());
        let all_known = writes::all(self.context.keys.moves.clone(), CompareOp::Less, known);
        let batch = writes::batch(moves, self.max_ops).when(all_known);
        let count = batch.success.len();
        if let Some(revision) = self.write(batch).await {
            self.pace.add(revision, count, self.context.instance.clock().now());
        }
    }

    /// Returns the revision of the batch once the view shows it, unless it had no effect.
    async fn write(&mut self, batch: Txn) -> Option<Revision> {
        let Context { instance, keys, view, .. } = self.context;
        let ops = batch.success.len();
        let is_controller = writes::has(keys.controller.clone(), CompareTarget::Lease(self.lease));
        let batch = batch.when(is_controller).when(Compare::absent(keys::HOLD));
        self.failures = self.failures.saturating_add(1);
        match instance.store.txn(batch).await {
            Ok(response) if response.responses.iter().any(writes::has_succeeded) => {
                self.failures = 0;
                until(view, |view| view.control.revision >= response.revision).await;
                return Some(response.revision);
            }
            // The view is behind.
            Ok(_) => {}
            Err(error) if writes::is_over_limit(&error) && ops > 1 => self.max_ops = ops / 2,
            Err(error) => writes::log_failure(&error, self.failures),
        }
        back_off(self.failures).await;
        None
    }
}
