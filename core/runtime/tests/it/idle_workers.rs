//! What a job costs while many workers wait for one.

use crate::loopback::Loopback;
use crate::queue::{Command, Queue};
use quorate_runtime::seams::spawn;
use quorate_test_support::{eventually, soon};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::mpsc::unbounded_channel;

const WORKERS: u64 = 256;
const JOBS: u64 = 20;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_job_takes_a_few_claims_however_many_workers_are_idle() {
    let loopback = Loopback::new(1);
    let queue = Queue::default();
    let builder = |number| loopback.builder(number).voters(1).machine(queue.clone());
    let voter = builder(0).start().await.unwrap();
    let other = builder(1).may_vote(false).start().await.unwrap();
    let producer = voter.machine::<Queue>().unwrap();
    producer.wait_for_schema().await.unwrap();
    let claims = || queue.claims.load(Ordering::Relaxed);

    let (done, mut finished) = unbounded_channel();
    let worker = |_| {
        let client = other.machine::<Queue>().unwrap();
        let done = done.clone();
        spawn(async move {
            while let Ok(Ok(id)) = client.execute_waiting(Command::Claim, Duration::MAX).await {
                client.execute(Command::Finish(id)).await.unwrap().unwrap();
                done.send(id).unwrap();
            }
        })
    };
    // The others line up behind the first, unless they come before its rejection.
    let mut workers = vec![worker(0)];
    eventually("the first claim", async || claims() > 0).await;
    workers.extend((1..WORKERS).map(worker));
    let mut run = async |ids| {
        for id in ids {
            producer.execute(Command::Add(String::new())).await.unwrap().unwrap();
            assert_eq!(soon(finished.recv()).await, Some(id));
        }
    };
    run(1..=JOBS).await;

    let claims_before = claims();
    let revision_before = voter.store().status().revision.0;
    run(JOBS + 1..=2 * JOBS).await;
    let claims = claims() - claims_before;
    let revisions = voter.store().status().revision.0 - revision_before;
    // A lone worker takes two claims and three revisions for each job.
    assert!(claims <= 4 * JOBS, "{claims} claims");
    assert!(revisions.unsigned_abs() < 4 * JOBS, "{revisions} revisions");
}
