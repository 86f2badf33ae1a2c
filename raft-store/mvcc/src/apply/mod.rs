//! The state machine: takes committed entries, returns one batch of writes and its effects.
//!
//! [`crate::Mvcc::apply`] calls this, writes the batch and publishes the effects.
//!
//! Invariants: a pure function of the view and the entries. Everything is checked before the first
//! change, so a refused command has no effect. Entries at or below the applied index are skipped,
//! so replaying a log is harmless.

mod alarm;
mod auth;
mod compact;
mod custom;
mod effects;
mod growth;
pub(crate) mod invariants;
mod lease;
mod reading;
mod request;
mod speculation;
#[cfg(test)]
mod tests;
mod txn;
mod write;

pub use growth::Growth;
pub(crate) use growth::growth;
pub(crate) use lease::attached;
pub(crate) use reading::read_txn;
pub(crate) use speculation::Speculation;

use crate::auth::AuthEffects;
use crate::codec::Messages;
use crate::db::meta::Meta;
use crate::db::{Batch, Family};
use crate::index::Index;
use crate::layout::{Change, Head};
use crate::overlay::Overlay;
use crate::read::Keyspace;
use crate::replay::{ComputedEntry, Recorder};
use crate::{ApplyEntry, Command, EntryKind, Error, LeaseChange, Machines, Outcome, Reply};
use bytes::Bytes;
use quorate_auth::AuthState;
use quorate_store::Event;
use quorate_types::{LogIndex, Revision, Term};
use std::sync::Arc;

/// The result of applying a batch of entries.
pub(crate) struct Effects {
    pub(crate) batch: Batch,
    /// The index after the batch, and the changes that were added to it.
    pub(crate) index: Index,
    pub(crate) written: Vec<Written>,
    /// Whether `revisions` has all changes.
    pub(crate) watched: bool,
    pub(crate) meta: Meta,
    pub(crate) outcomes: Vec<Option<Outcome>>,
    /// The new revisions, with their changes if there are watchers.
    pub(crate) revisions: Vec<(Revision, Vec<Event>)>,
    pub(crate) leases: Vec<LeaseChange>,
    pub(crate) auth: AuthEffects,
    /// Bytes of keys and values that were overwritten or deleted.
    pub(crate) outdated: u64,
    /// The entries that have run the application's code.
    pub(crate) computed: Vec<ComputedEntry>,
}

/// One change of a batch.
#[derive(Debug)]
pub(crate) struct Written {
    pub(crate) key: Bytes,
    pub(crate) head: Head,
    /// The change that it outdates.
    pub(crate) before: Option<Change>,
    /// Whether the index keeps its value.
    pub(crate) is_in_index: bool,
}

/// Applies entries to a state that stands at `meta` and has the users and roles of `auth`. Changes
/// are collected for watchers only if `watched` is true.
pub(crate) fn apply<'a>(
    keyspace: Keyspace<'a>,
    meta: Meta,
    auth: Arc<AuthState>,
    entries: Vec<ApplyEntry>,
    machines: &'a Machines,
    watched: bool,
) -> Result<Effects, Error> {
    let mut machine = Machine { watched, ..Machine::new(keyspace, meta, auth, machines) };
    let outcomes =
        entries.into_iter().map(|entry| machine.entry(entry)).collect::<Result<_, _>>()?;
    let (key, value) = machine.meta.encode(machine.index.record());
    machine.state.put(Family::Meta, key, value);
    Ok(Effects {
        batch: machine.state.batch,
        index: machine.index,
        watched: machine.watched,
        written: machine.written,
        meta: machine.meta,
        outcomes,
        revisions: machine.revisions,
        leases: machine.leases,
        auth: machine.auth_effects,
        outdated: machine.outdated,
        computed: machine.recorder.into_entries(),
    })
}

/// Position of the entry that is being applied.
#[derive(Clone, Copy, Default)]
struct Position {
    index: LogIndex,
    term: Term,
}

struct Machine<'a> {
    state: Overlay<'a>,
    index: Index,
    written: Vec<Written>,
    meta: Meta,
    machines: &'a Machines,
    revisions: Vec<(Revision, Vec<Event>)>,
    leases: Vec<LeaseChange>,
    auth: Arc<AuthState>,
    auth_effects: AuthEffects,
    entry: Position,
    outdated: u64,
    recorder: Recorder,
    watched: bool,
}

impl<'a> Machine<'a> {
    fn new(
        Keyspace { view, index }: Keyspace<'a>,
        meta: Meta,
        auth: Arc<AuthState>,
        machines: &'a Machines,
    ) -> Self {
        Self {
            state: Overlay::new(view),
            index: index.clone(),
            written: Vec::new(),
            meta,
            machines,
            revisions: Vec::new(),
            leases: Vec::new(),
            auth,
            auth_effects: AuthEffects::default(),
            entry: Position::default(),
            outdated: 0,
            recorder: Recorder::default(),
            watched: false,
        }
    }

    /// The keys, with the changes made so far.
    fn keyspace(&self) -> Keyspace<'_> {
        Keyspace { view: &self.state, index: &self.index }
    }

    fn entry(&mut self, entry: ApplyEntry) -> Result<Option<Outcome>, Error> {
        if self.meta.applied.index.is_some_and(|applied| entry.index <= applied) {
            return Ok(None);
        }
        invariants::check_term(self.meta.applied.term, entry.term)?;
        self.meta.applied.index = Some(entry.index);
        self.meta.applied.term = entry.term;
        self.entry = Position { index: entry.index, term: entry.term };
        match entry.kind {
            EntryKind::Blank => Ok(None),
            EntryKind::Membership(membership) => {
                self.meta.applied.membership = membership;
                Ok(None)
            }
            EntryKind::Command(bytes) => {
                let version = bytes.first().copied().unwrap_or_default();
                let messages = Messages::of(bytes.clone())
                    .map_err(|source| Error::Command { index: entry.index, source })?;
                if version > self.meta.version {
                    self.meta.begin_version(version);
                }
                let outcome = match messages {
                    Messages::One(message) => self.message(message)?,
                    Messages::Batch(messages) => {
                        let outcomes = messages.into_iter().map(|message| self.message(message));
                        Ok(Reply::Batch(outcomes.collect::<Result<_, _>>()?))
                    }
                    Messages::Effects(_) if self.meta.is_corrupt() => alarm::corrupt(),
                    Messages::Effects(effects) => Ok(Reply::Batch(self.effects(effects)?)),
                };
                self.recorder.end_entry(entry.index, entry.term, bytes);
                Ok(Some(outcome))
            }
        }
    }

    fn message(&mut self, message: Bytes) -> Result<Outcome, Error> {
        let command = Command::decode_message(message)
            .map_err(|source| Error::Command { index: self.entry.index, source })?;
        self.command(command)
    }

    fn command(&mut self, command: Command) -> Result<Outcome, Error> {
        match command {
            Command::Txn(txn) => self.txn(txn),
            Command::Compact { .. } | Command::LeaseGrant { .. } | Command::LeaseRevoke { .. }
                if self.meta.is_corrupt() =>
            {
                Ok(alarm::corrupt())
            }
            Command::Compact { revision } => Ok(self.compact(revision)),
            Command::LeaseGrant { id, ttl_seconds } => self.lease_grant(id, ttl_seconds),
            Command::LeaseRevoke { ids } => self.lease_revoke(&ids),
            Command::LeaseCheckpoint { remaining } => self.lease_checkpoint(&remaining),
            Command::Alarm { raise, alarm } => Ok(self.alarm(raise, alarm)),
            Command::Custom { machine, body } => self.replay_command(&machine, body),
            Command::Auth(change) => Ok(self.change_auth(&change)),
            Command::OnBehalf { caller, command } => self.on_behalf(&caller, *command),
            Command::Batch(commands) => {
                let outcomes = commands.into_iter().map(|command| self.command(command));
                Ok(Ok(Reply::Batch(outcomes.collect::<Result<_, _>>()?)))
            }
        }
    }
}
