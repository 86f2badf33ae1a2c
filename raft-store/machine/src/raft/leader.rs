//! Runs a command on the leader, which replicates its writes.

use super::Installed;
use super::encryption::Decryptor;
use crate::apply::Unsupported;
use crate::growth::Room;
use crate::maintenance::Maintenance;
use crate::pace::{MachineTime, Pace};
use crate::source::Source;
use crate::span::{Direction, Span};
use bytes::Bytes;
use quorate_member::{Evaluation, LeaderMachine, LeaderView};
use quorate_seams::{Clock, WallTime};
use quorate_store::Error;
use quorate_types::Revision;
use std::cell::Cell;

impl LeaderMachine for Installed {
    fn evaluate(&self, state: &LeaderView<'_>, command: &[u8]) -> Result<Evaluation, Error> {
        let decryptor = Decryptor::new(self.cipher.as_ref(), &self.machine.keys);
        let source = LeaderSource {
            view: state,
            clock: &*self.clock,
            pace: &self.pace,
            decryptor,
            quota: self.quota,
            quota_share: self.quota_share,
            uses_reserve: Cell::new(false),
        };
        let applied = self.machine.apply(&source, command);
        let mut effects = applied.map_err(|Unsupported(needed)| {
            Error::unavailable(format!(
                "the command needs version {needed} of the machine {:?}, but the leader has \
                 version {}: upgrade it",
                self.machine.name, self.machine.version
            ))
        })?;
        // A step of maintenance has already left out whatever needs room.
        let is_maintenance = Maintenance::decode(command).is_some();
        let fits_full_store = state.is_full()
            && (is_maintenance
                || source.room() >= Room::needed(&source, &self.machine.keys, &effects.writes));
        source.decryptor.finish()?;
        self.encrypt(state, &mut effects.writes)?;
        let evaluation = Evaluation::new(effects.outcome.0, effects.writes.into_iter().collect())
            .with_unversioned(self.machine.keys.sessions.clone());
        Ok(if fits_full_store { evaluation.without_growth() } else { evaluation })
    }
}

struct LeaderSource<'v, 'a> {
    view: &'v LeaderView<'a>,
    clock: &'v dyn Clock,
    pace: &'v Pace,
    decryptor: Decryptor<'v>,
    quota: u64,
    quota_share: u64,
    uses_reserve: Cell<bool>,
}

impl Source for LeaderSource<'_, '_> {
    fn get(&self, key: &[u8]) -> Option<Bytes> {
        self.decryptor.open(key, self.view.get(key)?)
    }

    fn scan(&self, span: &Span, direction: Direction, limit: usize) -> Vec<(Bytes, Bytes)> {
        let found = match direction {
            Direction::Ascending => self.view.first_in(span.clone(), limit),
            Direction::Descending => self.view.last_in(span.clone(), limit),
        };
        let open =
            |(key, value): (Bytes, Bytes)| self.decryptor.open(&key, value).map(|it| (key, it));
        found.into_iter().map_while(open).collect()
    }

    fn create_revision(&self, key: &[u8]) -> Revision {
        self.view.create_revision(key)
    }

    fn mod_revision(&self, key: &[u8]) -> Revision {
        self.view.mod_revision(key)
    }

    fn wall_time(&self) -> Option<WallTime> {
        Some(self.clock.wall())
    }

    fn time_after(&self, key: &[u8], stored: MachineTime) -> MachineTime {
        self.pace.next(stored, || self.mod_revision(key), self.clock.wall(), self.clock.now())
    }

    fn revision(&self) -> Revision {
        self.view.min_revision()
    }

    fn is_full(&self) -> bool {
        self.view.is_full()
    }

    fn room(&self) -> Room {
        if !self.is_full() {
            return Room::Plenty;
        }
        match Room::when_full(self.quota, |bytes| self.view.exceeds(bytes)) {
            Room::Reserve if self.uses_reserve.get() => Room::Plenty,
            room => room,
        }
    }

    fn use_reserve(&self) {
        self.uses_reserve.set(true);
    }

    fn quota_share(&self) -> u64 {
        self.quota_share
    }

    fn revision_is_lower_bound(&self) -> bool {
        true
    }
}
