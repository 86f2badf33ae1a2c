//! What a process tells the bench: a line of JSON on its standard output for each event.

use crate::runtime::harness::Role;
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Event {
    /// The first one says that the process has started.
    Became(Role),
    Acquired(u32),
    Released(u32),
    /// A command has ended. `pause` is the time since the process's last acknowledged one, or since its start.
    Executed {
        error: Option<String>,
        pause: Duration,
    },
}

impl Event {
    pub(super) fn report(&self) {
        println!("{}", serde_json::json!(self));
    }
}
