//! What an operator does with a machine whose types they do not have. Keys and rows are JSON. Not a stable interface.
//!
//! Unstable: only for Quorate's own crates.

use crate::apply::{Registered, guard};
use crate::hold::hold_version;
use crate::keys::hold;
use crate::maintenance::{dry_run, reset_time};
use crate::span::{Direction, successor};
use crate::tables::{Condition, JsonTable, RowEdit};
use crate::wire::{Envelope, Kind, Mode, Outcome};
use crate::{Error, Machines, Proposer};
use bytes::{Buf, Bytes};
use quorate_seams::SharedClock;
use quorate_store::{Compare, KeyValue, RangeRequest, SharedStore, Txn};
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// The most rows in one page. Each may have more than a megabyte.
const PAGE_ROWS: usize = 128;
/// How many rows at each end of a table stand for the size of all.
const SAMPLE_ROWS: usize = 16;

/// One machine.
#[derive(Debug)]
pub struct Operator {
    machine: Arc<Registered>,
    store: SharedStore,
    proposer: Arc<dyn Proposer>,
    clock: SharedClock,
}

/// A row as an operator sees it.
#[derive(Debug, Serialize, Deserialize)]
pub struct JsonRow {
    /// Its key; `None` if that cannot be decoded.
    pub key: Option<String>,
    /// The row; with an error, what can be read without its type.
    pub row: Option<String>,
    /// Changes whenever the row does.
    pub digest: String,
    /// Why the application's types cannot show it.
    pub error: Option<String>,
}

/// Some rows, in the order of their stored keys.
#[derive(Debug, Serialize, Deserialize)]
pub struct JsonPage {
    /// The rows.
    pub rows: Vec<JsonRow>,
    /// Where the next page begins, if there are more.
    pub next: Option<Start>,
}

/// Where a page begins.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Start {
    /// At the table's first row.
    First,
    /// After the row with this key.
    After(String),
    /// After these bytes of a stored key, which need not be decodable.
    AfterStored(Vec<u8>),
}

/// What has become of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Edited {
    /// It is committed.
    Done,
    /// There is no such row.
    Missing,
    /// The row has another digest.
    Changed,
}

/// A dry run that has passed.
#[derive(Debug, Serialize, Deserialize)]
pub struct DryRun {
    /// The version of the release.
    pub version: u32,
    /// Describes each migration and index that was due.
    pub tried: Vec<String>,
}

impl Machines {
    /// An operator for each machine. `store` decrypts.
    #[doc(hidden)]
    pub fn operators(&self, store: &SharedStore, proposer: &Arc<dyn Proposer>) -> Vec<Operator> {
        let operator = |machine: &Arc<Registered>| Operator {
            machine: Arc::clone(machine),
            store: Arc::clone(store),
            proposer: Arc::clone(proposer),
            clock: self.clock(),
        };
        self.all.iter().map(operator).collect()
    }
}

impl Operator {
    /// The machine's name.
    #[must_use]
    pub fn name(&self) -> &'static str {
        self.machine.name
    }

    /// As [`crate::Client::hold_version`].
    pub async fn hold_version(&self) -> Result<u32, Error> {
        hold_version(&*self.store, self.name(), &*self.clock, Duration::ZERO).await
    }

    /// As [`crate::Client::dry_run`].
    pub async fn dry_run(&self) -> Result<DryRun, Error> {
        let tried = dry_run(&*self.store, &self.machine, &*self.clock).await?;
        Ok(DryRun { version: self.machine.version, tried })
    }

    /// As [`crate::Client::activate_version`]. Returns whether the version was held.
    pub async fn activate_version(&self) -> Result<bool, Error> {
        let release = Txn::delete(hold(self.name())).when(Compare::present(hold(self.name())));
        Ok(self.store.txn(release).await?.succeeded)
    }

    /// As [`crate::Client::reset_time`].
    pub async fn reset_time(&self) -> Result<Duration, Error> {
        reset_time(&*self.proposer, self.name()).await
    }

    /// The names of the declared tables. That of the map is empty.
    #[must_use]
    pub fn tables(&self) -> BTreeSet<&'static str> {
        self.machine.schema.all_json_types().map(|table| table.name).collect()
    }

    /// The number of rows in a table, and their bytes as estimated from those at its ends.
    pub async fn size(&self, table: &str) -> Result<(u64, u64), Error> {
        let all = self.table(table)?.rows.all();
        let count =
            self.store.range(Direction::Ascending.request(&all).count_only()).await?.count as u64;
        let mut sample = Vec::new();
        for end in [Direction::Ascending, Direction::Descending] {
            sample.extend(self.store.page(end.request(&all).limit(SAMPLE_ROWS)).await?.kvs);
        }
        let bytes: usize = sample.iter().map(|kv| kv.key.len() + kv.value.len()).sum();
        Ok((count, count.saturating_mul((bytes / sample.len().max(1)) as u64)))
    }

    /// At most `limit` rows, and at least one if there is any.
    pub async fn list(&self, table: &str, start: Start, limit: usize) -> Result<JsonPage, Error> {
        let rows = &self.table(table)?.rows;
        let mut span = rows.all();
        match start {
            Start::First => {}
            Start::After(key) => span.start = successor(&self.locate(table, &key)?),
            Start::AfterStored(key) => span.start = successor(&rows.absolute(&key)),
        }
        let request = Direction::Ascending.request(&span).limit(limit.clamp(1, PAGE_ROWS));
        let page = self.store.page(request).await?;
        let last = if page.more { page.kvs.last() } else { None };
        Ok(JsonPage {
            rows: page.kvs.iter().map(|kv| self.show(table, kv)).collect(),
            next: last.map(|kv| Start::AfterStored(rows.relative(&kv.key).to_vec())),
        })
    }

    /// The row with this key.
    pub async fn get(&self, table: &str, key: &str) -> Result<Option<JsonRow>, Error> {
        Ok(self.read(table, key).await?.map(|kv| self.show(table, &kv)))
    }

    /// Replaces a row that has this digest, or deletes it. Indexes and cascades apply, but nothing that commands check.
    pub async fn edit(
        &self,
        table: &str,
        key: &str,
        digest: &str,
        row: Option<&str>,
    ) -> Result<Edited, Error> {
        let machine = self.name();
        let Some(stored) = self.read(table, key).await? else { return Ok(Edited::Missing) };
        if !short_digest(&stored.value).eq_ignore_ascii_case(digest) {
            return Ok(Edited::Changed);
        }
        let edit = RowEdit {
            table: table.to_owned(),
            key: self.table(table)?.rows.relative(&stored.key).to_vec(),
            condition: Condition::of(Some(&stored.value)),
            row: row.map(|json| self.encode(table, json, &stored.value)).transpose()?,
        };
        let body = quorate_codec::to_vec(&edit)
            .map_err(|error| Error::Encode { machine, source: error.into_serde() })?;
        let command = Envelope::of_runtime(Mode::Edit, self.machine.version, &body).to_bytes();
        let proposed = self.proposer.propose(machine, command).await;
        let outcome = Outcome(proposed.map_err(quorate_store::Error::of_write)?.1);
        match outcome.kind() {
            Kind::Response => Ok(Edited::Done),
            Kind::Rejection => Ok(Edited::Changed),
            _ => Err(outcome.error(machine)),
        }
    }

    async fn read(&self, table: &str, key: &str) -> Result<Option<KeyValue>, Error> {
        Ok(self.store.range(RangeRequest::key(self.locate(table, key)?)).await?.kvs.pop())
    }

    fn table(&self, name: &str) -> Result<&JsonTable, Error> {
        let table = self.machine.schema.json_types(name).next();
        table.ok_or_else(|| self.invalid(format!("it declares no table {name:?}")))
    }

    fn locate(&self, table: &str, key: &str) -> Result<Bytes, Error> {
        let table = self.table(table)?;
        let parsed = self.guarded(|| table.parse_key(key));
        parsed.map_err(|why| {
            self.invalid(format!(
                "{key} is no key of {:?} ({why}): `rows list` shows what they look like",
                table.name
            ))
        })
    }

    /// By the first type that takes all of the JSON.
    fn encode(&self, table: &str, json: &str, old: &[u8]) -> Result<Vec<u8>, Error> {
        let schema = &self.machine.schema;
        let removed = schema.removed_fields(table);
        let mut first_reason = None;
        for candidate in schema.json_types(table) {
            match self.guarded(|| candidate.parse_row(json, old, removed)) {
                Ok(row) => return Ok(row),
                Err(reason) => first_reason.get_or_insert(reason),
            };
        }
        let reason = first_reason.unwrap_or_default();
        Err(self.invalid(format!("this is no row of {table:?}: {reason}")))
    }

    /// By the first type that knows all of the row, or else by the first that can decode it.
    fn show(&self, table: &str, kv: &KeyValue) -> JsonRow {
        let mut shown =
            JsonRow { key: None, row: None, digest: short_digest(&kv.value), error: None };
        let types = self.machine.schema.json_types(table);
        let exact =
            types.clone().find(|it| self.guarded(|| Ok(it.is_exact(&kv.value))) == Ok(true));
        for candidate in exact.into_iter().chain(types) {
            let key = self.guarded(|| candidate.show_key(&kv.key));
            let row = self.guarded(|| candidate.show_row(&kv.value));
            let error = key.as_ref().and(row.as_ref()).err().cloned();
            if error.is_none() || shown.error.is_none() {
                shown.key = key.ok();
                shown.row = row.ok().or_else(|| candidate.show_untyped(&kv.value));
                shown.error = error;
            }
            if shown.error.is_none() {
                break;
            }
        }
        shown
    }

    /// The application's serde code may panic.
    fn guarded<T>(&self, convert: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
        guard(self.name()).run(convert).unwrap_or_else(|panic| Err(panic.to_string()))
    }

    fn invalid(&self, reason: String) -> Error {
        Error::InvalidInput { machine: self.name(), reason }
    }
}

/// Short enough to be typed. The leader compares all of the digest.
fn short_digest(row: &[u8]) -> String {
    format!("{:016x}", digest(&SHA256, row).as_ref().get_u64())
}
