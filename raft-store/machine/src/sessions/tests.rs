use super::records::RETENTION;
use super::{Sequence, SessionId};
use crate::apply::Registered;
use crate::memory::Replica;
use crate::wire::{self, Envelope, Kind, Outcome};
use crate::{State, Table, TableMachine};
use quorate_seams::{Random, SeededRandom};
use std::time::Duration;

const BALANCE: Table<(), i64> = Table::new("balance");

/// Adds an amount unless the balance would become negative, and answers with the balance and some padding.
struct Account;

impl TableMachine for Account {
    const NAME: &'static str = "account";
    type Command = (i64, usize);
    type Response = (i64, String);
    type Rejection = ();

    fn apply(
        &self,
        state: &mut State<'_>,
        (amount, padding): (i64, usize),
    ) -> Result<(i64, String), ()> {
        let balance = state.table(BALANCE).get(&()).unwrap_or(0) + amount;
        if amount != 0 {
            state.table(BALANCE).insert(&(), &balance);
        }
        if balance < 0 { Err(()) } else { Ok((balance, "x".repeat(padding))) }
    }
}

struct Leader(Registered, Replica);

impl Leader {
    fn new() -> Self {
        let mut leader = Self(Registered::new(Account), Replica::default());
        leader.1.activate(&leader.0, 1);
        leader
    }

    fn send(&mut self, sequence: Sequence, command: (i64, usize)) -> Outcome {
        let body = wire::body::<Account>(&command).unwrap();
        let command =
            Envelope { sequence: Some(sequence), ..Envelope::new::<Account>(1, &[], &body) };
        let effects = self.0.apply(&self.1, &command.to_bytes()).unwrap();
        self.1.write(effects.writes, self.1.revision.next());
        effects.outcome
    }

    fn add(&mut self, sequence: Sequence, amount: i64) -> Result<i64, Kind> {
        let outcome = self.send(sequence, (amount, 0));
        outcome.decode::<Account>().ok().and_then(Result::ok).map(|it| it.0).ok_or(outcome.kind())
    }

    fn keys_below(&self, prefix: &str) -> usize {
        let prefix = format!("{}requests/{prefix}", self.0.keys.root);
        self.1.keys.keys().filter(|key| key.starts_with(prefix.as_bytes())).count()
    }
}

fn first(created: u64, sender: u32, number: u64) -> Sequence {
    Sequence { session: SessionId { created, random: 7 }, sender, number, is_repetition: false }
}

fn again(sequence: Sequence) -> Sequence {
    Sequence { is_repetition: true, ..sequence }
}

#[test]
fn a_first_attempt_that_changes_nothing_leaves_no_record() {
    let mut leader = Leader::new();
    assert_eq!(leader.add(first(1, 1, 1), 0), Ok(0));
    assert_eq!(leader.add(first(1, 1, 2), -5), Err(Kind::Rejection));
    assert_eq!(leader.keys_below(""), 0);
}

#[test]
fn a_delayed_first_attempt_does_not_land_after_its_repetition_was_rejected() {
    let mut leader = Leader::new();
    assert_eq!(leader.add(again(first(1, 1, 1)), -5), Err(Kind::Rejection));
    assert_eq!(leader.add(first(1, 2, 2), 10), Ok(10));
    assert_eq!(leader.add(first(1, 1, 1), -5), Err(Kind::Rejection));
    assert_eq!(leader.add(first(1, 1, 3), 1), Ok(11));
    assert_eq!(leader.add(first(1, 1, 1), -5), Err(Kind::Forgotten));
}

#[test]
fn an_expired_session_runs_nothing_and_leaves_nothing_behind() {
    let mut leader = Leader::new();
    let large = leader.send(first(1, 1, 1), (1, 100_000));
    assert_eq!(leader.send(again(first(1, 1, 1)), (1, 100_000)), large);
    leader.1.time.0 += RETENTION + Duration::from_secs(1);
    assert_eq!(leader.add(first(2, 1, 1), 1), Ok(2));
    assert_eq!((leader.keys_below("sessions/"), leader.keys_below("answers/")), (1, 0));
    for attempt in [first(1, 1, 1), again(first(1, 1, 1)), first(1, 2, 2)] {
        assert_eq!(leader.send(attempt, (1, 0)), Outcome::new(Kind::Expired, 2_u64.to_be_bytes()));
    }
}

#[test]
fn no_order_of_attempts_and_no_clock_applies_a_command_twice() {
    for seed in 0..200 {
        let random = SeededRandom::new(seed);
        let below = |limit: u64| random.next_u64() % limit;
        let mut leader = Leader::new();
        let mut applied = 0;
        for _ in 0..100 {
            // Each command adds a bit of its own.
            let command = below(60);
            let sequence = first(1 + command / 20, u32::from(command % 2 == 0), command);
            let sequence = Sequence { is_repetition: below(2) == 0, ..sequence };
            leader.1.time.0 = RETENTION * u32::from(below(10) == 0) * 2;
            // Long answers have a record of their own, and short ones are in a block.
            leader.send(sequence, (1 << command, if command % 3 == 0 { 100 } else { 0 }));
            let balance = leader.add(first(u64::MAX, 1, 1), 0).unwrap();
            assert!(balance == applied || balance == applied | 1 << command, "seed {seed}");
            applied = balance;
        }
        assert_ne!(applied, 0);
    }
}
