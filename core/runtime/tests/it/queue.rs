//! The queue of the manual, with a payload.

use quorate_runtime::{Index, Schema, State, StateMachine, Table, Timer};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

#[derive(Serialize, Deserialize)]
struct Job {
    running: bool,
    payload: String,
}

const JOBS: Table<u64, Job> = Table::new("jobs");
const WAITING: Index<u64, Job, u8> =
    JOBS.partial_index("waiting", |job| (!job.running).then_some(0));
const TIMEOUT: Timer<u64> = Timer::new("timeout");
const NOTES: Table<u64, ()> = Table::new("notes");

#[derive(Clone, Default)]
pub(crate) struct Queue {
    pub(crate) claims: Arc<AtomicU64>,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Command {
    Add(String),
    Claim,
    Finish(u64),
    /// Adds a row to another table.
    Note {
        uses_reserve: bool,
    },
}

impl StateMachine for Queue {
    const NAME: &'static str = "queue";
    type Command = Command;
    type Response = u64;
    type Rejection = String;
    type Value = ();

    fn schema(schema: &mut Schema<Self>) {
        schema.index(WAITING).timer(TIMEOUT, Command::Finish);
    }

    fn apply(&self, state: &mut State<'_>, command: Command) -> Result<u64, String> {
        let jobs = state.table(JOBS);
        match command {
            Command::Add(payload) => jobs.insert(&jobs.next_id(), &Job { running: false, payload }),
            Command::Claim => {
                self.claims.fetch_add(1, Ordering::Relaxed);
                let (id, job) = state.index(WAITING).iter().next().ok_or("empty")?;
                jobs.insert(&id, &Job { running: true, ..job });
                state.timer(TIMEOUT).set_after(&id, Duration::from_hours(1));
                return Ok(id);
            }
            Command::Finish(id) => {
                jobs.delete(&id);
                state.timer(TIMEOUT).cancel(&id);
            }
            Command::Note { uses_reserve } => {
                if uses_reserve {
                    state.use_reserve();
                }
                let notes = state.table(NOTES);
                notes.insert(&notes.next_id(), &());
            }
        }
        Ok(0)
    }
}
