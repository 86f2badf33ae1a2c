//! One machine with its state in memory.

use crate::apply::{Effects, Registered, Unsupported, check_size, check_writes};
use crate::draft::Draft;
use crate::maintenance::{Forecast, Maintenance, Report};
use crate::memory::Replica;
use crate::source::Source;
use crate::time::Timestamp;
use crate::wire::{self, Envelope, Outcome};
use crate::{AsKey, Error, State, StateMachine, Table, versions};
use quorate_codec::Key;
use quorate_seams::{Clock, ManualClock, WallTime};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::marker::PhantomData;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// How many steps of timers may follow each other without the time advancing.
const MAX_STEPS_AT_ONCE: usize = 10_000;

/// Runs a machine in a unit test, with the same encoding and checks as a member.
///
/// Nothing happens by itself: [`Harness::advance`] moves the time and fires timers, and
/// [`Harness::settle`] builds indexes and runs migrations.
pub struct Harness<M> {
    machine: Registered,
    replica: Replica,
    types: PhantomData<fn() -> M>,
}

impl<M: StateMachine> Harness<M> {
    /// A machine with an empty state, at its newest version.
    pub fn new(machine: M) -> Self {
        let machine = register(machine);
        let replica = empty(&machine, M::VERSION);
        Self { machine, replica, types: PhantomData }
    }

    /// Hands the state and the time to another release of the machine, as if that had become the
    /// leader. The active version stays until [`Harness::activate`] is called.
    ///
    /// # Panics
    /// The machines have different names.
    pub fn upgrade<N: StateMachine>(self, machine: N) -> Harness<N> {
        assert_eq!(M::NAME, N::NAME, "the releases of a machine have the same name");
        Harness { machine: register(machine), replica: self.replica, types: PhantomData }
    }

    /// Sets the active version for the following commands.
    pub fn activate(&mut self, version: u32) {
        self.replica.activate(&self.machine, version);
    }

    /// Applies a command.
    ///
    /// # Errors
    /// As [`crate::Client::execute`].
    pub fn execute(
        &mut self,
        command: M::Command,
    ) -> Result<Result<M::Response, M::Rejection>, Error> {
        let (machine, needed) = (M::NAME, wire::since::<M>(&command));
        let active = self.active();
        if needed > active {
            return Err(Error::Inactive { machine, needed, active });
        }
        self.apply(&Envelope::encode::<M>(&command)?)?.decode::<M>()
    }

    /// The time of the next command. It begins on 1 January 2026.
    #[must_use]
    pub fn now(&self) -> SystemTime {
        Draft::new(&self.replica, &self.machine, self.active()).time().into()
    }

    /// Sets the leader's clock, forward or back, while no time passes. As in a cluster, the machine's
    /// time follows it forward, but does not fall.
    pub fn set_clock(&mut self, time: SystemTime) {
        self.replica.time = WallTime(time.duration_since(UNIX_EPOCH).unwrap_or_default());
    }

    /// Sets the machine's time back to the clock, and returns by how much.
    ///
    /// # Errors
    /// As [`crate::Client::reset_time`].
    pub fn reset_time(&mut self) -> Result<Duration, Error> {
        let mut report = self.maintain(Maintenance::Reset)?;
        let set_back = report.set_back;
        while report.is_resetting {
            report = self.maintain(Maintenance::Shift)?;
        }
        Ok(set_back)
    }

    /// Lets time pass. The timers that come due fire in order, each at its deadline.
    ///
    /// # Errors
    /// [`Error::Refused`] for the first timer whose command has panicked or failed. All the time has
    /// passed nevertheless, and that timer has been postponed as in a cluster.
    ///
    /// # Panics
    /// Timers keep setting deadlines that are due at once.
    pub fn advance(&mut self, duration: Duration) -> Result<(), Error> {
        let mut left = duration;
        let mut failure = None;
        let mut steps_at_once = 0;
        loop {
            let report = self.maintain(Maintenance::Timers)?;
            failure = failure.or(report.failures.into_iter().next());
            match report.next {
                Some(Timestamp::EPOCH) => steps_at_once += 1,
                Some(next) => {
                    let now = self.replica.monotonic;
                    let pause = Forecast::new(report.time, now).until(next, self.replica.time, now);
                    let Some(rest) = left.checked_sub(pause) else { break };
                    self.pass(pause);
                    left = rest;
                    steps_at_once = if pause.is_zero() { steps_at_once + 1 } else { 0 };
                }
                None => break,
            }
            assert!(
                steps_at_once < MAX_STEPS_AT_ONCE,
                "timers keep setting deadlines that are due"
            );
        }
        self.pass(left);
        failure.map_or(Ok(()), |reason| Err(Error::Refused { machine: M::NAME, reason }))
    }

    /// Takes one step of a migration, or of building or dropping an index, so that a test can put
    /// commands in between. Returns false if there was nothing to do.
    ///
    /// # Errors
    /// [`Error::Stuck`] if all that remains is stuck.
    pub fn step(&mut self) -> Result<bool, Error> {
        let report = self.maintain(Maintenance::Schema)?;
        match report.failures.into_iter().next() {
            Some(reason) => Err(Error::Stuck { machine: M::NAME, reason }),
            None => Ok(report.next.is_some()),
        }
    }

    /// Takes [steps](Harness::step) until there is nothing to do.
    ///
    /// # Errors
    /// As [`Harness::step`].
    pub fn settle(&mut self) -> Result<(), Error> {
        while self.step()? {}
        Ok(())
    }

    /// Reads the state as a command would. Writes are discarded.
    ///
    /// # Panics
    /// The command would have failed, for example because an index is incomplete.
    #[track_caller]
    pub fn read<T>(&self, read: impl FnOnce(&State<'_, M::Value>) -> T) -> T {
        let draft = Draft::new(&self.replica, &self.machine, self.active());
        let result = read(&State::new(&draft));
        match draft.finish() {
            Ok(_) => result,
            Err(failure) => panic!("{}", failure.error(M::NAME)),
        }
    }

    /// A row of a table. It panics as [`Harness::read`] does.
    #[must_use]
    #[track_caller]
    pub fn row<K: Key, V: Serialize + DeserializeOwned>(
        &self,
        table: Table<K, V>,
        key: &(impl AsKey<K> + ?Sized),
    ) -> Option<V> {
        self.read(|state| state.table(table).get(key))
    }

    /// All rows of a table. It panics as [`Harness::read`] does.
    #[must_use]
    #[track_caller]
    pub fn rows<K: Key, V: Serialize + DeserializeOwned>(&self, table: Table<K, V>) -> Vec<(K, V)> {
        self.read(|state| state.table(table).iter().collect())
    }

    /// The value of a key of the map.
    ///
    /// # Panics
    /// The machine has written a value that it cannot read.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<M::Value> {
        self.row(Table::map(), key)
    }

    /// All keys of the map, sorted.
    #[must_use]
    pub fn keys(&self) -> Vec<&str> {
        let keys = self.replica.keys.keys().filter_map(|key| str::from_utf8(key).ok());
        keys.filter_map(|key| key.strip_prefix(&self.machine.keys.state)).collect()
    }

    fn pass(&mut self, duration: Duration) {
        self.replica.time = WallTime(self.replica.time.0.saturating_add(duration));
        self.replica.monotonic = self.replica.monotonic + duration;
    }

    fn active(&self) -> u32 {
        let active = self.replica.get(self.machine.keys.active.as_bytes());
        active.map_or(0, |text| versions::parse(&text))
    }

    fn maintain(&mut self, command: Maintenance) -> Result<Report, Error> {
        Report::decode(M::NAME, &self.apply(&command.encode())?)
    }

    fn apply(&mut self, command: &[u8]) -> Result<Outcome, Error> {
        if let Some(reason) = self.machine.schema.defect(M::VERSION) {
            return Err(Error::Invalid { machine: M::NAME, reason });
        }
        check_size(command)?;
        match self.machine.apply(&self.replica, command) {
            Ok(Effects { outcome, mut writes }) => {
                // In a cluster, the record of the command's session takes one key.
                writes.insert(self.machine.keys.sessions.clone(), None);
                self.machine.defer_shapes(&self.replica, &mut writes);
                check_writes(&writes)?;
                self.replica.write(writes, self.replica.revision.next());
                Ok(outcome)
            }
            Err(Unsupported(active)) => Err(Error::Unsupported {
                machine: M::NAME.to_owned(),
                active,
                supported: M::VERSION,
            }),
        }
    }
}

impl<M> fmt::Debug for Harness<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Harness").field("machine", &self.machine).finish_non_exhaustive()
    }
}

/// An empty state at a version.
pub(super) fn empty(machine: &Registered, version: u32) -> Replica {
    let mut replica = Replica { time: ManualClock::new().wall(), ..Replica::default() };
    replica.activate(machine, version);
    replica.revision = replica.revision.next();
    replica
}

/// Applies an encoded command, and writes its effects.
pub(super) fn step(
    machine: &Registered,
    replica: &mut Replica,
    command: &[u8],
) -> Result<Effects, Unsupported> {
    let effects = machine.apply(replica, command)?;
    replica.write(effects.writes.clone(), replica.revision.next());
    Ok(effects)
}

fn register(machine: impl StateMachine) -> Registered {
    let mut machine = Registered::new(machine);
    machine.table_types.is_strict = true;
    machine
}
