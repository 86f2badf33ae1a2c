//! The machine's side of sessions: the last command of each sender.

use super::senders::SESSION_LENGTH;
use super::{Sequence, block};
use crate::apply::{Effects, Registered};
use crate::keys::Keys;
use crate::large_answers::{self, fit_one_command};
use crate::source::{Source, UNDECRYPTABLE, Writes};
use crate::span::{Direction, join, prefixed};
use crate::time::Timestamp;
use crate::wire::{Kind, Outcome};
use bytes::{Buf, Bytes};
use quorate_types::limits::MAX_TXN_OPS;
use std::cmp::Ordering;
use std::time::Duration;

/// How long a record is kept. The margin is for the clocks of different leaders.
pub(super) const RETENTION: Duration = SESSION_LENGTH.saturating_mul(3);
/// A command looks for expired records if it adds a record, or if its number is a multiple of this.
const EXPIRY_INTERVAL: u64 = 64;
/// The most records that one command removes.
const MAX_EXPIRED: usize = 128;
/// The number of a record that cannot be decrypted or decoded. Such a record counts as expired.
const UNREADABLE: u64 = u64::MAX;

/// A block is stored as a record with the number 0, whose outcome is this and the entries.
const BLOCK_MARK: &[u8] = &[Kind::Expired as u8];

/// What a machine knows of one sender.
pub(crate) struct Records<'a> {
    source: &'a dyn Source,
    keys: &'a Keys,
    sequence: Sequence,
    /// The key of its own record, and that of its block.
    key: Bytes,
    block_key: Bytes,
    /// The entries of that block.
    block: Bytes,
    /// The later one of its own record and its entry in the block.
    last: Option<Record>,
}

struct Record {
    number: u64,
    written: Timestamp,
    /// [`Kind::Forgotten`] stands for a large answer, which has a key of its own for as long as there is room.
    outcome: Outcome,
}

impl<'a> Records<'a> {
    pub(crate) fn read(source: &'a dyn Source, keys: &'a Keys, sequence: Sequence) -> Self {
        let Sequence { session, sender, .. } = sequence;
        let key_of = |id: u32| {
            let parts: [&[u8]; 4] = [
                &keys.sessions,
                &session.created.to_be_bytes(),
                &session.random.to_be_bytes(),
                &id.to_be_bytes(),
            ];
            Bytes::from(parts.concat())
        };
        let key = key_of(sender);
        let block_key = key_of(block::id_of(sender));
        let mut block = Bytes::new();
        let in_block = source.get(&block_key).map(Record::decode).and_then(|record| {
            if record.number == UNREADABLE {
                return Some(record);
            }
            block = record.outcome.0.slice(BLOCK_MARK.len().min(record.outcome.0.len())..);
            block::get(&block, sender).map(|(number, outcome)| Record {
                number,
                outcome: Outcome(outcome),
                ..record
            })
        });
        let own = source.get(&key).map(Record::decode);
        let last = own.into_iter().chain(in_block).max_by_key(|record| record.number);
        Self { source, keys, sequence, key, block_key, block, last }
    }

    /// The outcome of the attempt, unless the command has to run.
    pub(crate) fn outcome(&self) -> Option<Outcome> {
        // The later one of a sender's two records may have expired before the other.
        let unless_expired = || {
            let min_created = self.min_created();
            (self.sequence.session.created < min_created)
                .then(|| Outcome::new(Kind::Expired, min_created.to_be_bytes()))
        };
        let Some(last) = &self.last else { return unless_expired() };
        if last.number == UNREADABLE {
            let min_created = self.sequence.session.created.saturating_add(1);
            return Some(Outcome::new(Kind::Expired, min_created.to_be_bytes()));
        }
        match self.sequence.number.cmp(&last.number) {
            Ordering::Greater => unless_expired(),
            Ordering::Equal => {
                let large =
                    self.large_answer(&self.key, last).and_then(|key| self.source.get(&key));
                Some(large.map_or_else(|| last.outcome.clone(), Outcome))
            }
            // The sender has gone on, so nobody waits for this command.
            Ordering::Less => Some(Outcome::new(Kind::Forgotten, "")),
        }
    }

    /// Adds the record of a command that has run to its effects, if it needs one.
    pub(crate) fn record(&self, machine: &Registered, Effects { outcome, writes }: &mut Effects) {
        let is_needed = if self.sequence.is_repetition {
            // An attempt that is still on its way has the same fence, which never holds again.
            outcome.kind() != Kind::Fenced
        } else {
            writes.keys().any(|key| !self.keys.is_bookkeeping(key))
        };
        if !is_needed {
            return;
        }
        let window = machine.remembered_requests;
        let has_room = fit_one_command(writes);
        let is_large = !has_room || large_answers::is_large(self.source, outcome, window);
        let record = Record {
            number: self.sequence.number,
            written: self.source.wall_time().unwrap_or_default().into(),
            outcome: if is_large { Outcome::new(Kind::Forgotten, "") } else { outcome.clone() },
        };
        let former_answer = self.last.as_ref().and_then(|last| self.large_answer(&self.key, last));
        // Only a sender's own record leads to a large answer.
        let is_short =
            !is_large && former_answer.is_none() && outcome.0.len() <= block::MAX_OUTCOME_BYTES;
        if has_room && writes.len() < MAX_TXN_OPS / 2 {
            writes.extend(former_answer.map(|key| (key, None)));
            if self.last.is_none() || record.number.is_multiple_of(EXPIRY_INTERVAL) {
                self.expire(record.written, writes);
            }
        }
        if is_short {
            let mut value =
                Record { number: 0, outcome: Outcome(Bytes::from_static(BLOCK_MARK)), ..record }
                    .encode();
            block::put(&mut value, &self.block, self.sequence.sender, record.number, &outcome.0);
            writes.insert(self.block_key.clone(), Some(value.into()));
            return;
        }
        writes.insert(self.key.clone(), Some(record.encode().into()));
        if let Some(key) = self.large_answer(&self.key, &record) {
            large_answers::keep(self.source, &self.keys.root, key, outcome, window, writes);
        }
    }

    /// Removes the oldest records that have expired. A record from a clock that was far ahead counts as expired, too.
    fn expire(&self, now: Timestamp, writes: &mut Writes) {
        let oldest = |limit| {
            let all = prefixed(self.keys.sessions.clone());
            let found = self.source.scan(&all, Direction::Ascending, limit).into_iter();
            let records = found.map(|(key, value)| (key, Record::decode(value)));
            records.take_while(|(_, it)| (now - it.written).max(it.written - now) > RETENTION)
        };
        if oldest(1).next().is_none() {
            return;
        }
        let mut min_created = self.min_created();
        for (key, record) in oldest(MAX_EXPIRED) {
            let created = (&key[self.keys.sessions.len()..]).try_get_u64().unwrap_or(0);
            min_created = min_created.max(created.saturating_add(1));
            writes.extend(self.large_answer(&key, &record).map(|answer| (answer, None)));
            writes.insert(key, None);
        }
        writes.insert(
            self.keys.expired_sessions.clone(),
            Some(min_created.to_be_bytes().to_vec().into()),
        );
    }

    fn min_created(&self) -> u64 {
        let stored = self.source.get(&self.keys.expired_sessions);
        stored.and_then(|mut bytes| bytes.try_get_u64().ok()).unwrap_or(0)
    }

    /// The key of a record's answer, if that is large.
    fn large_answer(&self, key: &[u8], record: &Record) -> Option<Bytes> {
        (record.outcome.kind() == Kind::Forgotten).then(|| {
            let prefix = format!("{}requests/answers/", self.keys.root);
            join(
                &join(prefix.as_bytes(), &key[self.keys.sessions.len()..]),
                &record.number.to_be_bytes(),
            )
        })
    }
}

impl Record {
    fn encode(&self) -> Vec<u8> {
        [&self.number.to_be_bytes()[..], &self.written.to_bytes(), &self.outcome.0].concat()
    }

    fn decode(bytes: Bytes) -> Self {
        let parse = |mut bytes: Bytes| {
            let number = bytes.try_get_u64().ok()?;
            Some(Self { number, written: Timestamp::take(&mut bytes)?, outcome: Outcome(bytes) })
        };
        Some(bytes).filter(|it| !it.starts_with(UNDECRYPTABLE)).and_then(parse).unwrap_or_else(
            || Self {
                number: UNREADABLE,
                written: Timestamp::EPOCH,
                outcome: Outcome::new(Kind::Expired, ""),
            },
        )
    }
}
