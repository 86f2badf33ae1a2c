//! Which writes carry the fence of their task.

use crate::loopback::{Loopback, leader};
use crate::notes::{Command, NOTES, Notes, client, write};
use quorate_runtime::seams::spawn_detached;
use quorate_runtime::store::Txn;
use quorate_runtime::{Error, Instance, Method, Owned, Policy, Term, keep_fence, unfenced};
use quorate_test_support::soon;
use std::path::Path;
use std::sync::Arc;
use tokio::sync::Notify;
use tokio::sync::mpsc::unbounded_channel;

async fn start() -> Instance {
    Instance::in_memory().machine(Notes).start().await.unwrap()
}

/// Writes in every way, and returns whether the writes were applied. They all agree.
async fn writes_pass(instance: Instance) -> bool {
    let items = instance.placement::<u32, ()>("items", Policy::new()).await.unwrap();
    let outcomes: [Result<(), Error>; 4] = [
        client(&instance).execute(Command::Remove(9)).await.map(drop).map_err(Error::from),
        instance.map("/map/").insert("key", &1).await.map(drop).map_err(Error::from),
        instance.store().txn(Txn::put("key", "")).await.map(drop).map_err(Error::from),
        items.remove(&1).await.map_err(Error::from),
    ];
    let passes = outcomes[0].is_ok();
    for outcome in outcomes {
        assert!(
            outcome
                .as_ref()
                .map_or_else(|it| !passes && it.to_string().contains("unfenced"), |()| passes),
            "{outcome:?}"
        );
    }
    passes
}

#[tokio::test]
async fn the_task_of_a_removed_item_writes_only_where_it_opts_out() {
    let instance = start().await;
    let other_cluster = start().await;
    let neighbour = Instance::in_memory().beside(&instance).machine(Notes).start().await.unwrap();
    let _handling = instance
        .handle(WRITE, {
            let instance = instance.clone();
            move |()| {
                let instance = instance.clone();
                async move { Ok(writes_pass(instance).await) }
            }
        })
        .await
        .unwrap();
    let notes =
        instance.place_rows("notes", client(&instance).table(NOTES), Policy::new()).await.unwrap();
    let (report, mut reports) = unbounded_channel();
    let parts = (instance.clone(), neighbour, other_cluster, report);
    let _serving = notes.serve(move |assignment| {
        let (instance, neighbour, other_cluster, report) = parts.clone();
        async move {
            let grant = assignment.acquire().await;
            let own_removal = client(&instance);
            let remove = async {
                assert!(writes_pass(instance.clone()).await);
                own_removal.execute(Command::Remove(7)).await.unwrap().unwrap();
            };
            tokio::join!(biased; grant.revoked(), remove);
            let flush = Command::Write(7, "personal data".into());
            report.send([
                client(&instance).execute(flush).await.is_ok(),
                writes_pass(instance.clone()).await,
                writes_pass(neighbour).await,
                spawn_detached(keep_fence(writes_pass(instance.clone()))).await.unwrap(),
                writes_pass(other_cluster).await,
                unfenced(writes_pass(instance.clone())).await,
                client(&instance).unfenced().execute(Command::Remove(9)).await.is_ok(),
                instance.to(instance.name()).call(WRITE, ()).await?,
            ])?;
            Ok(())
        }
    });
    write(&instance, 7, "personal data").await;
    assert_eq!(
        soon(reports.recv()).await.unwrap(),
        [false, false, false, false, true, true, true, true]
    );
    assert_eq!(client(&instance).table(NOTES).get(&7).await.unwrap(), None);
}

const WRITE: Method<(), bool> = Method::new("write");
const REMOVE_AND_WRITE: Method<u32, bool> = Method::new("remove-and-write");
const ASK_OTHER: Method<u32, bool> = Method::new("ask-other");

#[tokio::test]
async fn a_handler_carries_its_own_grant_and_not_that_of_its_caller() {
    let instance = start().await;
    let notes =
        instance.place_rows("notes", client(&instance).table(NOTES), Policy::new()).await.unwrap();
    let callees = notes.clone();
    let handlers = notes
        .handlers()
        .on(REMOVE_AND_WRITE, async |instance: Owned<Instance>, note| {
            client(&instance).execute(Command::Remove(note)).await??;
            Ok(writes_pass(Instance::clone(&instance)).await)
        })
        .on(ASK_OTHER, move |_, note| {
            let other = callees.to(&2);
            async move { Ok(other.call(REMOVE_AND_WRITE, note).await?) }
        });
    let own = instance.clone();
    let _serving = notes.serve(move |assignment| {
        let handlers = handlers.clone();
        let instance = own.clone();
        async move {
            handlers.attach(&assignment.acquire().await, instance);
            Ok(())
        }
    });
    for note in 1..=3 {
        write(&instance, note, "").await;
    }
    for note in 1..=3 {
        quorate_test_support::eventually("an owner", async || notes.grant(&note)).await;
    }
    assert!(notes.to(&1).call(ASK_OTHER, 1).await.unwrap(), "the caller's item is removed");
    assert!(!notes.to(&3).call(ASK_OTHER, 2).await.unwrap(), "the callee's item is removed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_task_of_a_former_leader_cannot_write() {
    let loopback = Loopback::new(3);
    let all = loopback.start(0..3).await;
    let (report, mut terms) = unbounded_channel();
    let resume = Arc::new(Notify::new());
    let first = leader(&all).await;
    let survivor = all[(first + 1) % 3].clone();
    let lead = |instance: &Instance| {
        let report = report.clone();
        let resume = resume.clone();
        let survivor = survivor.clone();
        instance.while_leading(move |_| {
            let report = report.clone();
            let resume = resume.clone();
            let survivor = survivor.clone();
            async move {
                let late = spawn_detached(keep_fence(async move {
                    resume.notified().await;
                    writes_pass(survivor).await
                }));
                report.send(late).unwrap();
            }
        })
    };
    let _tasks = Vec::from_iter(all.iter().map(lead));
    let former = soon(terms.recv()).await.unwrap();
    all[first].shutdown().await.unwrap();
    let current = soon(terms.recv()).await.unwrap();
    resume.notify_one();
    resume.notify_one();
    assert!(!soon(former).await.unwrap());
    assert!(soon(current).await.unwrap());
}

async fn term_of(builder: quorate_runtime::InstanceBuilder, backup: Option<&Path>) -> Term {
    let instance = builder.start().await.unwrap();
    let (report, mut terms) = unbounded_channel();
    let _task = instance.while_leading(move |term| {
        report.send(term).unwrap();
        std::future::ready(())
    });
    let term = soon(terms.recv()).await.unwrap();
    if let Some(file) = backup {
        instance.backup(file).await.unwrap();
    }
    instance.shutdown().await.unwrap();
    term
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn terms_rise_across_restores_of_the_same_backup() {
    let dir = tempfile::tempdir().unwrap();
    let builder = |name: &str| Instance::builder(dir.path().join(name));
    let backup = dir.path().join("backup");
    term_of(builder("old"), Some(&backup)).await;
    let mut before = term_of(builder("old"), None).await;
    for name in ["first", "second"] {
        let restored = builder(name).offline().restore(&backup).await.unwrap();
        let after = term_of(restored, None).await;
        assert!(after > before, "{after} after {before}");
        before = after;
    }
}
