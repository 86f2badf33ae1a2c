//! Applies the same commands as different members would, and compares the effects byte by byte.

use super::harness::{empty, step};
use crate::StateMachine;
use crate::apply::{Effects, Registered, Unsupported};
use crate::keys::Keys;
use crate::schema::Catalog;
use crate::wire::{self, Envelope, Kind};
use bytes::Bytes;
use quorate_codec::shape;
use quorate_seams::{Moment, park_for};
use std::fmt;
use std::time::Duration;

/// Two keys of a `HashMap` come in the same order every other time.
const REPLICAS: usize = 32;

/// Checks that members which apply the same commands reach the same state and give the same
/// answers. It finds only what the given commands reach, so cover every branch of the machine.
///
/// ```
/// # use quorate_machine::{State, StateMachine, testing::Determinism};
/// # struct Tickets;
/// # impl StateMachine for Tickets {
/// #     const NAME: &'static str = "tickets";
/// #     type Command = u8; type Response = (); type Rejection = (); type Value = u8;
/// #     fn apply(&self, state: &mut State<'_, u8>, n: u8) -> Result<(), ()> { state.put("n", &n); Ok(()) }
/// # }
/// Determinism::new(|| Tickets).check([1, 2, 3])?;
/// # Ok::<(), quorate_machine::testing::Divergence>(())
/// ```
pub struct Determinism<F> {
    make: F,
    pause: Duration,
}

/// A command whose effects differ between two members.
#[derive(Clone, Debug, thiserror::Error)]
#[error(
    "command {index} of the machine {machine:?}, {command}, has other effects {cause} at version \
     {version}: first {expected}, then {found}"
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
    /// The circumstances that made a difference.
    pub cause: Cause,
    /// Its answer and writes on one member.
    pub expected: String,
    /// Its answer and writes on the other.
    pub found: String,
}

/// How the member that diverged differs from the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Cause {
    /// Not at all: look for randomness, a clock, a `HashMap` or a `static`.
    Repeated,
    /// It restarted between commands, or applied them again: look for state in `self`.
    Restarted,
    /// It applied the commands later: look for a clock.
    Delayed,
    /// It runs another release: make the change depend on [`crate::State::version`].
    Upgraded,
}

impl<M: StateMachine, F: Fn() -> M> Determinism<F> {
    /// For the machine that `make` returns; it is called for every start of a member.
    pub fn new(make: F) -> Self {
        Self { make, pause: Duration::from_secs(1) }
    }

    /// Sets how long the last member lags; 1 second by default. A clock with a coarser resolution
    /// is not found. Zero suits property tests.
    #[must_use]
    pub fn pause(mut self, pause: Duration) -> Self {
        self.pause = pause;
        self
    }

    /// Applies the commands to an empty state at every version of the machine, leaving out those
    /// that a version does not know. Blocks for the pause.
    ///
    /// # Errors
    /// The first command whose effects differ.
    ///
    /// # Panics
    /// A command cannot be encoded.
    pub fn check(&self, commands: impl IntoIterator<Item = M::Command>) -> Result<(), Divergence> {
        let (commands, start) = (encode::<M>(commands), || Registered::new((self.make)()));
        let mut runs = Vec::new();
        for version in 1..=M::VERSION {
            let machine = start();
            let run = Run::record(&machine, version, &commands);
            for _ in 0..REPLICAS {
                run.compare(Cause::Repeated, &start(), None)?;
            }
            run.compare(Cause::Restarted, &start(), Some(&start))?;
            run.compare(Cause::Restarted, &machine, None)?;
            runs.push(run);
        }
        let later = Moment::now() + self.pause;
        while Moment::now() < later {
            park_for(later - Moment::now());
        }
        runs.iter().try_for_each(|run| run.compare(Cause::Delayed, &start(), None))
    }

    /// Checks that this release behaves as an older one while the versions of that one are active:
    /// during a rolling upgrade, and when it replays the log from before. Each release gets its own
    /// commands, and also applies those of the other.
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
        (1..=Old::VERSION).try_for_each(|version| {
            Run::record(&old, version, &commands).compare(Cause::Upgraded, &new, None)
        })
    }
}

impl<F> fmt::Debug for Determinism<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Determinism").field("pause", &self.pause).finish_non_exhaustive()
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Repeated => "on another member (randomness, a clock, a HashMap or a static?)",
            Self::Restarted => "after a restart or a replay (state in `self`?)",
            Self::Delayed => "on a member that lags (a clock?)",
            Self::Upgraded => "in the new release (a change that ignores the active version?)",
        })
    }
}

/// The commands, each with the version that it needs. They are JSON, as in a cluster whose members all run them.
fn encode<M: StateMachine>(commands: impl IntoIterator<Item = M::Command>) -> Vec<(u32, Bytes)> {
    let encode = |command| match Envelope::encode::<M>(&command, None, &[]) {
        Ok(bytes) => {
            (wire::since::<M>(&command), Envelope::to_legacy::<M>(&bytes).unwrap_or(bytes))
        }
        Err(error) => panic!("{error}"),
    };
    commands.into_iter().map(encode).collect()
}

/// The effects of commands on the first member; `None` where it would stop.
struct Run {
    version: u32,
    steps: Vec<(usize, Bytes, Option<Effects>)>,
}

impl Run {
    fn record(machine: &Registered, version: u32, commands: &[(u32, Bytes)]) -> Self {
        let mut replica = empty(machine, version);
        let known = commands.iter().enumerate().filter(|(_, (since, _))| *since <= version);
        let steps = known.map(|(index, (_, command))| {
            (index, command.clone(), comparable(step(machine, &mut replica, command)))
        });
        Self { version, steps: steps.collect() }
    }

    /// Repeats the run on another member, which restarts before each command if `restart` is given.
    fn compare(
        &self,
        cause: Cause,
        machine: &Registered,
        restart: Option<&dyn Fn() -> Registered>,
    ) -> Result<(), Divergence> {
        let mut replica = empty(machine, self.version);
        for (index, command, expected) in &self.steps {
            let restarted = restart.map(|start| start());
            let found = step(restarted.as_ref().unwrap_or(machine), &mut replica, command);
            let found = comparable(found);
            if !are_equivalent(found.as_ref(), expected.as_ref(), &machine.keys) {
                let json = Envelope::decode(command).map_or(&[][..], |command| command.body);
                return Err(Divergence {
                    machine: machine.name,
                    version: self.version,
                    index: *index,
                    command: String::from_utf8_lossy(json).into_owned(),
                    cause,
                    expected: describe(expected.as_ref(), machine),
                    found: describe(found.as_ref(), machine),
                });
            }
        }
        Ok(())
    }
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
        return "a member that stops, because it cannot decode the command".to_owned();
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
