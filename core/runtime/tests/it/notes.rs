//! The application under test: a table of texts.

use quorate_runtime::seams::{RuntimeClock, timeout};
use quorate_runtime::{
    Client, Error, Instance, Next, Placement, Policy, Schema, Serving, State, Table, TableMachine,
    Task, Timer,
};
use serde::{Deserialize, Serialize};
use std::time::Duration;

pub(crate) const NOTES: Table<u32, String> = Table::new("notes");
const EXPIRY: Timer<u32> = Timer::new("expiry");

pub(crate) struct Notes;

#[derive(Serialize, Deserialize)]
pub(crate) enum Command {
    Write(u32, String),
    Remove(u32),
    RemoveAfter(u32, Duration),
}

impl TableMachine for Notes {
    const NAME: &'static str = "notes";
    type Command = Command;
    type Response = ();
    type Rejection = String;

    fn schema(schema: &mut Schema<Self>) {
        schema.timer(EXPIRY, Command::Remove).reconciler(NOTES);
    }

    fn apply(&self, state: &mut State<'_>, command: Command) -> Result<(), String> {
        match command {
            Command::Write(id, text) => {
                state.table(NOTES).insert(&id, &text);
            }
            Command::Remove(id) => {
                state.table(NOTES).remove(&id);
            }
            Command::RemoveAfter(id, delay) => {
                state.timer(EXPIRY).set_after(&id, delay);
            }
        }
        Ok(())
    }
}

/// Waits for a condition by tokio's clock, which a test may have paused.
async fn eventually(what: &str, holds: impl AsyncFn() -> bool) {
    let clock = RuntimeClock::shared();
    let polls = async {
        while !holds().await {
            clock.sleep(Duration::from_millis(20)).await;
        }
    };
    assert!(timeout(&*clock, Duration::from_secs(120), polls).await.is_some(), "timed out: {what}");
}

pub(crate) fn client(instance: &Instance) -> Client<Notes> {
    instance.machine().unwrap()
}

pub(crate) async fn write(instance: &Instance, id: u32, text: &str) {
    let notes = client(instance);
    let command = Command::Write(id, text.to_owned());
    notes.execute(command).await.unwrap().unwrap();
}

/// Does what `run_until_signal` does after SIGTERM.
pub(crate) async fn stop(instance: &Instance) {
    instance.run_until(async { Ok::<_, Error>(()) }).await.unwrap();
}

pub(crate) async fn wait_for_text(instance: &Instance, id: u32, text: &str) {
    let table = client(instance).table(NOTES);
    eventually(text, async || table.get(&id).await.is_ok_and(|row| row.as_deref() == Some(text)))
        .await;
}

/// Replaces the text "who?" by the name of the instance that reconciles.
pub(crate) fn answer_questions(instance: &Instance) -> Task<()> {
    let name = instance.name().to_owned();
    instance.reconcile(client(instance).table(NOTES), move |id, cx| {
        let name = name.clone();
        async move {
            if cx.row().is_some_and(|text| text.as_str() == "who?") {
                cx.execute(Command::Write(id, name)).await?.unwrap();
            }
            Ok(Next::Done)
        }
    })
}

/// Takes ownership of notes.
pub(crate) async fn serve(instance: &Instance) -> (Placement<u32, String>, Serving) {
    let rows = client(instance).table(NOTES);
    let placement = instance.place_rows("notes", rows, Policy::new()).await.unwrap();
    let serving = placement.serve(|assignment| async move {
        assignment.acquire().await.revoked().await;
        Ok(())
    });
    (placement, serving)
}

/// Waits until this instance owns `count` of the first ten notes.
pub(crate) async fn wait_for_grants(placement: &Placement<u32, String>, count: usize) {
    let owned = || (0..10).filter_map(|id| placement.grant(&id)).count();
    eventually(&format!("{count} grants"), async || owned() == count).await;
}
