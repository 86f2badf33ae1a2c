//! A member whose log takes more than it can apply.

use crate::http::get;
use crate::support::{TestServer, put};
use bytes::Bytes;
use quorate_etcd::ServerOptions;
use quorate_member::{Machine, MachineEffects, MachineError, MachineView, MemberStore};
use quorate_mvcc::Command;
use quorate_seams::{SystemClock, spawn, spawn_detached};
use quorate_test_support::eventually;
use std::sync::Arc;
use std::time::Duration;
use tonic::Code;

const COST: Duration = Duration::from_millis(5);

/// Its commands are logged as release 0.5 logs them, so they share the queue and the thread of etcd's writes.
#[derive(Debug)]
struct Slow;

impl Machine for Slow {
    fn name(&self) -> &'static str {
        "slow"
    }

    #[allow(clippy::disallowed_methods, reason = "it stands for a state that is slow")]
    fn apply(&self, _: &MachineView<'_>, _: Bytes) -> Result<MachineEffects, MachineError> {
        std::thread::sleep(COST);
        Ok(MachineEffects::default())
    }
}

/// Sends four times what the member can apply.
async fn flood(member: MemberStore) {
    let clock = SystemClock::shared();
    let command = Command::Custom { machine: "slow".to_owned(), body: Bytes::new() };
    let command = command.encode().unwrap();
    loop {
        for _ in 0..8 {
            let member = member.clone();
            let command = command.clone();
            drop(spawn_detached(async move { member.consensus().propose(command).await }));
        }
        clock.sleep(2 * COST).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_get_too_many_requests_while_leases_and_heartbeats_go_on() {
    let own = TestServer::with(ServerOptions::default(), |it| it.machine(Arc::new(Slow))).await;
    let flood = spawn(flood(own.member.core().clone()));
    let mut number = 0;
    let (key, status) = eventually("a refusal", async || {
        number += 1;
        let key = format!("/{number}/");
        let status = own.kv().put(put(&key, "")).await.err()?;
        (status.message() == "etcdserver: too many requests").then_some((key, status))
    })
    .await;
    assert_eq!(status.code(), Code::Unknown);

    for id in 1..=5 {
        own.grant(id, 60).await;
        own.put("/registry/leases/kube-node-lease/a", "").await;
    }
    let page = get(own.addr, "/metrics").await.body;
    let refusals = page.lines().find_map(|it| it.strip_prefix("quorate_overload_refusals_total "));
    assert!(refusals.is_some_and(|count| count != "0"), "{page}");

    flood.stop().await;
    eventually("a write", async || own.kv().put(put("later", "")).await.is_ok()).await;
    assert_eq!(own.keys(&key).await, [""; 0]);
}
