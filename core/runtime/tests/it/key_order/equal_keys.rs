//! Equal keys are one key, and those that are stored twice stay readable.

use crate::caseless::{Caseless, caseless};
use quorate_runtime::machine::Error;
use quorate_runtime::machine::testing::Harness;
use quorate_runtime::{Index, Instance, Policy, Schema, State, StateMachine, Table, Timer};
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct User {
    team: String,
    mail: String,
}

const TEAMS: Table<Caseless, u32> = Table::new("teams");
/// The same table as release 0.4.0 treated it: by the bytes of its keys.
const TEAMS_BY_BYTES: Table<String, u32> = Table::new("teams");
const BY_SIZE: Index<Caseless, u32, bool> = TEAMS.index("size", |size| *size > 100);
const USERS: Table<u32, User> = Table::new("users");
const BY_TEAM: Index<u32, User, Caseless> = USERS.index("team", |user| caseless(&user.team));
const BY_MAIL: Index<u32, User, Caseless> = USERS.unique_index("mail", |user| caseless(&user.mail));
const GROW: Timer<Caseless> = Timer::new("grow");

#[derive(Serialize, Deserialize)]
enum Command {
    Put(String, u32),
    PutByBytes(String, u32),
    Delete(String),
    Join(u32, User),
    GrowIn(String, u64),
    Grow(Caseless),
}

struct Teams;

impl StateMachine for Teams {
    const NAME: &'static str = "teams";
    type Command = Command;
    type Response = ();
    type Rejection = ();
    type Value = ();

    fn schema(schema: &mut Schema<Self>) {
        schema.index(BY_TEAM).index(BY_MAIL).cascade(TEAMS, BY_TEAM).timer(GROW, Command::Grow);
    }

    fn apply(&self, state: &mut State<'_>, command: Command) -> Result<(), ()> {
        match command {
            Command::Put(name, size) => state.table(TEAMS).insert(&Caseless(name), &size),
            Command::PutByBytes(name, size) => state.table(TEAMS_BY_BYTES).insert(&name, &size),
            Command::Delete(name) => state.table(TEAMS).delete(&Caseless(name)),
            Command::Join(id, user) => state.table(USERS).insert(&id, &user),
            Command::GrowIn(name, seconds) => {
                state.timer(GROW).set(&Caseless(name), state.now() + Duration::from_secs(seconds));
            }
            Command::Grow(name) => {
                let teams = state.table(TEAMS);
                teams.insert(&name, &(teams.get(&name).ok_or(())? + 1));
            }
        }
        Ok(())
    }
}

fn join(id: u32, team: &str, mail: &str) -> Command {
    Command::Join(id, User { team: team.to_owned(), mail: mail.to_owned() })
}

fn shown<'a>(rows: impl IntoIterator<Item = (&'a Caseless, &'a u32)>) -> String {
    Vec::from_iter(rows.into_iter().map(|(name, size)| format!("{}={size}", name.0))).join(" ")
}

#[test]
fn a_unique_index_a_cascade_and_a_timer_know_equal_keys() {
    let mut teams = Harness::new(Teams);
    for command in [
        Command::Put("Ops".into(), 1),
        join(1, "ops", "ada@example.org"),
        join(2, "OPS", "bob@example.org"),
        join(3, "dev", "eve@example.org"),
        join(1, "ops", "ADA@example.org"),
        Command::GrowIn("ops".into(), 1),
        Command::GrowIn("OPS".into(), 2),
    ] {
        teams.execute(command).unwrap().unwrap();
    }
    let refused = teams.execute(join(4, "dev", "Bob@example.org"));
    assert!(matches!(refused, Err(Error::Duplicate { .. })), "{refused:?}");
    let found = teams.read(|state| state.index(BY_MAIL).get(&caseless("Ada@Example.org")));
    assert_eq!(found.unwrap().0, 1);

    teams.advance(Duration::from_secs(5)).unwrap();
    assert_eq!(teams.rows(TEAMS), [(caseless("ops"), 2)]);

    teams.execute(Command::Delete("oPs".into())).unwrap().unwrap();
    assert_eq!(teams.rows(TEAMS), []);
    assert_eq!(Vec::from_iter(teams.rows(USERS).into_iter().map(|(id, _)| id)), [3]);
}

#[tokio::test(start_paused = true)]
async fn duplicates_that_are_stored_stay_readable_and_can_be_removed_one_by_one() {
    let instance = Instance::in_memory().machine(Teams).start().await.unwrap();
    let client = instance.machine::<Teams>().unwrap();
    let mirror = client.mirror(BY_SIZE).await.unwrap();
    let table = client.table(TEAMS);
    let check = async |command, expected: &str| {
        client.execute(command).await.unwrap().unwrap();
        let mut rows = Vec::new();
        let mut cursor = None;
        for _ in expected.split(' ') {
            let page = table.all().after(cursor).limit(1).await.unwrap();
            rows.extend(page.rows);
            cursor = page.next;
        }
        assert_eq!(cursor, None);
        assert_eq!(shown(rows.iter().map(|(name, size)| (name, size))), expected);
        let snapshot = mirror.sync().await.unwrap();
        assert_eq!(shown(snapshot.iter()), expected);
        assert_eq!(shown(snapshot.table().iter()), expected);
        assert_eq!(snapshot.table().len(), rows.len());
    };
    check(Command::PutByBytes("ops".into(), 1), "ops=1").await;
    check(Command::PutByBytes("Ops".into(), 2), "Ops=2 ops=1").await;
    check(Command::Put("dev".into(), 3), "dev=3 Ops=2 ops=1").await;
    assert_eq!(table.get(&caseless("ops")).await.unwrap(), Some(1));
    assert_eq!(table.get(&caseless("Ops")).await.unwrap(), Some(2));
    check(Command::Put("ops".into(), 4), "dev=3 Ops=2 ops=4").await;
    check(Command::Put("OPS".into(), 5), "dev=3 Ops=5 ops=4").await;

    client.execute(join(1, "ops", "ada@example.org")).await.unwrap().unwrap();
    check(Command::Delete("Ops".into()), "dev=3 ops=4").await;
    assert_eq!(client.table(USERS).all().count().await.unwrap(), 1);
    check(Command::Delete("Ops".into()), "dev=3").await;
    assert_eq!(client.table(USERS).all().count().await.unwrap(), 0);
}

#[tokio::test(start_paused = true)]
async fn equal_keys_are_one_item() {
    let instance = Instance::in_memory().start().await.unwrap();
    let items = instance.placement::<Caseless, u32>("items", Policy::new()).await.unwrap();
    let _serving = items.serve(|assignment| async move {
        assignment.acquire().await;
        Ok(())
    });
    let all = [("Zed", 1), ("ada", 2), ("ADA", 3)].map(|(name, value)| (caseless(name), value));
    items.insert_all(all).await.unwrap();
    items.insert(&caseless("zed"), &4).await.unwrap();
    assert_eq!(items.keys().unwrap(), ["ada", "zed"].map(caseless));
    assert_eq!(items.get(&caseless("Ada")).unwrap(), Some(3));
    assert_eq!(items.get(&caseless("ZED")).unwrap(), Some(4));
    items.wait_for_owner(&caseless("zED")).await.unwrap();
    items.wait_for_owner(&caseless("aDA")).await.unwrap();
    assert_eq!(items.loads().unwrap()[0].keys, items.keys().unwrap());
    items.remove(&caseless("zED")).await.unwrap();
    assert_eq!(items.keys().unwrap(), [caseless("ada")]);
}
