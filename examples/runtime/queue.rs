//! A queue whose tasks come back unless their worker finishes them in time.
//!
//! Shows: a state machine whose commands write several things at once; a timer; a command that waits until it is accepted.
//! Before: `table.rs`.

#![allow(clippy::print_stdout, reason = "an example speaks to a person")]

use quorate_runtime::{Instance, Schema, State, Table, TableMachine, Timer};
use serde::{Deserialize, Serialize};
use std::error::Error;
use std::time::Duration;

const WAITING: Table<u64, String> = Table::new("waiting");
const CLAIMED: Table<u64, String> = Table::new("claimed");
const TIMEOUT: Timer<u64> = Timer::new("timeout");

#[derive(Serialize, Deserialize)]
enum Command {
    Add(String),
    Claim(Duration),
    Finish(u64),
    Release(u64),
}

struct Queue;

impl TableMachine for Queue {
    const NAME: &'static str = "queue";
    type Command = Command;
    /// The id of a task, and its text.
    type Response = (u64, String);
    type Rejection = String;

    fn schema(schema: &mut Schema<Self>) {
        schema.timer(TIMEOUT, Command::Release);
    }

    fn apply(&self, state: &mut State<'_>, command: Command) -> Result<(u64, String), String> {
        let waiting = state.table(WAITING);
        let claimed = state.table(CLAIMED);
        let add = |task: String| {
            let id = waiting.next_id();
            waiting.insert(&id, &task);
            (id, task)
        };
        match command {
            Command::Add(task) => Ok(add(task)),
            Command::Claim(limit) => {
                let (id, task) = waiting.iter().next().ok_or("the queue is empty")?;
                waiting.delete(&id);
                claimed.insert(&id, &task);
                state.timer(TIMEOUT).set_after(&id, limit);
                Ok((id, task))
            }
            Command::Finish(id) => {
                let task = claimed.remove(&id).ok_or("the claim has expired")?;
                state.timer(TIMEOUT).cancel(&id);
                Ok((id, task))
            }
            // The task gets a new id, so that the late worker cannot finish it.
            Command::Release(id) => Ok(add(claimed.remove(&id).ok_or("it is finished")?)),
        }
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let instance = Instance::in_memory().machine(Queue).start().await?;
    let queue = instance.machine::<Queue>()?;

    // The first `?` is for a failure of the cluster, and the second for a rejection by `apply`.
    queue.execute(Command::Add("send the invoice".into())).await??;
    let (late, task) = queue.execute(Command::Claim(Duration::from_millis(200))).await??;
    println!("a worker claims {task:?}, and hangs");

    let claim = Command::Claim(Duration::from_secs(600));
    let (current, task) = queue.execute_waiting(claim, Duration::MAX).await??;
    println!("after the timeout, another one gets {task:?}");

    if let Err(reason) = queue.execute(Command::Finish(late)).await? {
        println!("the first cannot finish it: {reason}");
    }
    queue.execute(Command::Finish(current)).await??;
    println!("the second has finished it");
    Ok(instance.shutdown().await?)
}
