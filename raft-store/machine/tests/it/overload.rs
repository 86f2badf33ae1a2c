//! `execute_once` in an overloaded cluster.

use crate::bank::{Bank, deposit, only};
use bytes::Bytes;
use quorate_machine::{Client, Proposer};
use quorate_macros::async_impl;
use quorate_seams::{Host, Seams, SharedClock, World};
use quorate_store::{Certainty, Error, MemoryStore, Unavailability};
use quorate_types::Revision;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// Refuses commands for ten seconds: the first after it has waited, the others at once.
#[derive(Debug)]
struct Overloaded {
    proposer: Arc<dyn Proposer>,
    clock: SharedClock,
    first_wait: Duration,
    attempts: AtomicUsize,
}

#[async_impl]
impl Proposer for Overloaded {
    async fn propose(&self, machine: &str, command: Bytes) -> Result<(Revision, Bytes), Error> {
        if self.attempts.fetch_add(1, Ordering::Relaxed) == 0 {
            self.clock.sleep(self.first_wait).await;
        }
        if self.clock.now().0 < Duration::from_secs(10) {
            return Err(Unavailability::TooManyRequests.error());
        }
        self.proposer.propose(machine, command).await
    }
}

/// The result of one call, and how often it has sent its command.
fn execute_once(first_wait: Duration) -> (Result<(), Certainty>, usize) {
    let world = World::new(1);
    let clock = world.clock(Host::HARNESS);
    let seams = Seams { clock: clock.clone(), random: world.random("client"), ..Seams::system() };
    let run = async {
        let store = MemoryStore::new(clock.clone());
        let machines = only(Bank::<1>);
        let proposer = machines.in_memory(store.clone()).await.unwrap();
        let overloaded = Arc::new(Overloaded { proposer, clock, first_wait, attempts: 0.into() });
        let bank: Client<Bank<1>> = machines.client(store, overloaded.clone(), &seams).unwrap();
        let result = bank.execute_once(bank.request_id(), deposit("a", 1)).await;
        let result = result.map(drop).map_err(|error| error.certainty());
        (result, overloaded.attempts.load(Ordering::Relaxed))
    };
    world.block_on(run).unwrap()
}

#[test]
fn a_command_that_is_refused_at_once_is_not_repeated() {
    assert_eq!(execute_once(Duration::ZERO), (Err(Certainty::DefinitelyNot), 1));
}

#[test]
fn a_command_of_a_burst_is_repeated_slowly_until_there_is_room() {
    let (result, attempts) = execute_once(Duration::from_secs(3));
    assert_eq!(result, Ok(()));
    assert!(attempts <= 16, "{attempts}");
}
