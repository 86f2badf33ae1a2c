//! A program that is no instance.

use crate::loopback::{Loopback, wait_for_roles};
use crate::notes::{self, Command, NOTES, Notes};
use futures::TryStreamExt;
use futures::future::{join_all, try_join_all};
use quorate_runtime::seams::spawn;
use quorate_runtime::status::Severity;
use quorate_runtime::{
    CallErrorKind, ClusterClient, EncryptionKey, Error, Instance, Method, Owned, Placement, Policy,
    Responder, Secret, Serving, State, StateMachine, StreamMethod, machine,
};
use quorate_test_support::{eventually, soon};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

const WHO: Method<(), String> = Method::new("who");
const COUNT: StreamMethod<u32, u32> = StreamMethod::new("count");

/// Answers [`WHO`] with the name of the instance.
async fn serve(instance: &Instance, policy: Policy<()>) -> (Placement<u32, ()>, Serving) {
    let has_primary = policy.has_primary();
    let shards = instance.placement("shards", policy).await.unwrap();
    let handlers = shards.handlers().on(WHO, async |name: Owned<String>, ()| Ok(name.to_string()));
    let handlers = handlers.on_stream(COUNT, async |_, end, responder: Responder<u32>| {
        for number in 0..end {
            responder.send(number).await?;
        }
        Ok(())
    });
    let name = instance.name().to_owned();
    let serving = shards.serve(move |assignment| {
        let handlers = handlers.clone();
        let name = name.clone();
        async move {
            handlers.attach(&assignment.acquire().await, name.clone());
            if has_primary {
                assignment.on_primary(move |grant| {
                    handlers.attach(&grant, name.clone());
                    std::future::ready(Ok(()))
                });
            }
            Ok(())
        }
    });
    (shards, serving)
}

async fn named(loopback: &Loopback, count: usize) -> Vec<Instance> {
    let starts = (0..count).map(|it| loopback.builder(it).name(format!("n{it}")).start());
    try_join_all(starts).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_leaves_no_trace_and_has_a_status_without_a_majority() {
    let loopback = Loopback::new(3);
    let all = named(&loopback, 3).await;
    wait_for_roles(&all, 3, 0).await;
    let leases = all[0].store().leases().await.unwrap();
    let cluster = loopback.client().machine(Notes).connect().await.unwrap();
    let notes = cluster.machine::<Notes>().unwrap();
    notes.execute_once(notes.request_id(), Command::Write(1, "a".into())).await.unwrap().unwrap();
    notes::write(&all[1], 2, "b").await;
    assert_eq!(notes.table(NOTES).get(&2).await.unwrap().unwrap(), "b");
    notes::wait_for_text(&all[2], 1, "a").await;
    assert_eq!(all[0].store().leases().await.unwrap().len(), leases.len());
    assert_eq!(cluster.status().await.unwrap().instances.len(), 3);

    all[0].kill().await;
    let write = Command::Write(3, "c".into());
    notes.execute_once(notes.request_id(), write).await.unwrap().unwrap();
    all[1].kill().await;
    eventually("no leader", async || all[2].status().await.leader.is_none()).await;
    let later = eventually("a client", async || loopback.client().connect().await).await;
    for client in [cluster, later] {
        let problem = client.status().await.unwrap().problems.remove(0);
        assert_eq!(problem.severity, Severity::Critical);
        assert!(problem.what.contains("The majority is lost"), "{problem:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_call_of_a_client_fails_while_instances_are_drained_and_replaced() {
    let loopback = Loopback::new(3);
    let mut all = named(&loopback, 4).await;
    let mut served = join_all(all.iter().map(|instance| serve(instance, Policy::new()))).await;
    served[0].0.insert_all((0..8).map(|shard| (shard, ()))).await.unwrap();
    let cluster = loopback.client().connect().await.unwrap();
    let counted = cluster.to_owner("shards", &3_u32).stream(COUNT, 3).await.unwrap();
    assert_eq!(counted.try_collect::<Vec<_>>().await.unwrap(), [0, 1, 2]);
    let _greeting = all[3].handle(WHO, async |()| Ok("the fourth".to_owned())).await.unwrap();
    assert_eq!(cluster.to("n3").call(WHO, ()).await.unwrap(), "the fourth");
    let missing = cluster.to_owner("shards", &8_u32).call(WHO, ()).await.unwrap_err();
    assert_eq!(missing.kind(), CallErrorKind::NotFound);
    let mistyped = cluster.to_owner("shards", &"3".to_owned()).call(WHO, ()).await.unwrap_err();
    assert!(mistyped.to_string().contains("another type"), "{mistyped}");

    let answers = Arc::new(AtomicUsize::new(0));
    let caller = spawn({
        let cluster = cluster.clone();
        let answers = answers.clone();
        async move {
            for shard in (0..8_u32).cycle() {
                cluster.to_owner("shards", &shard).call(WHO, ()).await.unwrap();
                answers.fetch_add(1, Relaxed);
            }
        }
    });
    // Two of the three seeds go, and the third is drained.
    for _ in 0..2 {
        notes::stop(&all.remove(0)).await;
        drop(served.remove(0));
    }
    cluster.drain_instance("n2").await.unwrap();
    let before = answers.load(Relaxed);
    eventually("more answers", async || caller.is_finished() || answers.load(Relaxed) > before + 8)
        .await;
    assert!(!caller.is_finished(), "a call has failed");
    for shard in 0..8_u32 {
        assert_eq!(cluster.to_owner("shards", &shard).call(WHO, ()).await.unwrap(), "n3");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_reaches_the_primary_or_each_replica() {
    let loopback = Loopback::new(1);
    let all = named(&loopback, 2).await;
    let policy = Policy::new().replicas(2).primary();
    let served = join_all(all.iter().map(|instance| serve(instance, policy.clone()))).await;
    let shards = &served[0].0;
    shards.insert(&1, &()).await.unwrap();
    let cluster = loopback.client().connect().await.unwrap();
    eventually("answers of both replicas", async || {
        let calls =
            [(); 2].map(async |()| cluster.to_any_replica("shards", &1_u32).call(WHO, ()).await);
        BTreeSet::from_iter(try_join_all(calls).await.unwrap()).len() == 2
    })
    .await;
    for order in [["n1", "n0"], ["n0", "n1"]] {
        eventually("a pin", async || shards.pin(&1, &order).await).await;
        let primary = &served[usize::from(order[0] == "n1")].0;
        eventually("the pinned primary", async || primary.primary_grant(&1)).await;
        assert_eq!(cluster.to_owner("shards", &1_u32).call(WHO, ()).await.unwrap(), order[0]);
    }
}

/// Counts its commands.
struct Counter<const VERSION: u32>;

impl<const VERSION: u32> StateMachine for Counter<VERSION> {
    const NAME: &'static str = "counter";
    const VERSION: u32 = VERSION;
    type Command = ();
    type Response = u32;
    type Rejection = ();
    type Value = u32;

    fn apply(&self, state: &mut State<'_, u32>, (): ()) -> Result<u32, ()> {
        let count = state.get("count").unwrap_or(0) + 1;
        state.put("count", &count);
        Ok(count)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_holds_back_no_version_and_is_refused_once_it_is_too_old() {
    let loopback = Loopback::new(1);
    let older = loopback.builder(0).machine(Counter::<1>).start().await.unwrap();
    let cluster = loopback.client().machine(Counter::<1>).connect().await.unwrap();
    let counter = cluster.machine::<Counter<1>>().unwrap();
    assert_eq!(counter.execute(()).await.unwrap(), Ok(1));
    older.shutdown().await.unwrap();

    let newer = loopback.builder(0).machine(Counter::<2>).start().await.unwrap();
    let current = newer.machine::<Counter<2>>().unwrap();
    assert_eq!(current.execute(()).await.unwrap(), Ok(2));
    let reason = r#"uses version 2 of the machine "counter", but this program has version 1"#;
    let refused = counter.execute(()).await.unwrap_err().to_string();
    assert!(refused.contains(reason), "{refused}");
    assert_eq!(current.get("count").await.unwrap(), Some(2));
    assert!(soon(cluster.failed()).await.to_string().contains(reason));
    assert!(counter.get("count").await.unwrap_err().to_string().contains(reason));
    let refused = loopback.client().machine(Counter::<1>).connect().await.unwrap_err();
    assert!(matches!(refused, Error::Machine(machine::Error::Unsupported { .. })), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_needs_the_secret_and_the_keys_and_writes_no_plain_text() {
    let loopback = Loopback::new(1);
    let key = EncryptionKey::generate();
    let instance = loopback.builder(0).encryption(key.clone()).start().await.unwrap();
    notes::write(&instance, 1, "sealed").await;
    let stranger = ClusterClient::builder([loopback.address(0)], Secret::generate());
    let refused = stranger.connect().await.unwrap_err();
    assert!(matches!(refused, Error::Setting { field: "secret", .. }), "{refused}");
    let refused = loopback.client().machine(Notes).connect().await.unwrap_err();
    assert!(matches!(refused, Error::Encryption(_)), "{refused}");
    let keyless = loopback.client().connect().await.unwrap();
    keyless
        .map::<String>("/quorate/placement/items/x/")
        .insert("1", &"a".to_owned())
        .await
        .unwrap_err();

    let cluster = loopback.client().machine(Notes).encryption(key).connect().await.unwrap();
    let row = cluster.machine::<Notes>().unwrap().table(NOTES).get(&1).await.unwrap();
    assert_eq!(row.unwrap(), "sealed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_fetches_a_backup_and_fails_when_that_is_restored() {
    let loopback = Loopback::new(1);
    let instance = loopback.builder(0).start().await.unwrap();
    notes::write(&instance, 1, "kept").await;
    let cluster = loopback.client().machine(Notes).connect().await.unwrap();
    cluster.backup(loopback.path("backup")).await.unwrap();
    instance.shutdown().await.unwrap();

    let builder = loopback.builder(0).data_dir(loopback.path("restored"));
    let builder = builder.offline().restore(loopback.path("backup")).await.unwrap();
    let restored = builder.start().await.unwrap();
    notes::wait_for_text(&restored, 1, "kept").await;
    assert!(soon(cluster.failed()).await.to_string().contains("restored"));
}
