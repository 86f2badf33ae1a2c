//! Instances beside those of other releases, which these tests imitate by their messages.

use super::fixture::Fixture;
use crate::raft::autopilot::protocol::{Greeting, Heartbeat, Request, encode};
use crate::remote::{Port, SharedNetwork};
use crate::{Autopilot, Error};
use quorate_seams::Seams;
use quorate_test_support::{eventually, soon};
use quorate_types::MemberId;
use serde_json::{Value, json};
use std::future::ready;

const ADVICE: &str = "upgrade them together, or upgrade them to 0.5 first";

async fn port(cluster: &Fixture, at: usize) -> SharedNetwork {
    let own = &cluster.own[at];
    Port::bind(&own.address, &own.secret, &Seams::system()).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_refuses_a_heartbeat_of_release_0_4_and_takes_one_of_0_5() {
    let mut cluster = Fixture::new(2, 1);
    cluster.start(&[0]).await;
    let context = &cluster.running[&0].context;
    eventually("a leader", async || context.leader()).await;
    let network = port(&cluster, 1).await;
    let send = async |heartbeat: &Value| {
        let answer = network.ask(&cluster.own[0].address, Heartbeat::SERVICE, encode(heartbeat));
        serde_json::from_slice::<Result<Value, String>>(&answer.await.unwrap()).unwrap()
    };
    let sender = &cluster.own[1].address;
    let mut heartbeat = json!({
        "lineage": context.lineage(), "address": sender, "zone": "", "member": MemberId(7),
        "progress": "Offered", "may_vote": false,
    });

    let refusal = send(&heartbeat).await.unwrap_err();
    assert!(refusal.starts_with(sender) && refusal.ends_with(ADVICE), "{refusal}");
    assert!(context.roster.lock().heard_at(sender).is_none());

    heartbeat["is_serving"] = json!(false);
    heartbeat["stop"] = Value::Null;
    let answer = send(&heartbeat).await.unwrap();
    assert_eq!(answer.get("exit"), Some(&Value::Null));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_instance_does_not_start_under_a_leader_of_release_0_4() {
    let mut cluster = Fixture::new(2, 1);
    cluster.start(&[0]).await;
    let context = &cluster.running[&0].context;
    let greeting =
        eventually("a leader", async || Some(context.greeting()).filter(|it| it.is_leader)).await;
    cluster.kill(&[0]).await;

    let leader = &cluster.own[0].address;
    let network = port(&cluster, 0).await;
    let answer = |service, answer: Value| {
        let answer = encode(&json!({ "Ok": answer }));
        network.services().insert_unary(service, move |_| ready(answer.clone()))
    };
    let _greetings = answer(Greeting::SERVICE, json!(greeting));
    let standing = json!({ "standing": "NotNeeded", "voters": [leader], "contacts": [leader] });
    let _heartbeats = answer(Heartbeat::SERVICE, standing);

    let started = soon(Autopilot::start(cluster.own[1].clone(), cluster.settings(1))).await;
    let Err(Error::Refused { reason }) = started else { panic!("{started:?}") };
    assert!(reason.starts_with(leader) && reason.ends_with(ADVICE), "{reason}");
}
