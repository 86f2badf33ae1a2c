//! What is stored: the messages of each room, and its alarm.

use quorate_runtime::{Schema, State, Table, TableMachine, Timer};
use serde::{Deserialize, Serialize};
use std::time::Duration;

pub(crate) const MESSAGES: Table<(String, usize), String> = Table::new("messages");
/// The rooms whose alarm is due, with the id of the message that it is to say.
pub(crate) const DUE: Table<String, String> = Table::new("due");
/// The number of each message, by its room and its id.
const NUMBERS: Table<(String, String), usize> = Table::new("numbers");
const ALARM: Timer<String> = Timer::new("alarm");

pub(crate) struct Rooms;

#[derive(Serialize, Deserialize)]
pub(crate) enum Command {
    Save { room: String, id: String, text: String },
    SetAlarm(String, Duration),
    Due(String),
}

impl TableMachine for Rooms {
    const NAME: &'static str = "rooms";
    type Command = Command;
    type Response = ();
    type Rejection = String;

    fn schema(schema: &mut Schema<Self>) {
        schema.timer(ALARM, Command::Due).reconciler(DUE);
    }

    fn apply(&self, state: &mut State<'_>, command: Command) -> Result<(), String> {
        match command {
            Command::SetAlarm(room, delay) => state.timer(ALARM).set_after(&room, delay),
            Command::Due(room) => state.table(DUE).insert(&room, &format!("{:?}", state.now())),
            Command::Save { room, id, text } => {
                if state.table(DUE).get(&room).as_ref() == Some(&id) {
                    state.table(DUE).delete(&room);
                }
                if !state.table(NUMBERS).contains_key(&(room.clone(), id.clone())) {
                    let last = state.table(MESSAGES).prefix(&room).next_back();
                    let number = last.map_or(0, |((_, number), _)| number + 1);
                    state.table(NUMBERS).insert(&(room.clone(), id), &number);
                    state.table(MESSAGES).insert(&(room, number), &text);
                }
            }
        }
        Ok(())
    }
}
