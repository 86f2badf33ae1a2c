//! Values with hash maps, with bytes, and with deep nesting.

use quorate_runtime::machine::testing::Harness;
use quorate_runtime::seams::Seams;
use quorate_runtime::{Instance, Migration, Policy, Schema, State, StateMachine, Table};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{HashMap, HashSet};
use std::time::Duration;

#[derive(Serialize, Deserialize)]
struct Settings {
    topics: HashSet<u32>,
    #[serde(flatten)]
    rest: HashMap<String, HashMap<u32, u32>>,
}

fn settings(value: u32) -> Settings {
    let inner = || (0..6).map(|key| (key, value)).collect();
    Settings {
        topics: (0..6).collect(),
        rest: (0..6).map(|it| (it.to_string(), inner())).collect(),
    }
}

#[tokio::test(start_paused = true)]
async fn an_equal_item_does_not_restart_its_task() {
    let instance = Instance::in_memory().start().await.unwrap();
    let policy = Policy::new().restart_on_change();
    let connectors = instance.placement::<u32, Settings>("connectors", policy).await.unwrap();
    let _serving = connectors.serve(|assignment| async move {
        assignment.acquire().await;
        Ok(())
    });
    let mut epochs = Vec::new();
    for value in [1, 1, 1, 1, 2, 2] {
        connectors.insert(&1, &settings(value)).await.unwrap();
        Seams::system().clock.sleep(Duration::from_secs(5)).await;
        epochs.push(connectors.wait_for_owner(&1).await.unwrap().epoch());
    }
    assert_eq!(Vec::from_iter(epochs.chunk_by(PartialEq::eq).map(<[_]>::len)), [4, 2]);
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct OldUser {
    email: String,
    salt: Vec<u8>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum User {
    New { emails: Vec<String>, salt: Vec<u8> },
    Old(OldUser),
}

const USERS: Table<u64, User> = Table::new("users");

struct Users<const VERSION: u32>;

impl<const VERSION: u32> StateMachine for Users<VERSION> {
    const NAME: &'static str = "users";
    const VERSION: u32 = VERSION;
    type Command = OldUser;
    type Response = ();
    type Rejection = ();
    type Value = ();

    fn schema(schema: &mut Schema<Self>) {
        let to_list = Migration::new("to-list", USERS, |state, id, user| {
            if let User::Old(OldUser { email, salt }) = user {
                state.table(USERS).insert(&id, &User::New { emails: vec![email], salt });
            }
        });
        if VERSION == 2 {
            schema.migration(2, to_list);
        }
    }

    fn apply(&self, state: &mut State<'_>, user: OldUser) -> Result<(), ()> {
        state.table(Table::<u64, OldUser>::new("users")).insert(&1, &user);
        Ok(())
    }
}

#[test]
fn an_untagged_enum_reads_old_rows_with_bytes() {
    let mut users = Harness::new(Users::<1>);
    users.execute(OldUser { email: "ada".into(), salt: vec![1, 2, 200] }).unwrap().unwrap();
    let mut users = users.upgrade(Users::<2>);
    users.activate(2);
    users.settle().unwrap();
    let migrated = User::New { emails: vec!["ada".into()], salt: vec![1, 2, 200] };
    assert_eq!(users.row(USERS, &1), Some(migrated));
}

struct Nesting;

impl StateMachine for Nesting {
    const NAME: &'static str = "nesting";
    type Command = usize;
    type Response = ();
    type Rejection = ();
    type Value = ();

    fn apply(&self, state: &mut State<'_>, levels: usize) -> Result<(), ()> {
        let row = (0..levels).fold(json!(1), |inner, _| json!([inner]));
        state.table(Table::<(), Value>::new("rows")).insert(&(), &row);
        Ok(())
    }
}

#[test]
fn a_row_that_is_nested_too_deeply_is_invalid_input() {
    let mut nesting = Harness::new(Nesting);
    nesting.execute(64).unwrap().unwrap();
    assert!(nesting.execute(65).unwrap_err().is_invalid_input());
}
