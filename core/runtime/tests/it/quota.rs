//! A store that tables have filled.

use crate::loopback::Loopback;
use crate::notes::{Command, NOTES, client, wait_for_grants, write};
use quorate_runtime::seams::{Random, SeededRandom};
use quorate_runtime::store::Error::NoSpace;
use quorate_runtime::{Instance, Next, Policy};
use quorate_test_support::{eventually, soon};
use std::time::Duration;

const MIB: u64 = 1024 * 1024;

/// Writes notes of 1 MiB that do not compress, and stops.
async fn fill(instance: Instance, mebibytes: u32) {
    let random = SeededRandom::new(1);
    let bytes = (0..MIB / 8).flat_map(|_| random.next_u64().to_le_bytes());
    let text: String = bytes.map(|byte| char::from(byte & 0x7f)).collect();
    for id in 0..mebibytes {
        write(&instance, id, &text).await;
    }
    instance.shutdown().await.unwrap();
}

async fn is_full(instance: &Instance) -> bool {
    let written = client(instance).execute(Command::Write(100, String::new())).await;
    matches!(written, Err(quorate_machine::Error::Store(NoSpace)))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn instances_start_own_items_and_reconcile_in_a_full_store() {
    let loopback = Loopback::new(1);
    let builder = |number| loopback.builder(number).voters(1);
    let open = async |instance: &Instance| {
        instance.placement::<u32, String>("items", Policy::new()).await.unwrap()
    };
    let roomy = builder(0).start().await.unwrap();
    open(&roomy).await.insert(&0, &String::new()).await.unwrap();
    fill(roomy, 18).await;

    let voter = builder(0).quota(16 * MIB).start().await.unwrap();
    assert!(is_full(&voter).await);
    let other = builder(1).start().await.unwrap();
    let items = open(&other).await;
    let _serving = items.serve(|assignment| async move {
        assignment.acquire().await.revoked().await;
        Ok(())
    });
    wait_for_grants(&items, 1).await;
    soon(items.insert(&1, &String::new())).await.unwrap_err();

    let _emptying = voter.reconcile(client(&voter).table(NOTES), |id, cx| async move {
        cx.execute(Command::Remove(id)).await?.unwrap();
        Ok(Next::Done)
    });
    eventually("room", async || !is_full(&other).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_and_timers_empty_a_store_that_is_beyond_its_reserve() {
    let loopback = Loopback::new(1);
    let roomy = loopback.builder(0).start().await.unwrap();
    client(&roomy)
        .execute(Command::RemoveAfter(0, Duration::from_hours(1)))
        .await
        .unwrap()
        .unwrap();
    fill(roomy, 24).await;

    let instance = loopback.builder(0).quota(16 * MIB).start().await.unwrap();
    let notes = client(&instance);
    instance.instances().await.unwrap_err();
    notes.execute(Command::RemoveAfter(0, Duration::ZERO)).await.unwrap().unwrap();
    eventually("the timer", async || notes.table(NOTES).get(&0).await.unwrap().is_none()).await;
    assert!(is_full(&instance).await);
    for id in 1..24 {
        notes.execute_once(notes.request_id(), Command::Remove(id)).await.unwrap().unwrap();
    }
    eventually("room", async || !is_full(&instance).await).await;
    eventually("its record", async || instance.instances().await.is_ok()).await;
}
