//! The test kit.

use crate::bank::{Bank, Command, Overdrawn, deposit, transfer};
use quorate_machine::testing::{Cause, Determinism, Divergence, Harness};
use quorate_machine::{Error, State, StateMachine};
use quorate_seams::{SystemClock, entropy};
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Stores what a function returns, for each command but 0.
struct Stores<F>(F);

impl<F: Fn() -> u64 + Send + Sync + 'static> StateMachine for Stores<F> {
    const NAME: &'static str = "stores";
    type Command = u8;
    type Response = ();
    type Rejection = ();
    type Value = u64;

    fn apply(&self, state: &mut State<'_, u64>, command: u8) -> Result<(), ()> {
        state.put("k", &if command == 0 { 0 } else { self.0() });
        Ok(())
    }
}

fn divergence<F: Fn() -> u64 + Send + Sync + 'static>(make: impl Fn() -> F) -> Divergence {
    Determinism::new(|| Stores(make())).check([0, 1, 2]).unwrap_err()
}

#[test]
fn a_deterministic_machine_passes() {
    let commands = || {
        let double = Command::Double("a".to_owned());
        [deposit("a", 5), transfer("a", "b", 9), double, Command::Rotate, Command::Panic]
    };
    let determinism = Determinism::new(|| Bank::<2>).pause(Duration::ZERO);
    determinism.check(commands()).unwrap();
    determinism.check_upgrade(Bank::<1>, commands(), commands()).unwrap();
}

#[test]
fn randomness_is_found() {
    let found = divergence(|| entropy);
    assert_eq!((found.cause, found.index, &*found.command), (Cause::Repeated, 1, "1"));
    assert!(found.to_string().contains("first [Response(null); \"k\" = "), "{found}");
}

#[test]
fn a_clock_that_counts_seconds_is_found() {
    // Which of the members is the first to see the next second is chance.
    assert!(divergence(|| || SystemClock::shared().wall().0.as_secs()).index > 0);
}

#[test]
fn the_order_of_a_hash_map_is_found() {
    let first = || HashMap::from([(1, ()), (2, ())]).into_keys().next().unwrap();
    assert_eq!(divergence(|| first).cause, Cause::Repeated);
}

#[test]
fn state_in_self_is_found() {
    let counter = || {
        let count = AtomicU64::new(0);
        move || count.fetch_add(1, Ordering::Relaxed)
    };
    let found = divergence(counter);
    assert_eq!((found.cause, found.index), (Cause::Restarted, 2));
    let replayed = Determinism::new(|| Stores(counter())).check([1]).unwrap_err();
    assert_eq!(replayed.cause, Cause::Restarted);
}

#[test]
fn a_release_that_changes_an_old_version_is_found() {
    let new = Determinism::new(|| Stores(|| 2));
    let found = new.check_upgrade(Stores(|| 1), [0, 1], []).unwrap_err();
    assert_eq!((found.cause, found.index), (Cause::Upgraded, 1));
}

#[test]
fn the_harness_runs_a_machine_at_any_version() {
    let mut bank = Harness::new(Bank::<2>);
    assert_eq!(bank.execute(deposit("a", 5)).unwrap(), Ok(6));
    assert_eq!(bank.execute(transfer("a", "b", 9)).unwrap(), Err(Overdrawn { by: 3 }));
    bank.activate(1);
    assert_eq!(bank.execute(deposit("a", 5)).unwrap(), Ok(11));
    assert!(matches!(bank.execute(Command::Double("a".into())), Err(Error::Inactive { .. })));
    assert_eq!((bank.keys(), bank.get("a")), (vec!["a"], Some(11)));
}
