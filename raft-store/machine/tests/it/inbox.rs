//! Sequences, large answers and mistakes, with a machine that stores messages.

use crate::bank::only;
use crate::cluster::Cluster;
use quorate_machine::testing::Harness;
use quorate_machine::{Error, State, StateMachine, Table};
use serde::{Deserialize, Serialize};

const MESSAGES: Table<u64, String> = Table::new("messages");
const SENDERS: Table<String, ()> = Table::new("senders");
const NAMESAKE: Table<String, u64> = Table::new("messages");

struct Inbox;

#[derive(Serialize, Deserialize)]
enum Command {
    Add(String),
    Import(u64),
    Take(u64),
    Register(String),
    Confuse,
}

impl StateMachine for Inbox {
    const NAME: &'static str = "inbox";
    type Command = Command;
    type Response = String;
    type Rejection = ();
    type Value = ();

    fn apply(&self, state: &mut State<'_>, command: Command) -> Result<String, ()> {
        let messages = state.table(MESSAGES);
        match command {
            Command::Add(text) => {
                messages.insert(&messages.next_id(), &text);
                return Ok(text);
            }
            Command::Import(id) => messages.insert(&id, &String::new()),
            Command::Take(id) => return messages.remove(&id).ok_or(()),
            Command::Register(sender) => state.table(SENDERS).insert(&sender, &()),
            Command::Confuse => state.table(NAMESAKE).insert("a", &1),
        }
        Ok(String::new())
    }
}

#[test]
fn a_sequence_begins_above_existing_rows_and_never_repeats() {
    let add = || Command::Add("text".into());
    let mut inbox = Harness::new(Inbox);
    for command in [Command::Import(7), add(), Command::Take(7), Command::Take(8), add()] {
        inbox.execute(command).unwrap().unwrap();
    }
    assert_eq!(inbox.rows(MESSAGES), [(9, "text".into())]);

    let mut inbox = Harness::new(Inbox);
    inbox.execute(Command::Import(u64::MAX)).unwrap().unwrap();
    assert!(inbox.execute(add()).unwrap_err().to_string().contains("exhausted"));
}

#[test]
fn a_long_key_is_the_callers_mistake_and_two_tables_of_one_name_are_the_programs() {
    let mut inbox = Harness::new(Inbox);
    let error = inbox.execute(Command::Register("a".repeat(5000))).unwrap_err();
    assert!(error.is_invalid_input() && error.to_string().contains("limit is 4096"), "{error}");
    let error = inbox.execute(Command::Confuse).unwrap_err();
    assert!(!error.is_invalid_input() && error.to_string().contains("name of its own"), "{error}");
    assert_eq!(inbox.rows(MESSAGES), []);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_answer_is_repeated_if_it_fits_beside_the_writes() {
    let cluster = Cluster::start(&[&only(Inbox)]).await;
    let inbox = cluster.client::<Inbox>(0);
    let text = "a".repeat(1_400_000);
    let add = inbox.request_id();
    inbox.execute_once(add, Command::Add(text.clone())).await.unwrap().unwrap();
    let repeated = inbox.execute_once(add, Command::Add(text.clone())).await;
    assert!(matches!(repeated, Err(Error::Forgotten { .. })));

    let take = inbox.request_id();
    for _ in 0..2 {
        let taken = inbox.execute_once(take, Command::Take(1)).await.unwrap().unwrap();
        assert_eq!(taken.len(), text.len());
    }
    let error = inbox.execute(Command::Add(text.repeat(2))).await.unwrap_err();
    assert!(error.is_invalid_input(), "{error}");
}
