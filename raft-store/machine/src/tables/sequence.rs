//! Generated keys for the rows of a table.

use crate::TableHandle;
use crate::source::Source;
use crate::span::Direction;
use crate::wire::Outcome;

impl<V> TableHandle<'_, u64, V> {
    /// The next number of the table's sequence, as the key for a new row. None is handed out twice,
    /// even if its row is removed. A command that has no effect uses none up.
    ///
    /// The sequence begins at 1, and goes on above the table's highest key if that is ahead of it.
    #[must_use]
    pub fn next_id(&self) -> u64 {
        self.draft.check(self.advance_sequence()).unwrap_or_default()
    }

    fn advance_sequence(&self) -> Result<u64, Outcome> {
        self.draft.check_keys(self.table, crate::schema::Access::Read)?;
        let name = self.table.name();
        let failure =
            |what| Outcome::refused(format!("the sequence of the table {name:?} is {what}"));
        let key = format!("{}sequences/{name}", self.draft.machine.keys.root);
        let last: u64 = match self.draft.overlay.get(key.as_bytes()) {
            Some(text) => serde_json::from_slice(&text).map_err(|_| failure("damaged"))?,
            None => self.highest_key()?,
        };
        let next = match self.highest_key()? {
            // Nothing lies above it, but there may be free keys below.
            u64::MAX => (last..u64::MAX).map(|id| id + 1).find(|id| !self.contains_key_of(*id)),
            highest => last.max(highest).checked_add(1),
        };
        let next = next.ok_or_else(|| failure("exhausted"))?;
        self.draft.overlay.write(key.into(), Some(next.to_string().into()));
        Ok(next)
    }

    fn contains_key_of(&self, id: u64) -> bool {
        self.keyspace.encode(&id).is_ok_and(|key| self.draft.overlay.get(&key).is_some())
    }

    fn highest_key(&self) -> Result<u64, Outcome> {
        let last = self.draft.overlay.range(self.keyspace.all()).advance(Direction::Descending);
        last.map_or(Ok(0), |(key, _)| self.keyspace.decode(&key))
    }
}
