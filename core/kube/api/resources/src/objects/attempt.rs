//! Writes prepared groups in one transaction, and finds out why it was rejected.

use super::Objects;
use super::namespace::NamespaceRevisions;
use super::plan::PlannedChange;
use super::prepare::{PreparedChange, PreparedGroup, distinct};
use super::refusal::{self, Refused};
use crate::{AdmissionRule, Admitted, Error, GroupKind, ObjectKey, Revision, WriteThrough};
use bytes::Bytes;
use quorate_store::{Compare, Op, OpResponse, RangeRequest, Txn, TxnResponse};
use quorate_types::limits::{MAX_REQUEST_BYTES, MAX_TXN_OPS};

/// How an attempt has ended. Unless it is done, nothing was written.
#[derive(Debug)]
pub(super) enum Attempt {
    /// Everything was written, at this revision.
    Done(Revision),
    /// Some groups cannot be written. The others can.
    Refused(Refused),
    /// The groups do not fit into one transaction.
    Split,
    /// Something has changed that the callers' changes do not depend on: prepare them again.
    Again(Contention),
    /// An object has changed that admission adds to the transaction, such as a quota. The groups can stay as they are.
    Overtaken(Contention),
}

/// What has changed under an attempt.
#[derive(Clone, Debug)]
pub(super) struct Contention {
    pub(super) kind: GroupKind,
    pub(super) key: ObjectKey,
    pub(super) reason: &'static str,
}

/// The parts of a transaction that belong to no single group.
struct Sealed<'i> {
    /// Changes that admission adds to all others.
    added: Vec<PreparedChange<'i>>,
    gates: NamespaceRevisions,
}

impl Objects {
    /// Attempts to write all groups. The error is for what concerns every request.
    pub(super) async fn attempt(
        &self,
        groups: &mut [PreparedGroup<'_>],
        fresh: bool,
        cache: Option<&WriteThrough>,
    ) -> Result<Attempt, Error> {
        let sealed = match self.seal(groups, fresh).await {
            Ok(Ok(sealed)) => sealed,
            Ok(Err(refused)) => return Ok(Attempt::Refused(refused)),
            Err(error) => return refusal::blame(groups, error),
        };
        let txn = transaction(groups, &sealed).fenced(self.fence);
        if let Some(revision) = nothing_to_do(groups, &sealed, &txn) {
            return Ok(Attempt::Done(revision));
        }
        if let Some(error) = excess(&txn) {
            return refusal::blame(groups, error.into());
        }
        if let Some(cache) = cache {
            groups.iter_mut().flat_map(|it| &mut it.changes).for_each(|it| it.pass_to(cache));
        }
        let response = self.store().txn(txn).await;
        if let Some(cache) = cache.filter(|_| !response.as_ref().is_ok_and(|it| it.succeeded)) {
            groups
                .iter_mut()
                .flat_map(|it| &mut it.changes)
                .try_for_each(|it| it.take_back(cache))?;
        }
        match response {
            Ok(response) if response.succeeded => Ok(Attempt::Done(response.revision)),
            Ok(response) => Ok(diagnose(groups, &sealed, &response)),
            Err(error) => refusal::blame(groups, error.into()),
        }
    }

    /// Adds what concerns all groups: namespaces, and admission of all changes together.
    async fn seal<'i>(
        &'i self,
        groups: &[PreparedGroup<'_>],
        fresh: bool,
    ) -> Result<Result<Sealed<'i>, Refused>, Error> {
        let added = self.admit_all(&admitted(groups)).await?;
        distinct(all(groups).chain(&added))?;
        let places = groups
            .iter()
            .enumerate()
            .flat_map(|(at, group)| group.changes.iter().map(move |change| (at, &change.planned)));
        let extra = added.iter().map(|change| (groups.len(), &change.planned));
        let (gates, mut refused) = self.gates(places.chain(extra).collect(), fresh).await?;
        if let Some(error) = refused.remove(&groups.len()) {
            return Err(error);
        }
        if !refused.is_empty() {
            return Ok(Err(refused));
        }
        Ok(Ok(Sealed { added, gates }))
    }

    async fn admit_all<'i>(
        &'i self,
        changes: &[Admitted<'_>],
    ) -> Result<Vec<PreparedChange<'i>>, Error> {
        let mut added = Vec::new();
        if changes.is_empty() {
            return Ok(added);
        }
        for plugin in self.inner.plugins.of(AdmissionRule::Transaction) {
            for change in plugin.admit_all(self, changes).await? {
                // A later change of its object is not a conflict for the caller.
                let planned = PlannedChange { pinned: false, ..Box::pin(self.form(change)).await? };
                added.push(Box::pin(self.encode(planned)).await?);
            }
        }
        Ok(added)
    }
}

fn all<'g, 'i: 'g>(
    groups: &'g [PreparedGroup<'i>],
) -> impl Iterator<Item = &'g PreparedChange<'i>> {
    groups.iter().flat_map(|group| &group.changes)
}

/// What admission sees of the changes of all groups.
fn admitted<'g>(groups: &'g [PreparedGroup<'_>]) -> Vec<Admitted<'g>> {
    let admitted = |change: &'g PreparedChange<'_>| {
        let PlannedChange { operation, old, next, .. } = &change.planned;
        Some(Admitted { operation: (*operation)?, object: next, old: old.as_deref() })
    };
    all(groups).filter_map(admitted).collect()
}

/// If nothing has to be written and every object was read just now, no transaction is needed.
fn nothing_to_do(groups: &[PreparedGroup<'_>], sealed: &Sealed<'_>, txn: &Txn) -> Option<Revision> {
    let changes = || all(groups).chain(&sealed.added);
    let settled = txn.success.is_empty()
        && groups.iter().all(|group| group.claims.compares.is_empty())
        && changes().all(|change| !change.planned.pinned);
    settled.then(|| changes().map(PreparedChange::base).max().unwrap_or(Revision::NONE))
}

/// The error with which every store refuses a transaction of this size, so it is not sent.
fn excess(txn: &Txn) -> Option<quorate_store::Error> {
    let given = txn.compares.len().max(txn.success.len()).max(txn.failure.len());
    if given > MAX_TXN_OPS {
        return Some(quorate_store::Error::TooManyOps { given, limit: MAX_TXN_OPS });
    }
    let (bytes, limit) = (txn.payload_bytes(), MAX_REQUEST_BYTES);
    (bytes > limit).then_some(quorate_store::Error::TooLarge { bytes, limit })
}

/// The transaction with all compares and writes. If a compare fails, it returns the compared keys.
fn transaction(groups: &[PreparedGroup<'_>], sealed: &Sealed<'_>) -> Txn {
    let changes = || all(groups).chain(&sealed.added);
    let objects = changes().map(|change| (change.key.clone(), change.base()));
    let gates = sealed.gates.iter().map(|(key, revision)| (Bytes::from(key.clone()), *revision));
    let mut txn = Txn::ops(changes().filter_map(|change| change.write.clone()));
    for (key, revision) in objects.chain(gates) {
        let mut probe = RangeRequest::key(key.clone());
        probe.keys_only = true;
        txn.failure.push(Op::Range(probe));
        txn.compares.push(Compare::mod_revision(key, revision));
    }
    for group in groups {
        txn.compares.extend(group.claims.compares.iter().cloned());
        txn.success.extend(group.claims.ops.iter().cloned());
    }
    txn
}

/// Finds out which compares have failed. Those of objects whose version a caller has given are conflicts;
/// after any other the groups are prepared again.
fn diagnose(groups: &[PreparedGroup<'_>], sealed: &Sealed<'_>, response: &TxnResponse) -> Attempt {
    let mut current = response.responses.iter().map(found_revision);
    let (mut refused, mut again) = (Refused::new(), None);
    let mut overtaken = None;
    let places = groups.iter().enumerate();
    let changes = places.flat_map(|(at, group)| group.changes.iter().map(move |it| (at, it)));
    let added = sealed.added.iter().map(|change| (groups.len(), change));
    for ((at, change), now) in changes.chain(added).zip(&mut current) {
        if now == change.base() {
            continue;
        }
        if at == groups.len() {
            overtaken.get_or_insert_with(|| contention(change, "the object"));
        } else if change.planned.generated || !change.planned.pinned {
            again.get_or_insert_with(|| contention(change, "the object"));
        } else {
            refused.entry(at).or_insert_with(|| conflict(change, now));
        }
    }
    if !refused.is_empty() {
        return Attempt::Refused(refused);
    }
    let moved = sealed.gates.values().zip(current).any(|(expected, now)| *expected != now);
    if let Some(contention) = overtaken
        && again.is_none()
        && !moved
    {
        return Attempt::Overtaken(contention);
    }
    let reason = if moved { "the namespace" } else { "what admission relied on" };
    let first = || all(groups).next().map(|change| contention(change, reason));
    let nothing = Contention { kind: GroupKind::new("", ""), key: ObjectKey::cluster(""), reason };
    Attempt::Again(again.or_else(first).unwrap_or(nothing))
}

fn contention(change: &PreparedChange<'_>, reason: &'static str) -> Contention {
    let object = &change.planned.next;
    Contention { kind: object.group_kind(), key: object.key(), reason }
}

/// Why a change cannot be made whose object now has another revision.
fn conflict(change: &PreparedChange<'_>, now: Revision) -> Error {
    let (kind, key) = (change.planned.next.group_kind(), change.planned.next.key());
    match (change.base(), now) {
        (Revision::NONE, _) => Error::AlreadyExists { kind, key },
        (_, Revision::NONE) => Error::NotFound { kind, key },
        (expected, now) => {
            let reason = format!("resource version is {now}, the change builds on {expected}");
            Error::Conflict { kind, key, reason }
        }
    }
}

fn found_revision(response: &OpResponse) -> Revision {
    match response {
        OpResponse::Range(found) => found.kvs.first().map_or(Revision::NONE, |kv| kv.mod_revision),
        _ => Revision::NONE,
    }
}
