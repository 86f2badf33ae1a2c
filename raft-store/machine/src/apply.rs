//! Applies an encoded command to a machine. Members, stores in memory and the test kit all run this.
//!
//! Invariant: a release that is too old for a command returns no result.

use crate::draft::Draft;
use crate::keys::Keys;
use crate::large_answers::fit_one_command;
use crate::maintenance::Maintenance;
use crate::note::Note;
use crate::reconcile::Started;
use crate::requests::{DIGEST_BYTES, Request, Requests, Retention};
use crate::schema::Declared;
use crate::sessions::{Records, Senders};
use crate::source::{Source, Writes};
use crate::tables::{RowEdit, RowWrite, TableTypes};
use crate::waiting::{Recording, WaitQueues};
use crate::wire::{Envelope, FOREIGN, Kind, Mode, Outcome};
use crate::{RequestId, Schema, State, StateMachine, encode, versions};
use bytes::Bytes;
use quorate_codec::{tagged, unknown_fields};
use quorate_metrics::guard::Call;
use quorate_seams::bug;
use quorate_seams::sync::Mutex;
use quorate_store::{Error as StoreError, Op, Txn};
use quorate_types::limits::{MAX_REQUEST_BYTES, MAX_TXN_OPS};
use ring::digest::{SHA256, digest};
use std::any::TypeId;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// A larger answer would not fit into a message between members.
const MAX_ANSWER_BYTES: usize = 60 << 20;

/// A machine without its types.
pub(crate) struct Registered {
    pub(crate) name: &'static str,
    pub(crate) version: u32,
    pub(crate) type_id: TypeId,
    pub(crate) keys: Keys,
    pub(crate) schema: Declared,
    pub(crate) table_types: TableTypes,
    pub(crate) remembered_requests: u64,
    /// The commands of this process that wait.
    pub(crate) queues: WaitQueues,
    pub(crate) key_retention: Duration,
    pub(crate) senders: Senders,
    /// The reconcilers that this process has started.
    pub(crate) reconcilers: Started,
    /// By table, the fields for which this process, as the leader, holds the cluster version back.
    pub(crate) dropped_fields: Mutex<BTreeMap<&'static str, BTreeSet<String>>>,
    run: Box<Run>,
    /// Encodes a command again that was sent as JSON, which has sets in any order.
    to_binary: fn(&[u8]) -> Option<Vec<u8>>,
}

/// Decodes and applies a command; fails if it cannot be decoded.
type Run = dyn Fn(Draft<'_>, &[u8]) -> serde_json::Result<Effects> + Send + Sync;

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Effects {
    pub(crate) outcome: Outcome,
    pub(crate) writes: Writes,
}

/// The command needs this version of the machine, which is newer than this program's.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unsupported(pub(crate) u32);

impl Registered {
    pub(crate) fn new<M: StateMachine>(machine: M) -> Self {
        let machine = Arc::new(machine);
        Self {
            name: M::NAME,
            version: M::VERSION,
            type_id: TypeId::of::<M>(),
            keys: Keys::of(M::NAME),
            schema: Schema::collect(Arc::clone(&machine)),
            table_types: TableTypes::default(),
            remembered_requests: M::REMEMBERED_REQUESTS,
            queues: WaitQueues::default(),
            key_retention: M::IDEMPOTENCY_KEY_RETENTION,
            senders: Senders::default(),
            reconcilers: Started::default(),
            dropped_fields: Mutex::default(),
            to_binary: |json| {
                quorate_codec::to_vec(&serde_json::from_slice::<M::Command>(json).ok()?).ok()
            },
            run: Box::new(move |draft, body| run(&*machine, draft, body)),
        }
    }

    pub(crate) fn apply(
        &self,
        source: &dyn Source,
        command: &[u8],
    ) -> Result<Effects, Unsupported> {
        let active =
            source.get(self.keys.active.as_bytes()).map_or(0, |text| versions::parse(&text));
        if active > self.version {
            return Err(Unsupported(active));
        }
        if let Some(maintenance) = Maintenance::decode(command) {
            return Ok(maintenance.apply(Draft::new(source, self, active)));
        }
        let command = match Envelope::decode(command) {
            // Releases that logged their commands refused the other modes; see `crate::replay`.
            Some(command) if command.mode == Mode::Plain || source.runs_on_leader() => command,
            _ => return Ok(Effects::none(Kind::Refused, FOREIGN)),
        };
        let mut effects = self.apply_once(source, active, &command)?;
        self.defer_shapes(source, &mut effects.writes);
        Ok(effects)
    }

    /// Leaves the first records of shapes to a later command if this one has no room for them.
    pub(crate) fn defer_shapes(&self, source: &dyn Source, writes: &mut Writes) {
        let is_first = |key: &Bytes| self.keys.is_shape(key) && source.get(key).is_none();
        if !fit_one_command(writes) {
            writes.retain(|key, _| !is_first(key));
        }
    }

    /// Applies a command, unless an earlier attempt has.
    fn apply_once(
        &self,
        source: &dyn Source,
        active: u32,
        command: &Envelope<'_>,
    ) -> Result<Effects, Unsupported> {
        if let Some(id) = command.id {
            return self.apply_request(source, active, command, id);
        }
        let sequence = if bug("ignore-sessions") { None } else { command.sequence };
        let Some(sequence) = sequence else { return self.apply_new(source, active, command) };
        let records = Records::read(source, &self.keys, sequence);
        if let Some(outcome) = records.outcome() {
            return Ok(Effects { outcome, writes: Writes::new() });
        }
        let mut effects = self.apply_new(source, active, command)?;
        self.defer_shapes(source, &mut effects.writes);
        records.record(self, &mut effects);
        Ok(effects)
    }

    fn apply_request(
        &self,
        source: &dyn Source,
        active: u32,
        command: &Envelope<'_>,
        id: RequestId,
    ) -> Result<Effects, Unsupported> {
        let requests = Requests::read(source, &self.keys.root);
        let request = Request { id, digest: self.digest(command.body) };
        let retention =
            Retention { window: self.remembered_requests.max(1), key_time: self.key_retention };
        let mut writes = Writes::new();
        let known = requests.outcome(id, &request.digest);
        if let Some(outcome) = known.or_else(|| requests.refusal(id, retention, &mut writes)) {
            return Ok(Effects { outcome, writes });
        }
        let mut effects = self.apply_new(source, active, command)?;
        // A former owner must not use up the id under which its successor repeats the request.
        if !effects.outcome.is_provisional()
            && !matches!(effects.outcome.kind(), Kind::Fenced | Kind::Blocked)
        {
            requests.remember(request, &effects.outcome, retention, &mut effects.writes);
        }
        Ok(effects)
    }

    /// Tells commands apart. It is the same for a retry by a release that has added an optional field.
    fn digest(&self, body: &[u8]) -> [u8; DIGEST_BYTES] {
        let normalize = quorate_codec::unstable::normalized;
        let normalized = match tagged::strip_tag(body) {
            Some(binary) => normalize(binary),
            None => guard(self.name).run(|| normalize(&(self.to_binary)(body)?)).ok().flatten(),
        };
        let hash = digest(&SHA256, normalized.as_deref().unwrap_or(body));
        *hash.as_ref().first_chunk().expect("the hash is longer")
    }

    fn apply_new(
        &self,
        source: &dyn Source,
        active: u32,
        command: &Envelope<'_>,
    ) -> Result<Effects, Unsupported> {
        for &(key, value) in &command.fences {
            if source.get(key).as_deref() != Some(value) && !bug("ignore-fence") {
                return Ok(Effects::none(Kind::Fenced, key.escape_ascii().to_string()));
            }
        }
        for &(key, created) in &command.subjects {
            if source.create_revision(key) != created && !bug("ignore-fence") {
                return Ok(Effects::none(Kind::Fenced, key.escape_ascii().to_string()));
            }
        }
        if command.since > active {
            let reason = format!("it needs version {}, which is not active", command.since);
            return Ok(Effects::none(Kind::Refused, reason));
        }
        // Outside `run`, because the application's serde code may panic as well.
        match guard(self.name).run(|| self.run_in_mode(source, active, command)) {
            Ok(Ok(effects)) => {
                if effects.outcome.kind() == Kind::Refused && command.sender < self.version {
                    source.report_unreadable(&String::from_utf8_lossy(effects.outcome.body()));
                }
                Ok(effects)
            }
            // `since` was wrong: members of the sender's release apply this command.
            Ok(Err(_)) if command.sender > self.version => Err(Unsupported(command.sender)),
            Ok(Err(error)) => {
                let reason = format!("invalid command: {error}");
                source.report_unreadable(&reason);
                Ok(Effects::none(Kind::Refused, reason))
            }
            Err(panic) => Ok(Effects::none(Kind::Panicked, panic.message())),
        }
    }

    fn run_in_mode(
        &self,
        source: &dyn Source,
        active: u32,
        command: &Envelope<'_>,
    ) -> serde_json::Result<Effects> {
        match command.mode {
            Mode::Plain => (self.run)(Draft::new(source, self, active), command.body),
            Mode::Waiting => {
                let recording = Recording::new(source, &self.keys);
                let effects = (self.run)(Draft::new(&recording, self, active), command.body)?;
                Ok(Effects { outcome: recording.annotate(effects.outcome), ..effects })
            }
            Mode::Row => RowWrite::apply(Draft::new(source, self, active), command.body),
            Mode::Note => Note::apply(Draft::new(source, self, active), command.body),
            Mode::Edit => RowEdit::apply(Draft::new(source, self, active), command.body),
        }
    }
}

impl fmt::Debug for Registered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (version {})", self.name, self.version)
    }
}

impl Effects {
    fn none(kind: Kind, body: impl Into<Vec<u8>>) -> Self {
        Self { outcome: Outcome::new(kind, body), writes: Writes::new() }
    }
}

/// The operations that carry out writes.
pub(crate) fn ops(writes: Writes) -> Vec<Op> {
    let op = |(key, json): (Bytes, _)| match json {
        Some(json) => Op::put(key, json),
        None => Op::delete(key),
    };
    writes.into_iter().map(op).collect()
}

/// Fails if a member would not take this many writes, or writes of this size.
pub(crate) fn check_writes(writes: &Writes) -> Result<(), StoreError> {
    Txn::ops(ops(writes.clone())).check(MAX_TXN_OPS)
}

/// Fails if a member would not take an encoded command of this size.
pub(crate) fn check_size(command: &[u8]) -> Result<(), StoreError> {
    if command.len() > MAX_REQUEST_BYTES {
        return Err(StoreError::TooLarge { bytes: command.len(), limit: MAX_REQUEST_BYTES });
    }
    Ok(())
}

/// A command that hangs is reported by its member.
pub(crate) fn guard(name: &str) -> Call<'_> {
    Call::new("state machine", name, "apply").stuck_after(Duration::MAX)
}

fn run<M: StateMachine>(machine: &M, draft: Draft<'_>, body: &[u8]) -> serde_json::Result<Effects> {
    let command = tagged::from_slice(body)?;
    let in_binary = encode::prefers_binary::<M>() && tagged::strip_tag(body).is_some();
    let source = draft.overlay.source;
    let keys = &draft.machine.keys;
    if let Err(outcome) = draft.check_blocking_migrations() {
        return Ok(Effects { outcome, writes: Writes::new() });
    }
    if source.runs_on_leader() {
        let removed = &draft.machine.schema.removed_command_fields;
        if let Some(field) = unknown_fields::find_tagged(&command, body, removed).first() {
            let reason = format!(
                "the command has the field `{field}`, which the leader's release does not know: raise VERSION and `since` \
                 for a new field, or declare a former one with `Schema::removed_command_fields`"
            );
            return Ok(Effects::none(Kind::NotReady, reason));
        }
    }
    // A panic may be the consequence of a value that was left out, which is then the better reason.
    let answer = guard(M::NAME).run(|| machine.apply(&mut State::new(&draft), command));
    let (kind, encoded, writes) = match (draft.finish(), answer) {
        (Err(outcome), _) => return Ok(Effects { outcome, writes: Writes::new() }),
        (Ok(_), Err(panic)) => return Ok(Effects::none(Kind::Panicked, panic.message())),
        (Ok(writes), Ok(Ok(response))) => {
            (Kind::Response, encode::answer(source, &response, in_binary), writes)
        }
        (Ok(mut writes), Ok(Err(why))) => {
            // The rejection may rest on the time, so no later command may see an earlier one.
            writes.retain(|key, _| *key == keys.time);
            (Kind::Rejection, encode::answer(source, &why, in_binary), writes)
        }
    };
    Ok(match encoded {
        Ok(body) if body.len() > MAX_ANSWER_BYTES => Effects::none(
            Kind::InvalidInput,
            format!("its answer has {} bytes, and the limit is {MAX_ANSWER_BYTES}", body.len()),
        ),
        Ok(body) => Effects { outcome: Outcome::new(kind, body), writes },
        Err(error) => Effects::none(Kind::Refused, format!("invalid answer: {error}")),
    })
}
