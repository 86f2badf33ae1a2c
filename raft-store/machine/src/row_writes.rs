//! How a client writes the rows of an open table.

use crate::tables::{Condition, OpenTable, RowWrite};
use crate::wire::{Envelope, Kind, Mode, Outcome};
use crate::{AsKey, Error, StateMachine, TableClient};
use quorate_codec::{Key, tagged, unknown_fields};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;

/// # Writes
///
/// These need a table that the machine has [opened](crate::Schema::open). Each is applied once and retried as by
/// [`crate::Client::execute`], under the [fences](crate::Client::fenced) of the client.
impl<M: StateMachine, K: Key, V: Serialize + DeserializeOwned + 'static> TableClient<M, K, V> {
    /// Inserts or replaces a row, and updates the table's indexes.
    ///
    /// # Errors
    /// [`Error::Refused`] if the table is not open, [`Error::Duplicate`], [`Error::NotReady`] if the stored row has a field
    /// that `V` does not know, or as [`crate::Client::execute`].
    pub async fn insert(&self, key: &(impl AsKey<K> + ?Sized), row: &V) -> Result<(), Error> {
        let key = owned::<M, K>(key)?;
        let row = self.encode(row)?;
        // The leader may know more fields than this release, so it returns a stored row that has other ones.
        let mut known = BTreeSet::new();
        loop {
            let outcome =
                self.write(&key, Condition::Dropping(known.clone()), Some(row.clone())).await?;
            if outcome.kind() == Kind::Response {
                return Ok(());
            }
            self.check_fields(&key, outcome.body())?;
            known.extend(unknown_fields::missing_names(outcome.body(), &row));
        }
    }

    /// Removes a row, and returns whether there was one.
    ///
    /// # Errors
    /// As [`TableClient::insert`].
    pub async fn remove(&self, key: &(impl AsKey<K> + ?Sized)) -> Result<bool, Error> {
        Ok(self.write(&owned::<M, K>(key)?, Condition::Any, None).await?.body() == [1])
    }

    /// Replaces a row by `new` if it is equal to `expected`, and returns whether it was. `None` stands for no row, so
    /// this also inserts a row only if its key is free, and removes one only if it is unchanged.
    ///
    /// # Errors
    /// As [`TableClient::insert`], and [`Error::Query`] if the stored row cannot be decoded.
    pub async fn compare_and_swap(
        &self,
        key: &(impl AsKey<K> + ?Sized),
        expected: Option<&V>,
        new: Option<&V>,
    ) -> Result<bool, Error>
    where
        V: PartialEq,
    {
        let key = owned::<M, K>(key)?;
        let new = new.map(|row| self.encode(row)).transpose()?;
        let mut stored = expected.map(|row| self.encode(row)).transpose()?;
        loop {
            let outcome = self.write(&key, Condition::of(stored.as_deref()), new.clone()).await?;
            if outcome.kind() == Kind::Response {
                return Ok(true);
            }
            // An equal row has other bytes if it holds a `HashMap`, or another release has written it.
            let found = outcome.body();
            if found.is_empty()
                || expected.is_none()
                || Some(&self.decode(&key, found)?) != expected
            {
                return Ok(false);
            }
            if new.is_some() {
                self.check_fields(&key, found)?;
            }
            stored = Some(found.to_vec());
        }
    }

    /// Returns the response or the rejection.
    async fn write(
        &self,
        key: &K,
        mut condition: Condition,
        row: Option<Vec<u8>>,
    ) -> Result<Outcome, Error> {
        let machine = M::NAME;
        let table = self.table.name();
        if OpenTable::find(self.client.machine(), table).is_none() {
            let reason = format!(
                "only commands write the table {table:?}: open it in the machine's `schema`"
            );
            return Err(Error::Refused { machine, reason });
        }
        if matches!(condition, Condition::Dropping(_)) && !self.takes_dropping().await {
            condition = Condition::Any;
        }
        let key = quorate_codec::to_vec(key).map_err(unencodable::<M>)?;
        let write = RowWrite { table: table.to_owned(), key, condition, row };
        let body = quorate_codec::to_vec(&write).map_err(unencodable::<M>)?;
        let fences = self.client.fences();
        let command =
            Envelope { mode: Mode::Row, ..Envelope::new::<M>(M::VERSION, &fences, &body) };
        let outcome = self.client.deliver(command).await?;
        match outcome.kind() {
            Kind::Response | Kind::Rejection => Ok(outcome),
            _ => Err(outcome.error(machine)),
        }
    }

    /// Whether every leader knows [`Condition::Dropping`]. If the cluster does not tell, the write reports why.
    async fn takes_dropping(&self) -> bool {
        if !self.client.has_sessions() {
            drop(self.client.admit(0, self.client.clock().now()).await);
        }
        self.client.has_sessions() && !self.table.is_map()
    }

    /// Fails if replacing a stored row would drop a field that this release does not know.
    fn check_fields(&self, key: &K, stored: &[u8]) -> Result<(), Error> {
        let removed = self.client.machine().schema.removed_fields(self.table.name());
        let Some(field) = self.table.unknown_fields(stored, removed).into_iter().next() else {
            return Ok(());
        };
        Err(self.table.dropped_field(&format!("{key:?}"), &field).error(M::NAME))
    }

    fn encode(&self, row: &V) -> Result<Vec<u8>, Error> {
        let encode = if self.table.is_map() { tagged::to_vec } else { quorate_codec::to_vec };
        encode(row).map_err(unencodable::<M>)
    }

    fn decode(&self, key: &K, row: &[u8]) -> Result<V, Error> {
        self.table.decode(row).map_err(|error| {
            let reason =
                format!("invalid row {key:?} of the table {:?}: {error}", self.table.name());
            Error::Query { machine: M::NAME, reason }
        })
    }
}

/// Encodes a key before it clones it, which refuses a key whose depth would overflow the stack.
fn owned<M: StateMachine, K>(key: &(impl AsKey<K> + ?Sized)) -> Result<K, Error> {
    quorate_codec::key::to_vec(key).map_err(unencodable::<M>)?;
    Ok(key.to_owned())
}

fn unencodable<M: StateMachine>(error: quorate_codec::Error) -> Error {
    Error::Encode { machine: M::NAME, source: error.into_serde() }
}
