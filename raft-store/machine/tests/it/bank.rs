//! The machine of the tests.

use quorate_machine::{Machines, State, StateMachine};
use serde::{Deserialize, Serialize};

/// Accounts. Version 2 adds [`Command::Double`], and a bonus of 1 for each deposit.
pub(crate) struct Bank<const VERSION: u32>;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Command {
    Deposit(String, u64),
    Transfer(String, String, u64),
    /// Deletes the first account, opens `a0`, and returns the sum of the first two.
    Rotate,
    Panic,
    Double(String),
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Overdrawn {
    pub(crate) by: u64,
}

impl<const VERSION: u32> StateMachine for Bank<VERSION> {
    const NAME: &'static str = "bank";
    const VERSION: u32 = VERSION;
    type Command = Command;
    type Response = u64;
    type Rejection = Overdrawn;
    type Value = u64;

    fn since(command: &Command) -> u32 {
        if matches!(command, Command::Double(_)) { 2 } else { 1 }
    }

    fn apply(&self, state: &mut State<'_, u64>, command: Command) -> Result<u64, Overdrawn> {
        match command {
            Command::Deposit(to, amount) => {
                let bonus = u64::from(state.version() >= 2);
                Ok(add(state, &to, amount + bonus))
            }
            Command::Transfer(from, to, amount) => {
                add(state, &to, amount);
                let has = state.get(&from).unwrap_or(0);
                let left = has.checked_sub(amount).ok_or_else(|| Overdrawn { by: amount - has })?;
                state.put(&from, &left);
                Ok(left)
            }
            Command::Rotate => {
                let (first, _) = state.first("a", 1).remove(0);
                state.delete(&first);
                state.put("a0", &1000);
                Ok(state.first("a", 2).iter().map(|(_, balance)| balance).sum())
            }
            Command::Panic => {
                state.put("half", &1);
                panic!("division by zero")
            }
            Command::Double(account) => {
                let has = state.get(&account).unwrap_or(0);
                Ok(add(state, &account, has))
            }
        }
    }
}

fn add(state: &mut State<'_, u64>, account: &str, amount: u64) -> u64 {
    let sum = state.get(account).unwrap_or(0) + amount;
    state.put(account, &sum);
    sum
}

pub(crate) fn deposit(to: &str, amount: u64) -> Command {
    Command::Deposit(to.to_owned(), amount)
}

pub(crate) fn transfer(from: &str, to: &str, amount: u64) -> Command {
    Command::Transfer(from.to_owned(), to.to_owned(), amount)
}

pub(crate) fn only(machine: impl StateMachine) -> Machines {
    let mut machines = Machines::default();
    machines.add(machine);
    machines
}
