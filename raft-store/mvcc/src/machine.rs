//! Commands defined by the application; see [`Machine`].

use crate::db::meta::Meta;
use crate::index::LATEST;
use crate::read::Keyspace;
use crate::{Error, LeaderMachine, read};
use bytes::Bytes;
use quorate_store::{Error as Refusal, KeyRange, KeyValue, Op, RangeRequest, RangeResponse};
use quorate_types::{LogIndex, Revision, Term};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// Handles commands defined by the application, which are applied atomically to the key space.
///
/// An application that needs more than compare-and-write (counters, queues, allocators) implements
/// this trait and registers the machine with every member of the cluster. A command runs on the
/// leader, where the machine reads the state and returns the operations to run. Only these
/// operations enter the log, so members cannot come to differ through a command. The effects are
/// ordinary keys, so transactions, watches, snapshots, hashes and compaction cover them.
///
/// Invariants: nothing changes the state between the machine's reads and its operations, so all
/// other writes wait while it runs. The operations run as one transaction; if the store refuses
/// that, the command is refused and has no effect. So is a command that makes the machine panic,
/// unless the program is built with `panic = "abort"`.
///
/// The crate `quorate-machine` adds types, versions and a test kit to this trait.
///
/// ```
/// use bytes::Bytes;
/// use quorate_mvcc::{Machine, MachineEffects, MachineError, MachineView};
/// use quorate_store::Op;
///
/// /// Hands out numbers, one after the other, per name.
/// #[derive(Debug)]
/// struct Tickets;
///
/// impl Machine for Tickets {
///     fn name(&self) -> &str {
///         "tickets"
///     }
///
///     fn apply(&self, state: &MachineView<'_>, name: Bytes) -> Result<MachineEffects, MachineError> {
///         let key = [b"tickets/", &name[..]].concat();
///         let last = state.get(&key)?.map_or(0, |kv| {
///             String::from_utf8_lossy(&kv.value).parse::<u64>().unwrap_or(0)
///         });
///         let next = (last + 1).to_string();
///         Ok(MachineEffects::answer(next.clone()).op(Op::put(key, next)))
///     }
/// }
/// ```
pub trait Machine: Send + Sync + fmt::Debug + 'static {
    /// The name of the machine: a single line, the same on every member, unique in the cluster.
    fn name(&self) -> &str;

    /// Decides the effects of a command, on the leader. If the effects cannot be committed, as after an
    /// election, the command may run again. So this must change nothing by itself.
    ///
    /// Release 0.5 logs the command instead of its effects. Every member calls this for such an
    /// entry, and again when it replays its log, and all must reach the same result. So keep this
    /// deterministic until no member runs 0.5. A member does not start if its replay has other
    /// effects than the first run.
    ///
    /// # Errors
    /// [`MachineError::Refused`] for a command that is to have no effect; [`MachineError::State`]
    /// comes from the view.
    fn apply(
        &self,
        state: &MachineView<'_>,
        command: Bytes,
    ) -> Result<MachineEffects, MachineError>;

    /// What an error calls a logged command whose replay has other effects; by default only the
    /// machine is named. Leave out data that may be secret.
    fn command_name(&self, _command: &[u8]) -> Option<String> {
        None
    }

    /// The form of this machine that lets other writes go on while it runs, if it has one.
    /// [`Machine::apply`] then gets only the commands that are in the log themselves.
    fn on_leader(&self) -> Option<&dyn LeaderMachine> {
        None
    }
}

/// Why a machine returns no effects.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MachineError {
    /// The command is refused. The caller gets [`Refusal::Refused`] with this text.
    #[error("{0}")]
    Refused(String),
    /// The state could not be read. The command fails; a logged command stops the member.
    #[error(transparent)]
    State(#[from] Error),
}

/// The effects of a command: one transaction without conditions, and a response to the caller.
#[derive(Clone, Debug, Default)]
pub struct MachineEffects {
    /// The operations, with the same rules and limits as a branch of a transaction.
    pub ops: Vec<Op>,
    /// The response to the caller.
    pub answer: Bytes,
}

impl MachineEffects {
    /// A response without operations.
    #[must_use]
    pub fn answer(answer: impl Into<Bytes>) -> Self {
        Self { ops: Vec::new(), answer: answer.into() }
    }

    /// Adds an operation.
    #[must_use]
    pub fn op(mut self, op: Op) -> Self {
        self.ops.push(op);
        self
    }
}

/// The state just before a command, and the command's log position.
pub struct MachineView<'a> {
    pub(crate) keyspace: Keyspace<'a>,
    pub(crate) meta: &'a Meta,
    pub(crate) index: LogIndex,
    pub(crate) term: Term,
    /// Reads that failed or panicked. They do so on this member only, so whatever the machine makes
    /// of them must not count.
    pub(crate) failed_reads: Cell<usize>,
    pub(crate) unreadable: Cell<Option<String>>,
}

impl MachineView<'_> {
    /// The current value of a key.
    ///
    /// # Errors
    /// The database failed.
    pub fn get(&self, key: &[u8]) -> Result<Option<KeyValue>, MachineError> {
        let head = self.keyspace.index.get(key);
        self.reading(|| head.map(|head| self.keyspace.key_value(key, head)).transpose())
    }

    /// Reads a range, now or at an old revision. [`RangeRequest::consistency`] is ignored, because
    /// this is exactly the state that the command is applied to.
    ///
    /// # Errors
    /// The request is refused as by [`crate::Mvcc::range`], or the database failed.
    pub fn range(&self, request: &RangeRequest) -> Result<RangeResponse, MachineError> {
        let at = read::check(request, self.meta)
            .map_err(|refusal| MachineError::Refused(refusal.to_string()))?;
        self.reading(|| self.keyspace.range(request, at, self.meta.revision))
    }

    /// The first keys with a prefix, at most `limit`.
    ///
    /// # Errors
    /// The database failed.
    pub fn first(&self, prefix: &[u8], limit: usize) -> Result<Vec<KeyValue>, MachineError> {
        let range = KeyRange::prefix(Bytes::copy_from_slice(prefix));
        let found = self.keyspace.index.scan(&range, LATEST).first(limit);
        self.reading(|| self.keyspace.key_values(&found, false))
    }

    /// The store's revision. Changes made by the command get the next one.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.meta.revision
    }

    /// The log index that follows the state: unique among the commands that take effect, except
    /// that the commands of one batch share it.
    #[must_use]
    pub fn index(&self) -> LogIndex {
        self.index
    }

    /// Term of the leader that appends the command's entry.
    #[must_use]
    pub fn term(&self) -> Term {
        self.term
    }

    /// The error for a command that needs a newer version of a machine than this member has. A
    /// leader refuses the command. A logged command stops the member, which cannot reach the same
    /// state as the others.
    #[must_use]
    pub fn unsupported(&self, machine: &str, version: u32) -> MachineError {
        let name = format!("{machine}, version {version}");
        MachineError::State(Error::UnknownMachine { index: self.index, name })
    }

    /// Reports that the machine cannot decode the command or a value. An earlier release may have
    /// applied the command, so a replay stops here, unless it is known to have the same effects.
    pub fn report_unreadable(&self, reason: String) {
        self.unreadable.set(Some(reason));
    }

    fn reading<T>(&self, read: impl FnOnce() -> Result<T, Error>) -> Result<T, MachineError> {
        self.failed_reads.update(|count| count + 1);
        let found = read()?;
        self.failed_reads.update(|count| count - 1);
        Ok(found)
    }
}

impl fmt::Debug for MachineView<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MachineView").field("index", &self.index).finish_non_exhaustive()
    }
}

/// The machines of a member, by name.
#[derive(Clone, Debug, Default)]
pub struct Machines {
    by_name: Arc<BTreeMap<String, Arc<dyn Machine>>>,
}

impl Machines {
    /// Adds a machine; replaces one with the same name.
    #[must_use]
    pub fn with(self, machine: Arc<dyn Machine>) -> Self {
        let mut by_name = BTreeMap::clone(&self.by_name);
        by_name.insert(machine.name().to_owned(), machine);
        Self { by_name: Arc::new(by_name) }
    }

    /// The machine with this name.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Arc<dyn Machine>> {
        self.by_name.get(name)
    }

    /// The names, sorted.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.by_name.keys().map(String::as_str)
    }
}

/// A machine's refusal as the caller receives it.
pub(crate) fn refused(machine: &str, reason: String) -> Refusal {
    Refusal::Refused { machine: machine.to_owned(), reason }
}
