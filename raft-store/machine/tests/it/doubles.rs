//! The harness and machines in memory: their limits, their sequences, and several on one store.

use quorate_machine::testing::Harness;
use quorate_machine::{Client, Machines, State, StateMachine, Table};
use quorate_macros::async_impl;
use quorate_seams::Seams;
use quorate_store::wrapper::StoreWrapper;
use quorate_store::{Error, MemoryStore, Op, SharedStore, Store, Txn, TxnResponse};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

const ROWS: Table<u64, ()> = Table::new("rows");

struct Import;

#[derive(Clone, Serialize, Deserialize)]
enum Command {
    /// Inserts the keys from the first number to the second. The text is not stored.
    Insert(u64, u64, String),
    Remove(u64),
    Append,
    Count,
}

impl StateMachine for Import {
    const NAME: &'static str = "import";
    type Command = Command;
    type Response = u64;
    type Rejection = ();
    type Value = ();

    fn apply(&self, state: &mut State<'_>, command: Command) -> Result<u64, ()> {
        let rows = state.table(ROWS);
        match command {
            Command::Insert(first, last, _) => (first..=last).for_each(|id| rows.insert(&id, &())),
            Command::Remove(id) => rows.delete(&id),
            Command::Append => {
                let id = rows.next_id();
                rows.insert(&id, &());
                return Ok(id);
            }
            Command::Count => return Ok(rows.iter().count() as u64),
        }
        Ok(0)
    }
}

fn insert(first: u64, last: u64) -> Command {
    Command::Insert(first, last, String::new())
}

/// Runs a machine on a store by itself, as one instance does.
pub(crate) async fn start<M: StateMachine>(store: &SharedStore, machine: M) -> Client<M> {
    let mut machines = Machines::default();
    machines.add(machine);
    let proposer = machines.in_memory(Arc::clone(store)).await.unwrap();
    machines.client(Arc::clone(store), proposer, &Seams::system()).unwrap()
}

pub(crate) fn memory() -> SharedStore {
    MemoryStore::new(Seams::system().clock)
}

#[test]
fn next_id_passes_imported_rows() {
    let mut harness = Harness::new(Import);
    let mut run = |command| harness.execute(command).unwrap().unwrap();
    assert_eq!(run(Command::Append), 1);
    run(insert(2, 2));
    run(insert(7, 7));
    assert_eq!(run(Command::Append), 8);
    run(Command::Remove(8));
    assert_eq!(run(Command::Append), 9);
    run(insert(u64::MAX, u64::MAX));
    run(insert(10, 11));
    assert_eq!(run(Command::Append), 12);
}

#[tokio::test]
async fn the_doubles_have_the_limits_of_a_member() {
    let large = Command::Insert(1, 1, "x".repeat(2 << 20));
    for (command, is_accepted) in
        [(insert(1, 4095), true), (insert(1, 4096), false), (large, false)]
    {
        let client = start(&memory(), Import).await;
        for result in [Harness::new(Import).execute(command.clone()), client.execute(command).await]
        {
            assert_eq!(result.is_ok(), is_accepted);
            assert!(result.err().is_none_or(|error| error.is_invalid_input()));
        }
    }
}

/// Counts the transactions that load a machine.
#[derive(Debug)]
struct Counting {
    store: SharedStore,
    loads: AtomicUsize,
}

#[async_impl]
impl StoreWrapper for Counting {
    fn inner(&self) -> &dyn Store {
        &*self.store
    }

    async fn txn(&self, txn: Txn) -> Result<TxnResponse, Error> {
        let is_load = |op: &Op| matches!(op, Op::Range(request) if request.range.start().ends_with(b"/import/"));
        self.loads.fetch_add(usize::from(txn.success.iter().any(is_load)), Ordering::Relaxed);
        self.store.txn(txn).await
    }
}

#[tokio::test]
async fn instances_that_take_turns_see_each_other_without_loading_again() {
    let counting = Arc::new(Counting { store: memory(), loads: AtomicUsize::new(0) });
    let store: SharedStore = counting.clone();
    let both = [start(&store, Import).await, start(&store, Import).await];
    for id in 1..=20 {
        for client in &both {
            client.execute(Command::Append).await.unwrap().unwrap();
        }
        both[0].execute(Command::Remove(id)).await.unwrap().unwrap();
        assert_eq!(both[1].execute(Command::Count).await.unwrap(), Ok(id));
    }
    let loads = counting.loads.load(Ordering::Relaxed);
    assert!((2..=4).contains(&loads), "{loads}");

    both[0].execute(insert(101, 4195)).await.unwrap().unwrap();
    for client in both.iter().rev() {
        assert_eq!(client.execute(Command::Count).await.unwrap(), Ok(20 + 4095));
    }
}
