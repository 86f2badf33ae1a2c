//! A correct store with one deliberate fault.

use super::catalogue::Fault;
use crate::{
    CompareTarget, Error, Event, EventKind, KeyRange, LeaseGranted, MemoryStore, Op, OpResponse,
    ProgressRequester, PutOp, RangeRequest, RangeResponse, RequestId, RevisionFilter, Sort,
    SortTarget, Status, Store, Txn, TxnResponse, WatchBatch, WatchRequest, WatchStream,
};
use futures::{StreamExt, stream};
use quorate_macros::async_impl;
use quorate_seams::sync::Mutex;
use quorate_types::{LeaseId, Revision};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use Fault as F;

/// A memory store with at most one fault.
#[derive(Debug)]
pub(super) struct FaultyStore {
    inner: Arc<MemoryStore>,
    fault: Option<Fault>,
    refused: Mutex<BTreeMap<RequestId, Error>>,
    /// With the fault `ProgressRequestReachesAll`, all watchers listen to this requester.
    requester: ProgressRequester,
}

impl FaultyStore {
    pub(super) fn new(inner: Arc<MemoryStore>, fault: Option<Fault>) -> Self {
        Self { inner, fault, refused: Mutex::default(), requester: ProgressRequester::new() }
    }

    fn has(&self, fault: Fault) -> bool {
        self.fault == Some(fault)
    }

    /// Faults that change a request before it runs.
    async fn spoil_txn(&self, txn: &mut Txn) -> Result<(), Error> {
        match self.fault {
            Some(F::IgnoresFence) => txn.fence = None,
            Some(F::AcceptsDuplicateKeys) => drop_duplicates(&mut txn.success),
            Some(F::MissingValueDiffers) => {
                txn.compares.retain(|compare| !matches!(compare.target, CompareTarget::Value(_)));
            }
            Some(F::LosesUpdates) => {
                txn.compares.clear();
                // Lets another writer run between the missing check and the write.
                tokio::task::yield_now().await;
            }
            Some(F::PutKeepsOldLease) => self.keep_leases(&mut txn.success).await?,
            _ => self.spoil_steps(txn),
        }
        Ok(())
    }

    /// Faults that change single operations and ids.
    fn spoil_steps(&self, txn: &mut Txn) {
        match self.fault {
            Some(F::NestedIgnoresFence) => {
                each_nested(txn, &mut |nested| nested.fence = None);
            }
            Some(F::NestedAlwaysSucceeds) => {
                each_nested(txn, &mut |nested| nested.compares.clear());
            }
            Some(F::ForgetsRequests) => {
                txn.request_id = None;
                each_nested(txn, &mut |nested| nested.request_id = None);
            }
            Some(F::ForgetsLargeAnswers)
                if txn.success.iter().any(|op| matches!(op, Op::Range(_))) =>
            {
                txn.request_id = None;
            }
            Some(F::FencesRepeats) if txn.fence.is_some() => txn.request_id = None,
            Some(F::TakesHalfOfARequestId) => {
                txn.request_id = txn.request_id.map(|id| RequestId(id.0 & u128::from(u64::MAX)));
            }
            Some(F::KeepsNoValue) => each_put(txn, |put| put.ignore_value = false),
            Some(F::KeepsNoLease) => each_put(txn, |put| put.ignore_lease = false),
            Some(F::KeepsDespiteAValue) => each_put(txn, |put| {
                if put.ignore_value {
                    put.value.clear();
                }
            }),
            Some(F::SortsOnlyThePresent) => {
                for op in &mut txn.success {
                    if let Op::Range(request) = op {
                        request.sort = request.sort.filter(|_| request.revision == Revision::NONE);
                    }
                }
            }
            _ => {}
        }
    }

    /// Runs nested transactions separately, after the others.
    async fn nested_afterwards(&self, txn: Txn) -> Result<TxnResponse, Error> {
        let is_nested = |op: &Op| matches!(op, Op::Txn(_));
        let (nested, flat) = txn.success.into_iter().partition::<Vec<_>, _>(is_nested);
        self.then_each_alone(Txn { success: flat, ..txn }, nested).await
    }

    async fn nested_reads_early(&self, txn: Txn) -> Result<TxnResponse, Error> {
        let early = self.inner.range(RangeRequest::new(KeyRange::all())).await?;
        let mut answer = self.inner.txn(txn).await?;
        for response in &mut answer.responses {
            let OpResponse::Txn(nested) = response else { continue };
            for response in &mut nested.responses {
                if let OpResponse::Range(found) = response {
                    found.kvs.clone_from(&early.kvs);
                }
            }
        }
        Ok(answer)
    }

    /// Accepts a request that must be refused, and does nothing.
    fn accepted(&self) -> Result<TxnResponse, Error> {
        let revision = self.inner.status().revision;
        Ok(TxnResponse { revision, succeeded: true, responses: Vec::new() })
    }

    async fn run_lenient(&self, txn: Txn) -> Result<TxnResponse, Error> {
        let nested = txn.ops_of_both_branches().any(|op| matches!(op, Op::Txn(_)));
        let request = txn.request_id;
        let known = request.and_then(|id| self.refused.lock().get(&id).cloned());
        if let Some(error) = known {
            return Err(error);
        }
        let unkept = unkept(&txn);
        match self.inner.txn(txn).await {
            Err(Error::TooManyOps { .. } | Error::Invalid { .. })
                if nested && self.has(F::NestedHasItsOwnBudget) =>
            {
                self.accepted()
            }
            Err(Error::DuplicateKey { .. }) if nested && self.has(F::NestedMayRepeatKeys) => {
                self.accepted()
            }
            Err(Error::TooLarge { .. }) if self.has(F::AcceptsTooLarge) => self.accepted(),
            Err(Error::KeyNotFound { .. }) if self.has(F::CreatesWhatItShouldKeep) => {
                self.inner.txn(unkept).await
            }
            Err(error) if self.has(F::RemembersRefusals) => {
                if let Some(id) = request {
                    self.refused.lock().insert(id, error.clone());
                }
                Err(error)
            }
            Ok(mut answer) if self.has(F::NestedAnswersNothing) => {
                for response in &mut answer.responses {
                    if let OpResponse::Txn(nested) = response {
                        nested.revision = answer.revision;
                        nested.responses.clear();
                    }
                }
                Ok(answer)
            }
            result => result,
        }
    }

    async fn keep_leases(&self, ops: &mut [Op]) -> Result<(), Error> {
        for op in ops {
            if let Op::Put(put) = op {
                let found = self.inner.range(RangeRequest::key(put.key.clone())).await?;
                put.lease = found.kvs.first().map_or(put.lease, |kv| kv.lease.max(put.lease));
            }
        }
        Ok(())
    }

    /// Runs a transaction and, if it succeeds, each of these operations in one of its own.
    async fn then_each_alone(&self, txn: Txn, ops: Vec<Op>) -> Result<TxnResponse, Error> {
        let mut answer = self.inner.txn(txn).await?;
        for op in ops.into_iter().filter(|_| answer.succeeded) {
            let one = self.inner.txn(Txn::ops([op])).await?;
            answer.revision = one.revision;
            answer.responses.extend(one.responses);
        }
        Ok(answer)
    }

    async fn compare_late(&self, txn: Txn) -> Result<TxnResponse, Error> {
        let done = self.inner.txn(Txn::ops(txn.success)).await?;
        let compares = Txn { compares: txn.compares, ..Txn::default() };
        let succeeded = self.inner.txn(compares).await?.succeeded;
        Ok(TxnResponse { succeeded, ..done })
    }

    async fn read_early(&self, txn: Txn) -> Result<TxnResponse, Error> {
        let reads: Vec<Op> =
            txn.success.iter().filter(|op| matches!(op, Op::Range(_))).cloned().collect();
        let mut early = self.inner.txn(Txn::ops(reads)).await?.responses.into_iter();
        let mut answer = self.inner.txn(txn).await?;
        for response in &mut answer.responses {
            if let OpResponse::Range(found) = response {
                *response = early.next().unwrap_or(OpResponse::Range(found.clone()));
            }
        }
        Ok(answer)
    }

    async fn run(&self, txn: Txn) -> Result<TxnResponse, Error> {
        match self.fault {
            Some(F::SplitsTxnIntoRevisions) => {
                self.then_each_alone(Txn { success: Vec::new(), ..txn }, txn.success).await
            }
            Some(F::ComparesAfterOperating) => self.compare_late(txn).await,
            Some(F::TxnReadsBeforeOperating) => self.read_early(txn).await,
            Some(F::AppliesHalfOfARefusedTxn) => {
                let half = txn.success.first().cloned();
                let result = self.inner.txn(txn).await;
                if let (Err(Error::LeaseNotFound(_)), Some(op)) = (&result, half) {
                    self.inner.txn(Txn::ops([op])).await?;
                }
                result
            }
            Some(F::ReadOnlyTxnAdvances) => {
                let reads = txn.success.iter().all(|op| matches!(op, Op::Range(_)));
                let result = self.inner.txn(txn).await;
                if reads {
                    self.inner.txn(Txn::put("hidden", "1")).await?;
                    self.inner.txn(Txn::delete("hidden")).await?;
                }
                result
            }
            Some(F::NestedRunsAfterwards) => self.nested_afterwards(txn).await,
            Some(F::NestedReadsBeforeOperating) => self.nested_reads_early(txn).await,
            _ => self.run_lenient(txn).await,
        }
    }

    fn spoil_range(&self, request: &RangeRequest, found: &mut RangeResponse) {
        match self.fault {
            Some(F::CountHonoursLimit) => found.count = found.kvs.len() as u64,
            Some(F::HeaderIsOldRevision) if request.revision > Revision::NONE => {
                found.revision = request.revision;
            }
            Some(F::CountHonoursFilter) => {
                found.count = found.count.min(found.kvs.len() as u64);
            }
            Some(F::LimitsBeforeSorting) => {
                if let Some(sort) = request.sort {
                    found.kvs.sort_by(|a, b| sort.relate(a, b));
                }
            }
            Some(F::LimitsBeforeFiltering) => {
                found.kvs.retain(|kv| request.filter.admits(kv));
            }
            Some(F::SortsWithoutValues) if request.keys_only => {
                found.kvs.iter_mut().for_each(|kv| kv.value.clear());
            }
            Some(F::ReversesTies) if request.sort.is_some_and(|sort| sort.descending) => {
                found.kvs.reverse();
            }
            Some(F::VersionStandsStill) => {
                found.kvs.iter_mut().for_each(|kv| kv.version = 1);
            }
            _ => {}
        }
    }

    fn spoil_order(&self, request: &mut RangeRequest) {
        match self.fault {
            Some(F::SortsUpOnly | F::ReversesTies) => {
                request.sort = request.sort.map(|sort| Sort { descending: false, ..sort });
            }
            Some(F::LimitsBeforeSorting) => request.sort = None,
            Some(F::SortsWithoutValues) if request.keys_only => {
                request.sort = request.sort.filter(|sort| sort.target != SortTarget::Value);
            }
            Some(F::SortsOnlyThePresent) if request.revision > Revision::NONE => {
                request.sort = None;
            }
            Some(F::FilterIgnoresCreation) => {
                request.filter.min_create = Revision::NONE;
                request.filter.max_create = Revision::NONE;
            }
            Some(F::FilterIsOneTooNarrow) if request.filter.max_mod > Revision(1) => {
                request.filter.max_mod = request.filter.max_mod.prev();
            }
            Some(F::LimitsBeforeFiltering) => request.filter = RevisionFilter::default(),
            _ => {}
        }
    }

    fn spoil_event(&self, mut event: Event) -> Option<Event> {
        let deleted = event.kind == EventKind::Delete;
        match self.fault {
            Some(F::WatchSkipsDeletions) if deleted => return None,
            Some(F::WatchLosesPrevKv) => event.prev_kv = None,
            Some(F::WatchDeletionKeepsVersion) if deleted => event.kv.version = 1,
            _ => {}
        }
        Some(event)
    }

    fn spoil_batch(&self, batch: WatchBatch) -> Vec<WatchBatch> {
        let events = batch.events.iter().cloned().filter_map(|event| self.spoil_event(event));
        let mut events: Vec<Event> = events.collect();
        let revision = batch.revision;
        match self.fault {
            Some(F::WatchHidesProgress) if events.is_empty() => Vec::new(),
            Some(F::WatchRepeatsBatches) => vec![batch.clone(), batch],
            Some(F::WatchSplitsRevisions) if events.len() > 1 => {
                let rest = events.split_off(events.len() / 2);
                [events, rest].map(|events| WatchBatch::new(revision, events.into())).into()
            }
            Some(F::ProgressReportIsAhead) if events.is_empty() => {
                vec![WatchBatch::progress(revision.next())]
            }
            Some(F::FragmentsDoNotSayMore) => vec![WatchBatch::new(revision, events.into())],
            Some(F::FragmentsAlways) => WatchBatch::new(revision, events.into()).fragments(1),
            Some(F::WatchReversesARevision) => {
                events.reverse();
                events.sort_by_key(|event| event.kv.mod_revision);
                vec![WatchBatch { revision, events: events.into(), more: batch.more }]
            }
            _ => vec![WatchBatch { revision, events: events.into(), more: batch.more }],
        }
    }
}

fn each_nested(txn: &mut Txn, change: &mut dyn FnMut(&mut Txn)) {
    for op in txn.success.iter_mut().chain(&mut txn.failure) {
        if let Op::Txn(nested) = op {
            change(nested);
            each_nested(nested, change);
        }
    }
}

fn each_put(txn: &mut Txn, change: impl Fn(&mut PutOp)) {
    for op in txn.success.iter_mut().chain(&mut txn.failure) {
        if let Op::Put(put) = op {
            change(put);
        }
    }
}

/// The same transaction, keeping nothing.
fn unkept(txn: &Txn) -> Txn {
    let mut txn = txn.clone();
    each_put(&mut txn, |put| (put.ignore_value, put.ignore_lease) = (false, false));
    txn
}

fn drop_duplicates(ops: &mut Vec<Op>) {
    let mut seen = BTreeSet::new();
    ops.retain(|op| match op {
        Op::Put(put) => seen.insert(put.key.clone()),
        _ => true,
    });
}

#[async_impl]
impl crate::wrapper::StoreWrapper for FaultyStore {
    fn inner(&self) -> &dyn Store {
        &*self.inner
    }

    async fn range(&self, mut request: RangeRequest) -> Result<RangeResponse, Error> {
        let asked = request.clone();
        match self.fault {
            Some(F::LimitIsOneTooMany) if request.limit > 0 => request.limit += 1,
            Some(F::KeysOnlyReturnsValues) => request.keys_only = false,
            Some(F::IgnoresReadRevision) => request.revision = Revision::NONE,
            _ => self.spoil_order(&mut request),
        }
        let compacted = self.inner.status().compacted;
        if self.has(F::CompactionIsOneTooFar)
            && request.revision > Revision::NONE
            && request.revision == compacted
        {
            return Err(Error::Compacted { requested: compacted, compacted });
        }
        let mut found = self.inner.range(request).await?;
        self.spoil_range(&asked, &mut found);
        Ok(found)
    }

    async fn txn(&self, mut txn: Txn) -> Result<TxnResponse, Error> {
        self.spoil_txn(&mut txn).await?;
        let mut answer = self.run(txn).await?;
        for response in &mut answer.responses {
            if let OpResponse::Put { prev_kv } = response
                && self.has(F::PutLosesPrevKv)
            {
                *prev_kv = None;
            }
        }
        Ok(answer)
    }

    async fn compact(&self, revision: Revision) -> Result<(), Error> {
        if self.has(F::CompactsAtStrangeRevisions) && revision <= Revision::NONE {
            return Ok(());
        }
        match self.inner.compact(revision).await {
            Err(Error::Compacted { .. }) if self.has(F::CompactsTwice) => Ok(()),
            result => result,
        }
    }

    async fn watch(&self, mut request: WatchRequest) -> Result<WatchStream, Error> {
        let from = request.from;
        match self.fault {
            Some(F::WatchBelowCompactionBeginsLater) if from > Revision::NONE => {
                request.from = from.max(self.inner.status().compacted);
            }
            Some(F::WatchBeginsOneLate) if from > Revision(1) => request.from = from.next(),
            Some(F::WatchIgnoresFilter) => request.without.clear(),
            Some(F::WatchTellsPrevKvUnasked) => request.prev_kv = true,
            Some(F::WatchDoesNotFragment) => request.fragment = 0,
            Some(F::ProgressRequestIsIgnored) => request.progress_requester = None,
            Some(F::ProgressRequestReachesAll) => {
                request.progress_requester = Some(self.requester.clone());
            }
            _ => {}
        }
        let spoiler = Self::new(Arc::clone(&self.inner), self.fault);
        let stream = self.inner.watch(request).await?;
        if self.has(F::ProgressRequestReachesAll) {
            self.requester.request();
        }
        let spoiled = stream.flat_map(move |item| {
            let items = match item {
                Ok(batch) => spoiler.spoil_batch(batch).into_iter().map(Ok).collect(),
                Err(error) => vec![Err(error)],
            };
            stream::iter(items)
        });
        Ok(spoiled.boxed())
    }

    async fn lease_grant(&self, id: LeaseId, mut ttl: Duration) -> Result<LeaseGranted, Error> {
        if self.has(F::LeasesNeverEnd) {
            ttl *= 1_000_000;
        }
        match self.inner.lease_grant(id, ttl).await {
            Err(Error::LeaseExists(id)) if self.has(F::AcceptsLeaseTwice) => {
                Ok(LeaseGranted { id, ttl })
            }
            Err(Error::LeaseTtl { .. }) if self.has(F::AcceptsAnyTimeToLive) => {
                self.inner.lease_grant(id, Duration::from_secs(1)).await
            }
            result => result,
        }
    }

    async fn lease_revoke(&self, id: LeaseId) -> Result<(), Error> {
        if self.has(F::RevokesInSeveralRevisions) {
            for key in self.inner.lease_time_to_live(id).await?.keys {
                self.inner.txn(Txn::delete(key)).await?;
            }
        }
        self.inner.lease_revoke(id).await
    }

    async fn lease_keep_alive(&self, id: LeaseId) -> Result<Duration, Error> {
        if self.has(F::KeepAliveDoesNothing) {
            return Ok(self.inner.lease_time_to_live(id).await?.granted);
        }
        match self.inner.lease_keep_alive(id).await {
            Err(Error::LeaseNotFound(_)) if self.has(F::KeepsUnknownLeaseAlive) => {
                Ok(Duration::ZERO)
            }
            result => result,
        }
    }

    fn status(&self) -> Status {
        let status = self.inner.status();
        let still = self.has(F::StatusStandsStill);
        Status { revision: if still { Revision(1) } else { status.revision }, ..status }
    }
}
