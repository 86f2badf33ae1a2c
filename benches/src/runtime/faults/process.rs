//! One of the five processes. It sends commands at a fixed rate, and prints its role whenever one is acknowledged. A
//! line on its standard input makes its disk hang.

use crate::Outcome;
use crate::runtime::harness::{Role, log_if_asked};
use quorate_runtime::{Instance, State, StateMachine, Table};
use quorate_seams::spawn_detached;
use quorate_test_support::failing_disk::{Condition, FailingDisk};
use std::time::Duration;
use tokio::time::sleep;

const WRITE_INTERVAL: Duration = Duration::from_millis(20);
/// More than one packet takes.
const NOTE_BYTES: usize = 2000;

const NOTES: Table<u32, String> = Table::new("notes");

struct Notes;

impl StateMachine for Notes {
    const NAME: &'static str = "notes";
    type Command = (u32, String);
    type Response = ();
    type Rejection = ();
    type Value = ();

    fn apply(&self, state: &mut State<'_>, (writer, note): (u32, String)) -> Result<(), ()> {
        state.table(NOTES).insert(&writer, &note);
        Ok(())
    }
}

pub(crate) async fn run() -> Outcome<()> {
    log_if_asked();
    let disk = FailingDisk::default();
    let seams = disk.seams();
    let hang = move || std::io::stdin().lines().for_each(|_| disk.set(Condition::Hung));
    let input = std::thread::spawn(hang);
    let instance = Instance::from_env()?.seams(seams).machine(Notes).start().await?;
    let notes = instance.machine::<Notes>()?;
    let mut number = 0_u64;
    // The input ends with the bench.
    while !input.is_finished() {
        number += 1;
        let command = (std::process::id(), format!("{number:NOTE_BYTES$}"));
        let instance = instance.clone();
        let notes = notes.clone();
        drop(spawn_detached(async move {
            if notes.execute(command).await.is_ok() {
                println!("{}", serde_json::json!(Role::of(&instance)));
            }
        }));
        sleep(WRITE_INTERVAL).await;
    }
    Ok(())
}
