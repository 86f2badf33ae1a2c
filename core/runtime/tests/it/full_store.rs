//! How an application gets a full store empty again.

use crate::loopback::Loopback;
use crate::queue::{Command, Queue};
use futures::stream::{self, StreamExt};
use quorate_machine::Error;
use quorate_runtime::seams::{Random, SeededRandom};
use quorate_runtime::store::Error::NoSpace;
use quorate_runtime::{Client, Migration, Schema, State, StateMachine, Table};
use quorate_test_support::eventually;

const MIB: u64 = 1024 * 1024;
const QUOTA: u64 = 16 * MIB;

/// A text that does not compress.
fn noise(seed: u64, bytes: u64) -> String {
    let random = SeededRandom::new(seed);
    let bytes = (0..bytes / 8).flat_map(|_| random.next_u64().to_le_bytes());
    bytes.map(|byte| char::from(byte & 0x7f)).collect()
}

async fn has_room(queue: &Client<Queue>, command: Command) -> bool {
    match queue.execute(command).await {
        Err(Error::Store(NoSpace)) => false,
        other => other.unwrap().is_ok(),
    }
}

async fn drain(queue: &Client<Queue>, jobs: u64) {
    for _ in 0..jobs {
        let id = queue.execute_once(queue.request_id(), Command::Claim).await.unwrap().unwrap();
        queue.execute(Command::Finish(id)).await.unwrap().unwrap();
    }
    eventually("room", async || has_room(queue, Command::Add(String::new())).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workers_empty_a_queue_that_has_filled_the_store() {
    let loopback = Loopback::new(1);
    let instance =
        loopback.builder(0).quota(QUOTA).machine(Queue::default()).start().await.unwrap();
    let queue = instance.machine::<Queue>().unwrap();
    let payload = noise(1, MIB / 4);
    let mut jobs = 0;
    while has_room(&queue, Command::Add(payload.clone())).await {
        jobs += 1;
        assert!(jobs < 200, "the store does not become full");
    }
    assert!(!has_room(&queue, Command::Note { uses_reserve: false }).await);
    assert!(has_room(&queue, Command::Note { uses_reserve: true }).await);
    drain(&queue, jobs / 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workers_empty_a_queue_that_is_beyond_the_reserve() {
    let loopback = Loopback::new(1);
    let builder = || loopback.builder(0).machine(Queue::default());
    let roomy = builder().start().await.unwrap();
    let payload = noise(1, MIB);
    for _ in 0..24 {
        assert!(has_room(&roomy.machine().unwrap(), Command::Add(payload.clone())).await);
    }
    roomy.shutdown().await.unwrap();

    let instance = builder().quota(QUOTA).start().await.unwrap();
    let queue = instance.machine::<Queue>().unwrap();
    assert!(!has_room(&queue, Command::Note { uses_reserve: true }).await);
    drain(&queue, 16).await;
}

const FILES: Table<u64, String> = Table::new("files");

/// Each version after the first adds a copy of each file.
struct Files<const VERSION: u32>;

impl<const VERSION: u32> StateMachine for Files<VERSION> {
    const NAME: &'static str = "files";
    const VERSION: u32 = VERSION;
    type Command = (u64, Option<String>);
    type Response = ();
    type Rejection = ();
    type Value = ();

    fn schema(schema: &mut Schema<Self>) {
        for (version, name) in (2..=VERSION).zip(["second", "third", "fourth"]) {
            let copy = move |state: &mut State<'_>, id: u64, file: String| {
                state.table(Table::<u64, String>::new(name)).insert(&id, &file);
            };
            schema.migration(version, Migration::new(name, FILES, copy));
        }
    }

    fn apply(&self, state: &mut State<'_>, (id, file): Self::Command) -> Result<(), ()> {
        match file {
            Some(file) => state.table(FILES).insert(&id, &file),
            None => state.table(FILES).delete(&id),
        }
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_migration_goes_on_until_twice_the_quota_and_then_names_it() {
    let loopback = Loopback::new(1);
    let builder = || loopback.builder(0).quota(QUOTA);
    let instance = builder().machine(Files::<1>).start().await.unwrap();
    let file = noise(1, MIB / 2);
    for id in 0..22 {
        let files = instance.machine::<Files<1>>().unwrap();
        files.execute((id, Some(file.clone()))).await.unwrap().unwrap();
    }
    instance.shutdown().await.unwrap();

    let instance = builder().machine(Files::<2>).start().await.unwrap();
    let files = instance.machine::<Files<2>>().unwrap();
    files.wait_for_schema().await.unwrap();
    files.execute((0, None)).await.unwrap().unwrap();
    instance.shutdown().await.unwrap();

    // Two more copies make more than twice this quota.
    let instance = builder().quota(19 * MIB).machine(Files::<4>).start().await.unwrap();
    let files = instance.machine::<Files<4>>().unwrap();
    for error in
        [files.wait_for_schema().await.unwrap_err(), files.execute((1, None)).await.unwrap_err()]
    {
        assert!(
            matches!(error, Error::Stuck { .. }) && error.to_string().contains("quota"),
            "{error}"
        );
    }
    instance.shutdown().await.unwrap();

    let instance = builder().quota(64 * MIB).machine(Files::<4>).start().await.unwrap();
    let files = instance.machine::<Files<4>>().unwrap();
    eventually("the migration", async || files.execute((1, None)).await.is_ok()).await;
}

/// Answers with what it is sent, and stores nothing.
struct Echo<const REQUESTS: u64>;

impl<const REQUESTS: u64> StateMachine for Echo<REQUESTS> {
    const NAME: &'static str = "echo";
    const REMEMBERED_REQUESTS: u64 = REQUESTS;
    type Command = String;
    type Response = String;
    type Rejection = ();
    type Value = ();

    fn apply(&self, _: &mut State<'_>, text: String) -> Result<String, ()> {
        Ok(text)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn answers_do_not_fill_the_store_and_their_ids_stay() {
    let loopback = Loopback::new(1);
    let builder = loopback.builder(0).quota(QUOTA).machine(Queue::default());
    let instance = builder.machine(Echo::<65_536>).start().await.unwrap();
    let echo = instance.machine::<Echo<65_536>>().unwrap();
    let send = async |number: u64, text| {
        echo.execute_once(echo.idempotency_key(number.to_string()), text).await
    };
    let fill = async |number| drop(send(number, noise(number, 4000)).await.unwrap());
    stream::iter(0..5000).for_each_concurrent(32, fill).await;

    assert!(has_room(&instance.machine().unwrap(), Command::Add(String::new())).await);
    assert!(matches!(send(0, noise(0, 4000)).await, Err(Error::Forgotten { .. })));
    assert_eq!(send(4999, noise(4999, 4000)).await.unwrap(), Ok(noise(4999, 4000)));
}

#[tokio::test(start_paused = true)]
async fn a_machine_sets_how_many_old_requests_it_remembers() {
    let instance = quorate_runtime::Instance::in_memory().machine(Echo::<2>).start().await.unwrap();
    let echo = instance.machine::<Echo<2>>().unwrap();
    let send =
        async |key, text: &str| echo.execute_once(echo.idempotency_key(key), text.to_owned()).await;
    for key in ["a", "b"] {
        assert_eq!(send(key, "1").await.unwrap().unwrap(), "1");
    }
    instance.clock().sleep(std::time::Duration::from_hours(2)).await;
    assert!(send("a", "2").await.unwrap_err().is_invalid_input());
    send("c", "1").await.unwrap().unwrap();
    assert_eq!(send("a", "2").await.unwrap().unwrap(), "2");
}
