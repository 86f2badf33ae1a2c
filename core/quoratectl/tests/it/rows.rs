//! Rows and versions.

use crate::cluster::{Cluster, PROGRAM, Run};
use quorate_runtime::{
    Client, EncryptionKey, Index, Instance, Migration, Schema, State, StateMachine, Table,
};
use quorate_test_support::{on_path, soon};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::process::Stdio;
use tokio::io::AsyncWriteExt;

const USERS: Table<(String, u32), User> = Table::new("users");
/// The same table, as a faulty release has written it.
const USERS_AS_TEXT: Table<(String, u32), String> = Table::new("users");
const BY_EMAIL: Index<(String, u32), User, String> =
    USERS.unique_index("email", |user| user.email.clone());
const CREDITS: Table<String, i64> = Table::new("credits");

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct User {
    email: String,
    token: u128,
}

/// Version 2 has a migration that cannot get past a negative credit.
struct Shop<const VERSION: u32>;

#[derive(Serialize, Deserialize)]
enum Command {
    AddUsers(u32),
    Credit(String, i64),
}

impl<const VERSION: u32> StateMachine for Shop<VERSION> {
    const NAME: &'static str = "shop";
    const VERSION: u32 = VERSION;
    type Command = Command;
    type Response = ();
    type Rejection = ();
    type Value = ();

    fn schema(schema: &mut Schema<Self>) {
        schema.index(BY_EMAIL);
        if VERSION == 2 {
            let check = |_: &mut State<'_>, _, credit| assert!(credit >= 0, "it is negative");
            schema.migration(2, Migration::new("positive", CREDITS, check));
        }
    }

    fn since(_: &Command) -> u32 {
        1
    }

    fn apply(&self, state: &mut State<'_>, command: Command) -> Result<(), ()> {
        match command {
            Command::AddUsers(count) => (0..count).for_each(|id| {
                let user = User { email: format!("{id}@example.com"), token: u128::MAX };
                state.table(USERS).insert(&("acme".to_owned(), id), &user);
            }),
            Command::Credit(name, credit) => state.table(CREDITS).insert(&name, &credit),
        }
        Ok(())
    }
}

/// An earlier release without the index, which writes a row that is no [`User`].
struct Faulty;

impl StateMachine for Faulty {
    const NAME: &'static str = "shop";
    type Command = ();
    type Response = ();
    type Rejection = ();
    type Value = ();

    fn apply(&self, state: &mut State<'_>, (): ()) -> Result<(), ()> {
        state.table(USERS_AS_TEXT).insert(&("acme".to_owned(), 1), &"oops".to_owned());
        Ok(())
    }
}

async fn with_users(cluster: &Cluster, count: u32) -> (Instance, Client<Shop<1>>) {
    let builder = cluster.builder(0).machine(Shop::<1>).encryption(EncryptionKey::generate());
    let instance = builder.start().await.unwrap();
    let shop = instance.machine().unwrap();
    shop.execute(Command::AddUsers(count)).await.unwrap().unwrap();
    (instance, shop)
}

async fn digest(cluster: &Cluster, row: &str) -> String {
    cluster.json(&format!("rows get {row}")).await["digest"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_are_listed_in_pages() {
    let cluster = Cluster::new(1);
    let _running = with_users(&cluster, 300).await;
    let tables = cluster.json("tables").await;
    assert_eq!((&tables[0]["table"], &tables[0]["rows"]), (&json!("shop/users"), &json!(300)));
    assert!((15_000..60_000).contains(&tables[0]["bytes"].as_u64().unwrap()), "{tables}");
    let all = cluster.json("rows list users --limit 0").await;
    let keys = all.as_array().unwrap().iter().map(|row| row["key"].clone());
    assert!(keys.eq((0..300).map(|id| json!(["acme", id]))));
    let run = cluster.run(r#"rows list shop/users --after ("acme",7) --limit 1"#).await;
    let run = run.expect(0, "there are more rows").expect(0, &u128::MAX.to_string());
    assert!(run.output.contains("8@example.com") && run.output.lines().count() == 2, "{run:#?}");
    cluster.run(r#"rows get users ["acme",300]"#).await.expect(5, "has no row");
    cluster.run("rows get users 7").await.expect(1, "is no key");
    cluster.run("rows list credits").await.expect(5, "there are: shop/users");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_row_is_mended_only_as_it_was_seen_and_its_index_is_kept() {
    let cluster = Cluster::new(1);
    let (_instance, shop) = with_users(&cluster, 2).await;
    let row = r#"users ["acme",0]"#;
    let seen = digest(&cluster, row).await;
    let mend = async |json: &str| {
        cluster.run(&format!("rows mend {row} {json} --if-match {seen} --yes")).await
    };
    mend(r#"{"email":"a","token":1,"tokn":2}"#).await.expect(1, "no field `tokn`");
    mend(r#"{"email":5,"token":1}"#).await.expect(1, "expected a string");
    mend(r#"{"email":"1@example.com","token":1}"#).await.expect(1, "email");
    cluster.run(&format!("rows delete {row} --yes")).await.expect(2, "--if-match");
    cluster.run(&format!("rows delete {row}")).await.expect(7, "0@example.com");
    assert_eq!(digest(&cluster, row).await, seen);

    mend(r#"{"email":"new@example.com","token":1}"#).await.expect(0, "is mended");
    mend(r#"{"email":"lost@example.com","token":1}"#).await.expect(6, "get it again");
    let by_email = async |email: &str| shop.index(BY_EMAIL).get(email).await.unwrap();
    assert_eq!(by_email("new@example.com").await.unwrap().1.token, 1);
    assert_eq!(by_email("0@example.com").await, None);
    cluster.run("events").await.expect(0, "an operator has mended the row");

    let file = cluster.path("row.json");
    let from_file = format!("rows mend {row} -f {} --yes --if-match", file.display());
    let from_file = format!("{from_file} {}", digest(&cluster, row).await);
    std::fs::write(&file, b"{\"email\": \"\xe9\"}").unwrap();
    cluster.run(&from_file).await.expect(1, "row.json is neither UTF-8");
    let text = "\u{feff}{\"email\": \"b\",\r\n\"token\": 2}\r\n";
    std::fs::write(&file, Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes))).unwrap();
    cluster.run(&from_file).await.expect(0, "is mended");

    let delete = format!("rows delete {row} --yes --if-match {}", digest(&cluster, row).await);
    cluster.run(&delete).await.expect(0, "is deleted");
    assert_eq!(by_email("b").await, None);
    assert_eq!(cluster.json("tables").await[0]["rows"], 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_a_terminal_it_asks_first() {
    let Some(()) = on_path(&["script"]) else { return };
    let cluster = Cluster::new(1);
    let _running = with_users(&cluster, 1).await;
    for (answer, code, rows) in [("\n", 7, 1), ("Y\n", 0, 0)] {
        let line = format!(r#"{PROGRAM} rows delete users '["acme",0]'"#);
        let mut script = cluster.command("script");
        script.args(["--quiet", "--return", "--command", &line, "/dev/null"]);
        let mut child = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut keyboard = child.stdin.take().unwrap();
        keyboard.write_all(answer.as_bytes()).await.unwrap();
        let ended = soon(child.wait_with_output()).await.unwrap();
        assert!(String::from_utf8_lossy(&ended.stdout).contains("Go on? [y/N]"), "{ended:?}");
        assert_eq!(ended.status.code(), Some(code));
        assert_eq!(cluster.json("tables").await[0]["rows"], rows);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_held_version_is_activated_and_its_stuck_migration_is_mended() {
    let cluster = Cluster::new(1);
    let older = cluster.builder(0).machine(Shop::<1>).start().await.unwrap();
    let credit = Command::Credit("bob".into(), -5);
    older.machine::<Shop<1>>().unwrap().execute(credit).await.unwrap().unwrap();
    cluster.run("versions hold shop").await.expect(0, "stays at version 1");
    cluster.run("versions hold shed").await.expect(5, "there are: shop");
    older.shutdown().await.unwrap();

    let newer = cluster.builder(0).machine(Shop::<2>).start().await.unwrap();
    cluster.until("versions", 0, "1 (held)  2 by all").await;
    cluster.run("versions activate shop").await.expect(7, "--yes");
    cluster.run("versions activate shop --yes").await.expect(0, "no longer held");
    cluster.run("versions activate shop --yes").await.expect(0, "is not held");
    cluster.until("status", 4, r#"stuck at the row "bob""#).await.expect(4, "shop/credits");
    let mend =
        format!("rows mend credits bob 0 -y --if-match {}", digest(&cluster, "credits bob").await);
    cluster.run(&mend).await.expect(0, "is mended");
    cluster.until("status", 0, "Nothing is wrong").await;
    let shop = newer.machine::<Shop<2>>().unwrap();
    assert_eq!(shop.table(CREDITS).get("bob").await.unwrap(), Some(0));
    cluster.run("reset-time shop --yes").await.expect(0, "set back by 0 s");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dry_run_on_the_only_upgraded_instance_finds_the_row_that_would_stop_it() {
    let cluster = Cluster::new(1);
    let older = cluster.builder(0).machine(Shop::<1>).start().await.unwrap();
    let shop = older.machine::<Shop<1>>().unwrap();
    shop.execute(Command::Credit("bob".into(), -5)).await.unwrap().unwrap();
    let _newer = cluster.builder(1).machine(Shop::<2>).start().await.unwrap();
    cluster.until("versions", 0, "1 by n0; 2 by n1").await;

    let failed = cluster.until("versions dry-run shop", 1, "on n1 has failed").await;
    failed.expect(1, r#""bob""#).expect(1, "it is negative");
    cluster.until("versions dry-run shop --instance n0", 0, "nothing was tried").await;
    let unknown = r#"cannot try shop: there is no live instance "n7" (there are: n0, n1)"#;
    cluster.run("versions dry-run shop --instance n7").await.expect(5, unknown);
    cluster.run("versions dry-run shed").await.expect(5, "there are: shop");

    shop.execute(Command::Credit("bob".into(), 5)).await.unwrap().unwrap();
    cluster.run("versions dry-run shop").await.expect(0, "on n1 has passed");
    let passed = cluster.json("versions dry-run shop").await;
    assert_eq!((&passed["instance"], &passed["version"]), (&json!("n1"), &json!(2)));
    assert_eq!(passed["tried"], json!([r#"the migration "positive""#]));
    assert_eq!(cluster.json("versions").await["machines"][0]["version"], 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dry_run_finds_the_instance_whose_release_only_adds_an_index() {
    let cluster = Cluster::new(1);
    let older = cluster.builder(0).machine(Faulty).start().await.unwrap();
    older.machine::<Faulty>().unwrap().execute(()).await.unwrap().unwrap();
    cluster.run("versions dry-run shop").await.expect(0, "nothing was tried");
    assert_eq!(cluster.json("versions dry-run shop").await["tried"], json!([]));

    let _newer = cluster.builder(1).machine(Shop::<1>).start().await.unwrap();
    cluster.until("versions dry-run shop", 1, "on n1 has failed").await.expect(1, "acme");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_row_that_cannot_be_decoded_is_shown_and_mended() {
    let cluster = Cluster::new(1);
    let faulty = cluster.builder(0).machine(Faulty).start().await.unwrap();
    faulty.machine::<Faulty>().unwrap().execute(()).await.unwrap().unwrap();
    faulty.shutdown().await.unwrap();

    let instance = cluster.builder(0).machine(Shop::<1>).start().await.unwrap();
    cluster.until("status", 4, r#"stuck at the row ("acme", 1)"#).await;
    let key = r#"("acme", 1)"#;
    let get = Run::of(cluster.command(PROGRAM).args(["rows", "get", "users", key])).await;
    get.expect(0, r#""oops"  (cannot be decoded"#);
    let seen = digest(&cluster, r#"users ["acme",1]"#).await;
    let mend =
        format!(r#"rows mend users ["acme",1] {{"email":"a","token":1}} -y --if-match {seen}"#);
    cluster.run(&mend).await.expect(0, "is mended");
    cluster.until("status", 0, "Nothing is wrong").await;
    let shop = instance.machine::<Shop<1>>().unwrap();
    assert!(shop.index(BY_EMAIL).get("a").await.unwrap().is_some());
}
