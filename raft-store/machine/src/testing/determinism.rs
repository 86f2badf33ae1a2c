//! Applies the same commands with two releases of a machine, and compares the effects byte by byte.

use super::harness::{empty, step};
use crate::StateMachine;
use crate::apply::{Effects, Registered, Unsupported};
use crate::keys::Keys;
use crate::schema::Catalog;
use crate::wire::{self, Envelope, Kind};
use bytes::Bytes;
use quorate_codec::shape;
use std::fmt;

/// Checks that two releases of a machine reach the same state and give the same answers. It finds
/// only what the given commands reach, so cover every branch of the machine.
///
/// ```
/// # use quorate_machine::{State, StateMachine, testing::Determinism};
/// # struct Tickets;
/// # impl StateMachine for Tickets {
/// #     const NAME: &'static str = "tickets";
/// #     type Command = u8; type Response = (); type Rejection = (); type Value = u8;
/// #     fn apply(&self, state: &mut State<'_, u8>, n: u8) -> Result<(), ()> { state.put("n", &n); Ok(()) }
/// # }
/// # use Tickets as OldTickets;
/// Determinism::new(|| Tickets).check_upgrade(OldTickets, [1, 2], [3])?;
/// # Ok::<(), quorate_machine::testing::Divergence>(())
/// ```
pub struct Determinism<F> {
    make: F,
}

/// A command whose effects differ between two releases.
#[derive(Clone, Debug, thiserror::Error)]
#[error(
    "command {index} of the machine {machine:?}, {command}, has other effects in the new release at \
     version {version} (a change that ignores the active version?): first {expected}, then {found}"
)]
#[non_exhaustive]
pub struct Divergence {
    /// The machine's name.
    pub machine: &'static str,
    /// The active version.
    pub version: u32,
    /// The position of the command among those given, from 0.
    pub index: usize,
    /// The command as JSON.
    pub command: String,
    /// Its answer and writes in the old release.
    pub expected: String,
    /// Its answer and writes in the new release.
    pub found: String,
}

impl<M: StateMachine, F: Fn() -> M> Determinism<F> {
    /// For the new release of a machine, which `make` returns.
    pub fn new(make: F) -> Self {
        Self { make }
    }

    /// Checks that this release behaves as an older one while the versions of that one are active,
    /// as during a rolling upgrade. Each release gets its own commands, and also applies those of the other.
    ///
    /// # Errors
    /// The first command whose effects differ.
    ///
    /// # Panics
    /// A command cannot be encoded.
    pub fn check_upgrade<Old: StateMachine>(
        &self,
        old: Old,
        old_commands: impl IntoIterator<Item = Old::Command>,
        new_commands: impl IntoIterator<Item = M::Command>,
    ) -> Result<(), Divergence> {
        let (old, new) = (Registered::new(old), Registered::new((self.make)()));
        let commands = [encode::<Old>(old_commands), encode::<M>(new_commands)].concat();
        (1..=Old::VERSION).try_for_each(|version| compare(&old, &new, version, &commands))
    }
}

impl<F> fmt::Debug for Determinism<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Determinism").finish_non_exhaustive()
    }
}

/// The commands, each with the version that it needs. They are JSON where possible, so that a
/// [`Divergence`] can show them and their answers.
fn encode<M: StateMachine>(commands: impl IntoIterator<Item = M::Command>) -> Vec<(u32, Bytes)> {
    let encode = |command| {
        let since = wire::since::<M>(&command);
        let encoded = match quorate_codec::json::to_vec(&command) {
            Ok(json) => Ok(Envelope::new::<M>(since, &[], &json).to_bytes()),
            Err(_) => Envelope::encode::<M>(&command),
        };
        (since, encoded.unwrap_or_else(|error| panic!("{error}")))
    };
    commands.into_iter().map(encode).collect()
}

/// Applies the commands that a version knows with both releases, each to a state of its own.
fn compare(
    old: &Registered,
    new: &Registered,
    version: u32,
    commands: &[(u32, Bytes)],
) -> Result<(), Divergence> {
    let mut old_state = empty(old, version);
    let mut new_state = empty(new, version);
    let known = commands.iter().enumerate().filter(|(_, (since, _))| *since <= version);
    for (index, (_, command)) in known {
        let expected = comparable(step(old, &mut old_state, command));
        let found = comparable(step(new, &mut new_state, command));
        if !are_equivalent(found.as_ref(), expected.as_ref(), &new.keys) {
            let json = Envelope::decode(command).map_or(&[][..], |command| command.body);
            return Err(Divergence {
                machine: new.name,
                version,
                index,
                command: String::from_utf8_lossy(json).into_owned(),
                expected: describe(expected.as_ref(), new),
                found: describe(found.as_ref(), new),
            });
        }
    }
    Ok(())
}

/// Whether effects are equal, but for harmless changes of the types of keys.
fn are_equivalent(found: Option<&Effects>, expected: Option<&Effects>, keys: &Keys) -> bool {
    let (Some(found), Some(expected)) = (found, expected) else { return found == expected };
    let catalog =
        |value: &[u8]| Catalog::decode(Some(value)).map(|it| it.without_shapes().encode());
    let is_equivalent =
        |(key, value): (&Bytes, &Option<Bytes>)| match (value, &expected.writes[key]) {
            (Some(value), Some(other)) if keys.is_shape(key) => shape::agree(value, other),
            (Some(value), Some(other)) if *key == keys.catalog => catalog(value) == catalog(other),
            (value, other) => value == other,
        };
    found.outcome == expected.outcome
        && found.writes.keys().eq(expected.writes.keys())
        && found.writes.iter().all(is_equivalent)
}

/// Leaves out the text of a failure, which is not part of the state.
fn comparable(applied: Result<Effects, Unsupported>) -> Option<Effects> {
    let mut effects = applied.ok()?;
    if let kind @ (Kind::Panicked | Kind::Refused) = effects.outcome.kind() {
        effects.outcome = wire::Outcome::new(kind, "");
    }
    Some(effects)
}

fn describe(effects: Option<&Effects>, machine: &Registered) -> String {
    let Some(Effects { outcome, writes }) = effects else {
        return "a failure, because the release cannot decode the command".to_owned();
    };
    let mut parts =
        vec![format!("{:?}({})", outcome.kind(), String::from_utf8_lossy(outcome.body()))];
    for (key, json) in writes {
        let key = String::from_utf8_lossy(key);
        let key = key.strip_prefix(&machine.keys.state).unwrap_or(&key);
        parts.push(match json {
            Some(json) => format!("{key:?} = {}", String::from_utf8_lossy(json)),
            None => format!("{key:?} deleted"),
        });
    }
    format!("[{}]", parts.join("; "))
}
