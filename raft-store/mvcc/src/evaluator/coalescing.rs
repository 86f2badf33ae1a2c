//! Leaves out of an entry the puts to [unversioned](crate::Evaluation::with_unversioned) keys that a later command repeats.
//!
//! Invariant: a put is left out only if the entry cannot end between the two commands. An entry ends early at a read that no
//! longer holds, or at its first put while an alarm is raised. So no command in between may read anything new, and the
//! earlier command keeps another put.

use crate::Evaluation;
use crate::codec::{EffectsMessage, ReadMessage};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub(super) struct Coalescing {
    /// What the commands so far have read of other keys, and whether that was the key's creation.
    reads: BTreeSet<(Bytes, bool)>,
    /// The puts that may still be left out, by key.
    open: BTreeMap<Bytes, Put>,
    superseded: Vec<Put>,
}

#[derive(Clone, Copy)]
struct Put {
    command: usize,
    /// Its position among all writes of the entry.
    write: usize,
}

impl Coalescing {
    pub(super) fn note_read(&mut self, read: &ReadMessage) {
        if self.reads.insert((read.key.clone(), read.is_creation)) {
            self.open.clear();
        }
    }

    /// Takes note of the next command, whose writes have yet to be added to the effects.
    pub(super) fn note_writes(&mut self, evaluation: &Evaluation, effects: &EffectsMessage) {
        let Some(prefix) = &evaluation.unversioned else { return };
        let writes = &evaluation.writes;
        let keeps_a_put =
            writes.iter().any(|(key, value)| value.is_some() && !key.starts_with(prefix));
        for (at, (key, value)) in
            writes.iter().enumerate().filter(|(_, (key, _))| key.starts_with(prefix))
        {
            let earlier = self.open.remove(key);
            if value.is_some() {
                self.superseded.extend(earlier);
                if keeps_a_put {
                    self.open.insert(
                        key.clone(),
                        Put { command: effects.counts.len(), write: effects.writes.len() + at },
                    );
                }
            }
        }
    }

    pub(super) fn finish(self, effects: &mut EffectsMessage) {
        let mut is_kept = vec![true; effects.writes.len()];
        for Put { command, write } in self.superseded {
            effects.counts[command] -= 1;
            is_kept[write] = false;
        }
        let mut is_kept = is_kept.into_iter();
        effects.writes.retain(|_| is_kept.next() == Some(true));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::WriteMessage;

    /// The keys that the commands write in the entry. Each has the other key that it reads, and the keys that it puts.
    fn entry(commands: &[(&'static str, &'static str)]) -> Vec<String> {
        let mut coalescing = Coalescing::default();
        let mut effects = EffectsMessage::default();
        for (read, keys) in commands {
            coalescing.note_read(&ReadMessage {
                command: 0,
                key: (*read).into(),
                revision: 1,
                is_creation: false,
            });
            let writes =
                keys.split(' ').map(|key| (Bytes::from(key), Some(Bytes::new()))).collect();
            let evaluation = Evaluation::new(Bytes::new(), writes).with_unversioned("s".into());
            coalescing.note_writes(&evaluation, &effects);
            effects.counts.push(evaluation.writes.len() as u64);
            effects.writes.extend(
                evaluation.writes.into_iter().map(|(key, value)| WriteMessage { key, value }),
            );
        }
        coalescing.finish(&mut effects);
        let mut keys = effects.writes.iter().map(|write| String::from_utf8_lossy(&write.key));
        let of_command = |count: &u64| {
            keys.by_ref().take(usize::try_from(*count).unwrap()).collect::<Vec<_>>().join(" ")
        };
        effects.counts.iter().map(of_command).collect()
    }

    #[test]
    fn only_the_last_put_to_an_unversioned_key_stays() {
        assert_eq!(entry(&[("r", "a s1"), ("r", "a s2"), ("r", "a s1")]), ["a", "a s2", "a s1"]);
    }

    #[test]
    fn a_put_stays_if_the_entry_can_end_before_the_next_one() {
        assert_eq!(
            entry(&[("r", "a s"), ("fence", "b"), ("r", "a s"), ("fence", "a s")]),
            ["a s", "b", "a", "a s"]
        );
        assert_eq!(entry(&[("r", "s"), ("r", "a s")]), ["s", "a s"]);
    }
}
