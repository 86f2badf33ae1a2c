//! Commands that wait until they are no longer rejected.

use crate::doubles::{memory, start};
use futures::future::join_all;
use quorate_machine::{Client, Error, Fence, State, StateMachine, Table};
use quorate_seams::{Seams, Task, spawn};
use quorate_store::{Error as StoreError, MemoryStore, Txn};
use quorate_test_support::soon;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};

/// The size of each job.
const JOBS: Table<u64, u32> = Table::new("jobs");

#[derive(Clone, Default)]
struct Queue {
    claims: Arc<AtomicUsize>,
}

#[derive(Serialize, Deserialize)]
enum Command {
    Add(Vec<u32>),
    /// Takes the first job, unless it is larger than this.
    Claim(u32),
    /// Is rejected before this time.
    Sleep(SystemTime),
}

impl StateMachine for Queue {
    const NAME: &'static str = "queue";
    type Command = Command;
    type Response = u64;
    type Rejection = String;
    type Value = ();

    fn apply(&self, state: &mut State<'_>, command: Command) -> Result<u64, String> {
        let jobs = state.table(JOBS);
        match command {
            Command::Add(sizes) => sizes.iter().for_each(|size| jobs.insert(&jobs.next_id(), size)),
            Command::Claim(limit) => {
                self.claims.fetch_add(1, Ordering::Relaxed);
                let (id, size) = jobs.iter().next().ok_or("empty")?;
                if size > limit {
                    return Err("too large".to_owned());
                }
                jobs.delete(&id);
                return Ok(id);
            }
            Command::Sleep(until) if state.now() < until => return Err("early".to_owned()),
            Command::Sleep(_) => {}
        }
        Ok(0)
    }
}

impl Queue {
    fn claims(&self) -> usize {
        self.claims.load(Ordering::Relaxed)
    }

    /// Starts a claim, and returns once it has been rejected.
    async fn wait(&self, client: &Client<Self>, limit: u32) -> Task<Result<u64, Error>> {
        let before = self.claims();
        let client = client.clone();
        let task = spawn(async move {
            Ok(client.execute_waiting(Command::Claim(limit), Duration::MAX).await?.unwrap())
        });
        settle().await;
        assert!(self.claims() > before && !task.is_finished());
        task
    }
}

/// There is one thread and no I/O, so all other tasks come to rest while this one yields.
async fn settle() {
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
}

async fn add(client: &Client<Queue>, sizes: &[u32]) {
    client.execute(Command::Add(sizes.to_vec())).await.unwrap().unwrap();
}

async fn claimed(task: Task<Result<u64, Error>>) -> u64 {
    soon(task.join()).await.unwrap().unwrap()
}

#[tokio::test]
async fn a_job_wakes_the_first_of_many_different_commands() {
    let store = memory();
    let queue = Queue::default();
    let client = start(&store, queue.clone()).await;
    // The first row of a table changes what every command reads of it.
    add(&client, &[0]).await;
    client.execute(Command::Claim(0)).await.unwrap().unwrap();
    let mut workers = Vec::new();
    for limit in 1..=100 {
        workers.push(queue.wait(&client, limit).await);
    }
    let revision = store.status().revision;
    for (id, worker) in (2..=11).zip(workers.drain(..10)) {
        add(&client, &[1]).await;
        assert_eq!(claimed(worker).await, id);
        settle().await;
    }
    assert_eq!(queue.claims(), 1 + 100 + 2 * 10);
    assert_eq!(store.status().revision.0, revision.0 + 2 * 10);

    add(&client, &[1; 90]).await;
    assert_eq!(join_all(workers.into_iter().map(claimed)).await, (12..=101).collect::<Vec<_>>());
}

#[tokio::test]
async fn commands_that_are_rejected_fenced_or_dropped_hold_up_no_other() {
    let store = memory();
    let queue = Queue::default();
    let client = start(&store, queue.clone()).await;
    store.txn(Txn::put("owner", "a")).await.unwrap();
    let dropped = queue.wait(&client, 8).await;
    let small = queue.wait(&client, 1).await;
    let fenced = queue.wait(&client.fenced(Fence::new("owner", "a")), 7).await;
    let large = queue.wait(&client, 9).await;
    drop(dropped);
    store.txn(Txn::put("owner", "b")).await.unwrap();

    add(&client, &[5]).await;
    assert_eq!(claimed(large).await, 1);
    assert!(matches!(fenced.join().await, Some(Err(Error::Fenced { .. }))));
    add(&client, &[1]).await;
    assert_eq!(claimed(small).await, 2);
}

#[tokio::test]
async fn a_wait_ends_with_its_limit_or_with_the_time_that_it_has_read() {
    let client = start(&memory(), Queue::default()).await;
    for limit in [Duration::ZERO, Duration::from_millis(20)] {
        let answer = soon(client.execute_waiting(Command::Claim(1), limit)).await;
        assert_eq!(answer.unwrap(), Err("empty".to_owned()));
    }
    let until =
        SystemTime::UNIX_EPOCH + Seams::system().clock.wall().0 + Duration::from_millis(300);
    soon(client.execute_waiting(Command::Sleep(until), Duration::MAX)).await.unwrap().unwrap();
}

#[tokio::test]
async fn a_claim_whose_answer_is_lost_takes_one_job() {
    let store = MemoryStore::new(Seams::system().clock);
    let client = start(&(store.clone() as _), Queue::default()).await;
    add(&client, &[1, 1]).await;
    settle().await;
    store.fail_next_after_applying(StoreError::Timeout);
    assert_eq!(client.execute_waiting(Command::Claim(1), Duration::MAX).await.unwrap(), Ok(1));
    assert_eq!(client.table(JOBS).all().count().await.unwrap(), 1);
}

#[tokio::test]
async fn a_command_that_nobody_polls_holds_up_no_other() {
    let queue = Queue::default();
    let client = start(&memory(), queue.clone()).await;
    add(&client, &[0]).await;
    client.execute(Command::Claim(0)).await.unwrap().unwrap();
    let mut neglected = Box::pin(client.execute_waiting(Command::Claim(8), Duration::MAX));
    assert!(futures::poll!(&mut neglected).is_pending());
    let worker = queue.wait(&client, 9).await;

    add(&client, &[1]).await;
    assert_eq!(claimed(worker).await, 2);
    add(&client, &[1]).await;
    assert_eq!(soon(neglected).await.unwrap(), Ok(3));
}
