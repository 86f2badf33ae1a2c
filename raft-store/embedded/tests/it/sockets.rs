//! Members on disk, and remote stores that reach them over real sockets.

use crate::versions::{Double, release};
use crate::world::{LINEAGE, failover};
use futures::StreamExt;
use quorate_embedded::remote::{Port, Registration, RemoteStore, Secret, serve_store};
use quorate_macros::async_impl;
use quorate_member::{Member, MemberOptions, Timing};
use quorate_seams::Seams;
use quorate_store::conformance::{ClockControl, Fixture, StoreFactory, Suite};
use quorate_store::{Compare, KeyRange, SharedStore, Store, Txn, WatchRequest};
use quorate_test_support::{eventually, soon, store_suite};
use quorate_types::MemberId;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;

async fn bind(secret: &Secret) -> Arc<Port> {
    Port::bind("127.0.0.1:0", secret, &Seams::system()).await.unwrap()
}

fn address(port: &Port) -> String {
    port.local_addr().to_string()
}

/// Starts a member. The one with id 1 forms the cluster.
async fn start(id: u64, port: &Port, dir: &TempDir) -> (Member, Registration) {
    let log = quorate_log::Options { segment_bytes: 1 << 20, ..Default::default() };
    let mut options = MemberOptions::new(
        LINEAGE.cluster,
        MemberId(id),
        dir.path().join(id.to_string()),
        port.local_addr(),
    )
    .timing(Timing::fast())
    .log(log);
    options.sockets = Some(port.peer_sockets());
    let options = if id == 1 { options } else { options.join() };
    let member = Member::start(release::<1>().install(options), Seams::system()).await.unwrap();
    let serving = serve_store(port, member.core().clone(), LINEAGE, &Seams::system());
    (member, serving)
}

async fn connect(own: Arc<Port>, seed: &Port) -> Arc<RemoteStore> {
    let remote = RemoteStore::start(
        own,
        LINEAGE,
        vec![address(seed)],
        Duration::from_secs(30),
        &Seams::system(),
    );
    soon(remote.status_watch().wait_for(|status| status.leader.is_some())).await.unwrap();
    remote
}

struct Remote(fn(Arc<RemoteStore>) -> SharedStore);

#[async_impl]
impl StoreFactory for Remote {
    async fn fresh(&self) -> Fixture {
        let secret = Secret::generate();
        let dir = tempfile::tempdir().unwrap();
        let port = bind(&secret).await;
        let member = start(1, &port, &dir).await;
        let remote = connect(bind(&secret).await, &port).await;
        Fixture::new(self.0(remote), ClockControl::Real).keeping(member).keeping(port).keeping(dir)
    }
}

#[test]
fn the_handle_of_an_instance_conforms_to_the_store_contract() {
    store_suite::run(&Suite::all(), &Remote(|remote| failover(&remote, &Seams::system())));
}

#[test]
fn watches_have_all_their_options_without_the_handle() {
    store_suite::run(&Suite::all().only("tell"), &Remote(|remote| remote));
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_of_machines_are_answered() {
    let secret = Secret::generate();
    let seams = Seams::system();
    let dir = tempfile::tempdir().unwrap();
    let port = bind(&secret).await;
    let (member, _serving) = start(1, &port, &dir).await;
    let machines = release::<1>();
    let _published = machines.publish(member.core(), &seams).await.unwrap();
    let store = failover(&connect(bind(&secret).await, &port).await, &seams);
    let client = machines.client::<Double<1>>(store.clone(), store, &seams).unwrap();
    assert_eq!(client.execute(21).await.unwrap(), Ok(42));
}

#[tokio::test(flavor = "multi_thread")]
async fn port_and_watch_outlive_members_and_secrets() {
    let mut secret = Secret::generate();
    let dir = tempfile::tempdir().unwrap();
    let voters_port = bind(&secret).await;
    let port = bind(&secret).await;
    let (voter, _serving) = start(1, &voters_port, &dir).await;
    let store = failover(&connect(Arc::clone(&port), &voters_port).await, &Seams::system());
    let mut watches = Vec::new();
    let mut write_and_watch = async |key: String| {
        watches.push(store.watch(WatchRequest::new(KeyRange::all())).await.unwrap());
        let create = Txn::put(key.clone(), "").when(Compare::absent(key.clone()));
        eventually("the key is written", async || store.txn(create.clone()).await).await;
        for watch in &mut watches {
            assert_eq!(soon(watch.next()).await.unwrap().unwrap().events[0].kv.key, key);
        }
    };
    for id in [2, 3] {
        voter.core().add_learner(MemberId(id), address(&port)).await.unwrap();
        let (learner, _) = start(id, &port, &dir).await;
        learner.wait_ready(Duration::from_secs(120)).await.unwrap();
        store.insert_member(learner.core());
        assert_eq!(store.status().member, MemberId(id));
        write_and_watch(format!("as member {id}")).await;

        let new = Secret::generate();
        for round in [new.clone().and(secret), new.clone()] {
            port.set_secret(&round).unwrap();
            voters_port.set_secret(&round).unwrap();
        }
        secret = new;
        write_and_watch(format!("after rotation {id}")).await;

        store.remove(MemberId(id));
        soon(learner.shutdown()).await.unwrap();
        voter.core().remove(MemberId(id)).await.unwrap();
        write_and_watch(format!("after member {id}")).await;
    }
}
