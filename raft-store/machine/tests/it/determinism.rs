//! The test kit.

use crate::bank::{Bank, Command, Overdrawn, deposit, transfer};
use quorate_machine::testing::{Determinism, Harness};
use quorate_machine::{Error, State, StateMachine};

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

#[test]
fn a_release_that_keeps_the_old_version_passes() {
    let commands = || {
        let double = Command::Double("a".to_owned());
        [deposit("a", 5), transfer("a", "b", 9), double, Command::Rotate, Command::Panic]
    };
    Determinism::new(|| Bank::<2>).check_upgrade(Bank::<1>, commands(), commands()).unwrap();
}

#[test]
fn a_release_that_changes_an_old_version_is_found() {
    let new = Determinism::new(|| Stores(|| 2));
    let found = new.check_upgrade(Stores(|| 1), [0, 1], []).unwrap_err();
    assert_eq!((found.index, &*found.command), (1, "1"));
    assert!(found.to_string().contains("first [Response(null); \"k\" = 1]"), "{found}");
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
