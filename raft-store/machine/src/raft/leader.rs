//! Runs a command on the leader, which replicates its writes.

use crate::apply::{Registered, Unsupported};
use crate::state::Source;
use bytes::Bytes;
use quorate_member::{Evaluation, LeaderMachine, LeaderView};
use quorate_store::Error;
use quorate_types::Revision;

impl LeaderMachine for Registered {
    fn evaluate(&self, state: &LeaderView<'_>, command: &[u8]) -> Result<Evaluation, Error> {
        let effects = self.apply(state, command).map_err(|Unsupported(needed)| {
            Error::unavailable(format!(
                "the command needs version {needed} of the machine {:?}, but the leader has \
                 version {}: upgrade it",
                self.name, self.version
            ))
        })?;
        let writes = effects.writes.into_iter().map(|(key, json)| (key.into(), json));
        Ok(Evaluation::new(effects.outcome.0, writes.collect()))
    }
}

impl Source for LeaderView<'_> {
    fn get(&self, key: &str) -> Option<Bytes> {
        LeaderView::get(self, key.as_bytes())
    }

    fn first(&self, prefix: &str, limit: usize) -> Vec<(String, Bytes)> {
        let found = LeaderView::first(self, prefix.as_bytes(), limit).into_iter();
        found.map(|(key, json)| (String::from_utf8_lossy(&key).into_owned(), json)).collect()
    }

    fn revision(&self) -> Revision {
        self.min_revision()
    }

    fn revision_is_lower_bound(&self) -> bool {
        true
    }
}
