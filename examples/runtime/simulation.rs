//! A test of an application under crashes, pauses and partitions, in virtual time.
//!
//! Shows: a service that hands out numbers, and a check that none is handed out twice. A seed replays its run exactly.
//! Before: `queue.rs`.

#![allow(clippy::print_stdout, reason = "an example speaks to a person")]

use quorate_runtime::{Client, Instance, InstanceBuilder, Result, State, Table, TableMachine};
use quorate_simulation::{Application, Process, Simulation};
use std::collections::BTreeSet;
use std::sync::Mutex;

const LAST: Table<(), u64> = Table::new("last");

struct Numbers;

impl TableMachine for Numbers {
    const NAME: &'static str = "numbers";
    type Command = ();
    type Response = u64;
    type Rejection = String;

    fn apply(&self, state: &mut State<'_>, (): ()) -> Result<u64, String> {
        let last = state.table(LAST);
        let next = last.get(&()).unwrap_or(0) + 1;
        last.insert(&(), &next);
        Ok(next)
    }
}

/// The numbers that clients have got. This value survives all simulated crashes.
#[derive(Default)]
struct Clients(Mutex<BTreeSet<u64>>);

impl Application for Clients {
    type Service = Client<Numbers>;

    fn configure(&self, builder: InstanceBuilder, _: &Process) -> InstanceBuilder {
        builder.machine(Numbers)
    }

    async fn start(&self, instance: &Instance, _: &Process) -> Result<Client<Numbers>> {
        instance.machine::<Numbers>()
    }

    async fn request(&self, numbers: &Client<Numbers>, _: &Process) -> Result<()> {
        let number = numbers.execute(()).await??;
        let is_new = self.0.lock().expect("no holder panics").insert(number);
        assert!(is_new, "{number} is handed out twice");
        Ok(())
    }
}

// In your own crate, this is a plain `#[test]`.
fn main() {
    Simulation::new(Clients::default).test(1..=2);
    println!("no number was handed out twice");
}
