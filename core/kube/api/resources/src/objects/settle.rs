//! Commits groups of changes in as few transactions as they fit into.
//!
//! Invariants: each group is written whole or not at all, in the order of the request; a group that cannot be
//! written holds up no other; no transaction is over the store's limits. A write with an unknown outcome ends the
//! request. Only a group that an admission plugin keeps waiting loses its place, and is written last.

use super::attempt::{Attempt, Contention};
use super::plan::Effect;
use super::prepare::PreparedGroup;
use super::refusal::{self, Refused};
use super::requested::Requested;
use super::{Attempts, Change, Objects, pack};
use crate::{Error, Object, Revision, WriteThrough};
use bytes::Bytes;
use futures::future::join_all;
use quorate_store::Op;
use std::collections::VecDeque;
use std::time::Duration;

/// How many groups are prepared at the same time.
const WINDOW: usize = 64;
/// How often a write is attempted without a pause when others change what it depends on. Each
/// failure means that another writer has succeeded.
const IMMEDIATE_ATTEMPTS: u32 = 16;
/// How often it is attempted at all.
pub(super) const MAX_ATTEMPTS: u32 = 48;
/// The longest pause between two attempts is two to the power of this, in milliseconds.
const LONGEST_PAUSE: u32 = 8;
/// After this many refusals in a row, the groups before a refused one are written before the others
/// are attempted.
const MAX_CONSECUTIVE_REFUSALS: u32 = 8;

/// How long the admission of one group may keep the others waiting.
const PATIENCE: Duration = Duration::from_secs(1);

/// What a group has written.
#[derive(Debug)]
pub(super) struct Outcome {
    pub(super) revision: Revision,
    pub(super) results: Vec<(Effect, Object)>,
    /// The value that its first change has stored.
    pub(super) value: Option<Bytes>,
}

/// A request for several groups.
struct Request<'g> {
    groups: Vec<Vec<Requested>>,
    /// Gets the written objects. The results then have only their metadata.
    cache: Option<&'g WriteThrough>,
    results: Vec<Option<Result<Outcome, Error>>>,
    attempts: Attempts,
}

/// The groups of one transaction.
struct Pack<'i> {
    groups: Vec<PreparedGroup<'i>>,
    attempts: u32,
    refusals: u32,
}

impl Objects {
    /// Commits the groups. There is one result for each.
    pub(super) async fn settle(
        &self,
        groups: Vec<Vec<Change>>,
        cache: Option<&WriteThrough>,
    ) -> Result<Vec<Result<Outcome, Error>>, Error> {
        let mut objects = self.for_changes(&groups).await?.remembering();
        let (count, results) = (groups.len(), groups.iter().map(|_| None).collect());
        let groups = groups.into_iter().map(|it| it.into_iter().map(Requested::new).collect());
        // The choice holds for neither the writes of admission plugins nor groups that may be postponed.
        let chosen = std::mem::take(&mut objects.writer.attempts);
        let attempts = if count == 1 { chosen } else { Attempts::All };
        let mut request = Request { groups: groups.collect(), cache, results, attempts };
        let mut places: Vec<usize> = (0..count).collect();
        if count > 1 {
            objects.writer.patience = Some(PATIENCE);
        }
        while !places.is_empty() {
            objects.write_all(&mut request, &places).await?;
            let was_impatient = objects.writer.patience.take().is_some();
            places.retain(|at| {
                was_impatient && matches!(request.results[*at], Some(Err(Error::TimedOut { .. })))
            });
        }
        let settled = |result: Option<_>| result.expect("every group was written or refused");
        Ok(request.results.into_iter().map(settled).collect())
    }

    /// Writes or refuses the groups at these positions.
    async fn write_all(&self, request: &mut Request<'_>, places: &[usize]) -> Result<(), Error> {
        let (mut ready, mut windows) = (VecDeque::new(), places.chunks(WINDOW));
        loop {
            while !pack::is_full(&ready)
                && let Some(window) = windows.next()
            {
                ready.extend(self.prepare_all(request, window.to_vec()).await?);
            }
            let pack = pack::take(&mut ready);
            if pack.is_empty() {
                return Ok(());
            }
            self.write(request, pack).await?;
        }
    }

    /// Prepares the groups at these positions, and refuses the invalid ones.
    async fn prepare_all(
        &self,
        request: &mut Request<'_>,
        places: Vec<usize>,
    ) -> Result<Vec<PreparedGroup<'_>>, Error> {
        self.memo.iter().for_each(|memo| memo.clear());
        let mut preparing = Vec::with_capacity(places.len());
        for &place in &places {
            let group = request.groups[place].iter_mut();
            let changes: Result<Vec<_>, Error> = match request.attempts {
                Attempts::First => Ok(group.map(Requested::take).collect()),
                Attempts::All | Attempts::Later => group.map(Requested::change).collect(),
            };
            preparing.push(async move { self.prepare(place, changes?).await });
        }
        let prepared = join_all(preparing).await;
        let mut valid = Vec::with_capacity(places.len());
        for (place, result) in places.into_iter().zip(prepared) {
            match result {
                Ok(group) => valid.push(group),
                Err(error) if refusal::is_general(&error) => return Err(error),
                Err(error) => request.results[place] = Some(Err(error)),
            }
        }
        Ok(valid)
    }

    async fn write<'i>(
        &'i self,
        request: &mut Request<'_>,
        groups: Vec<PreparedGroup<'i>>,
    ) -> Result<(), Error> {
        let attempts = u32::from(request.attempts == Attempts::Later);
        let mut packs = vec![Pack { groups, attempts, refusals: 0 }];
        let mut turn = None;
        while let Some(mut pack) = packs.pop() {
            match self.attempt(&mut pack.groups, pack.attempts > 0, request.cache).await? {
                Attempt::Done(revision) => request.done(pack.groups, revision),
                Attempt::Refused(refused) => packs.extend(request.refuse(pack, refused)),
                Attempt::Split => packs.extend(pack.halves()),
                Attempt::Overtaken(on) if pack.attempts + 1 < IMMEDIATE_ATTEMPTS => {
                    if turn.is_none() {
                        turn = Box::pin(self.turn(on.kind, on.key)).await;
                    }
                    pack.attempts += 1;
                    packs.push(pack);
                }
                Attempt::Again(contention) | Attempt::Overtaken(contention) => {
                    // Admission may take long, and write objects itself.
                    turn = None;
                    packs.extend(Box::pin(self.again(request, pack, contention)).await?);
                }
            }
        }
        Ok(())
    }

    /// Prepares the groups again. If something keeps changing, they are attempted separately, and
    /// finally refused.
    async fn again<'i>(
        &'i self,
        request: &mut Request<'_>,
        mut pack: Pack<'i>,
        contention: Contention,
    ) -> Result<Vec<Pack<'i>>, Error> {
        pack.attempts += 1;
        let Contention { kind, key, reason } = contention;
        tracing::debug!(%kind, %key, reason, attempts = pack.attempts, "retrying commit");
        if pack.groups.len() > 1 && pack.attempts >= IMMEDIATE_ATTEMPTS {
            return Ok(pack.halves());
        }
        if pack.attempts >= MAX_ATTEMPTS || request.attempts == Attempts::First {
            let error = Error::Contended { kind, key, reason, attempts: pack.attempts };
            let all = (0..pack.groups.len()).map(|at| (at, error.clone()));
            return Ok(request.refuse(pack, all.collect()));
        }
        self.pause(pack.attempts).await;
        let places = pack.groups.iter().map(|group| group.place).collect();
        pack.groups = self.prepare_all(request, places).await?;
        Ok(vec![pack])
    }

    /// Spreads writers that compete for the same objects over a growing time.
    pub(super) async fn pause(&self, attempts: u32) {
        let Some(doublings) = attempts.checked_sub(IMMEDIATE_ATTEMPTS) else { return };
        let seams = self.seams();
        let longest = 1000u64 << doublings.min(LONGEST_PAUSE);
        seams.clock.sleep(Duration::from_micros(1 + seams.random.below(longest))).await;
    }
}

impl Request<'_> {
    fn done(&mut self, groups: Vec<PreparedGroup<'_>>, revision: Revision) {
        for group in groups {
            let value = match group.changes.first().and_then(|change| change.write.as_ref()) {
                Some(Op::Put(put)) => Some(put.value.clone()),
                _ => None,
            };
            let changes = group.changes.into_iter();
            let results = changes.map(|change| {
                let mut object = change.planned.next;
                if change.effect == Effect::Put {
                    object.metadata.resource_version = Some(revision);
                }
                (change.effect, object)
            });
            self.results[group.place] =
                Some(Ok(Outcome { revision, results: results.collect(), value }));
        }
    }

    /// Records the errors of refused groups, and returns the others.
    fn refuse<'i>(&mut self, mut pack: Pack<'i>, mut refused: Refused) -> Vec<Pack<'i>> {
        pack.refusals += 1;
        let first = refused.keys().next().copied().unwrap_or(0);
        if pack.refusals > MAX_CONSECUTIVE_REFUSALS && first > 0 {
            return pack.split(first);
        }
        let groups = std::mem::take(&mut pack.groups).into_iter().enumerate();
        for (at, group) in groups {
            match refused.remove(&at) {
                Some(error) => self.results[group.place] = Some(Err(error)),
                None => pack.groups.push(group),
            }
        }
        vec![pack]
    }
}

impl Pack<'_> {
    /// Two packs, the later one first, so that the earlier one is the next to be taken from the end.
    fn split(mut self, at: usize) -> Vec<Self> {
        let rest = Self { groups: self.groups.split_off(at), attempts: 0, refusals: self.refusals };
        vec![rest, Self { attempts: 0, refusals: 0, ..self }]
    }

    fn halves(self) -> Vec<Self> {
        let half = self.groups.len() / 2;
        self.split(half)
    }
}
