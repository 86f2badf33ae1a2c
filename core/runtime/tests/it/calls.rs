//! Calls over the instances' own port, and what placement costs a real store.

use crate::loopback::Loopback;
use crate::notes::{Command, client};
use futures::future::{join_all, try_join_all};
use quorate_runtime::seams::spawn;
use quorate_runtime::{
    Instance, Method, Owned, Placement, Policy, Responder, Serving, StreamMethod, machine,
};
use quorate_test_support::eventually;
use quorate_test_support::firewall::Firewall;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

/// Answers with the name of the instance.
const WHO: Method<(), String> = Method::new("who");

async fn serve(instance: &Instance, policy: Policy<()>) -> (Placement<u32, ()>, Serving) {
    let shards = instance.placement("shards", policy).await.unwrap();
    let handlers = shards.handlers().on(WHO, async |name: Owned<String>, ()| Ok(name.to_string()));
    let name = instance.name().to_owned();
    let serving = shards.serve(move |assignment| {
        let (handlers, name) = (handlers.clone(), name.clone());
        async move {
            handlers.attach(&assignment.acquire().await, name);
            Ok(())
        }
    });
    (shards, serving)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unread_streams_stop_their_handlers_and_hold_up_no_other_call() {
    const FLOOD: StreamMethod<usize, String> = StreamMethod::new("flood");
    let loopback = Loopback::new(1);
    let all = loopback.start(0..2).await;
    let sent = Arc::new(AtomicUsize::new(0));
    let counter = Arc::downgrade(&sent);
    let flood = move |bytes: usize, responder: Responder<String>| {
        let sent = counter.upgrade().unwrap();
        async move {
            if bytes == 0 {
                std::future::pending::<()>().await;
            }
            loop {
                responder.send("x".repeat(bytes)).await?;
                sent.fetch_add(bytes, Relaxed);
            }
        }
    };
    let _handling = all[0].handle_stream(FLOOD, flood).await.unwrap();
    let callee = all[1].to(all[0].name());
    let unread = callee.stream(FLOOD, 10_000).await.unwrap();
    // More than one connection can carry.
    let open = |_| {
        let callee = callee.clone().timeout(Duration::MAX);
        spawn(async move { callee.stream(FLOOD, 0).await.unwrap() }).join()
    };
    let idle = join_all((0..8100).map(open)).await;
    assert!(idle.iter().all(Option::is_some));
    assert!(sent.load(Relaxed) < 1 << 20, "{sent:?}");
    drop((unread, idle));
    eventually("the handlers are cancelled", async || Arc::strong_count(&sent) == 1).await;
}

#[tokio::test]
async fn a_live_owner_behind_a_firewall_that_rejects_loses_only_its_fenced_grants() {
    let Some(firewall) = Firewall::in_own_network() else { return };
    let loopback = Loopback::new(1);
    let start = |number| {
        loopback.builder(number).lease(Duration::from_secs(3600)).may_vote(number == 0).start()
    };
    let all = try_join_all((0..2).map(start)).await.unwrap();
    let [other, owner] = &all[..] else { unreachable!() };
    let (fenced, _serving) = serve(owner, Policy::new().fast_failover()).await;
    let unfenced = owner.placement::<u32, ()>("unfenced", Policy::new()).await.unwrap();
    let _unfenced = unfenced.serve(async |_| Ok(()));
    fenced.insert(&0, &()).await.unwrap();
    unfenced.insert(&0, &()).await.unwrap();
    let (taken, kept) =
        eventually("grants", async || fenced.grant(&0).zip(unfenced.grant(&0))).await;
    let (shards, _successor) = serve(other, Policy::new().fast_failover()).await;
    eventually("two servers", async || shards.loads().unwrap().len() == 2).await;
    let who = async || shards.to(&0).call(WHO, ()).await.ok();
    // The witness's call shares the connection, and has been sent before these.
    for _ in 0..2 {
        assert_eq!(who().await.as_deref(), Some(owner.name()));
    }

    firewall.reject(loopback.address(1));
    eventually("the successor", async || who().await.as_deref() == Some(other.name())).await;
    let write =
        async |grant| client(owner).fenced(grant).execute(Command::Write(0, String::new())).await;
    assert!(matches!(write(&taken).await, Err(machine::Error::Fenced { .. })));
    write(&kept).await.unwrap().unwrap();

    firewall.open();
    eventually("the item's return", async || who().await.as_deref() == Some(owner.name())).await;
}

#[tokio::test]
async fn inserting_the_same_items_again_adds_nothing_to_the_log() {
    let loopback = Loopback::new(1);
    let instance = loopback.builder(0).start().await.unwrap();
    let logged = async || {
        let page = instance.metrics().await.unwrap();
        let line = page.lines().find(|line| line.starts_with("quorate_log_bytes_total")).unwrap();
        line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()
    };
    let shards = instance.placement::<u32, String>("shards", Policy::new()).await.unwrap();
    let all = || (0..2000).map(|shard| (shard, format!("postgres://db-{shard}.internal/shop")));
    shards.insert_all(all()).await.unwrap();
    let once = logged().await;
    shards.insert_all(all()).await.unwrap();
    assert!(logged().await - once < once / 100);
    shards.insert_all(all().take(300).chain([(7, "changed".to_owned())])).await.unwrap();
    assert_eq!(shards.get(&7).unwrap().unwrap(), "changed");
}
