//! Instances go on when connections die silently, or when they lose only their link to the leader.

use crate::firewall::Firewall;
use crate::loopback::{Loopback, leader, wait_for_roles};
use crate::notes::{Command, client, stop, wait_for_text, write};
use bytes::Bytes;
use futures::future::{join_all, try_join_all};
use futures::{StreamExt, stream};
use quorate_embedded::remote::{Network, Port, Registration, Replies};
use quorate_runtime::seams::{Seams, SystemClock, unused_loopback};
use quorate_runtime::{Grant, Instance, InstanceBuilder, Placement, Policy, Secret, Serving};
use quorate_store::{KeyRange, Txn, WatchRequest};
use quorate_test_support::{eventually, soon};
use std::sync::Arc;
use std::time::Duration;

/// The default.
const LEASE: Duration = Duration::from_secs(10);

/// Room for five instances, each behind a firewall. Three of them are seeds.
struct Site {
    loopback: Loopback,
    firewalls: Vec<Firewall>,
}

impl Site {
    async fn new() -> Self {
        let loopback = Loopback::new(3);
        let start = |it| Firewall::start(loopback.address(it), loopback.address(it + 5));
        Self { firewalls: join_all((0..5).map(start)).await, loopback }
    }

    fn builder(&self, number: usize) -> InstanceBuilder {
        self.loopback.builder(number).listen(self.loopback.address(number + 5))
    }

    /// Starts the seeds, and lets each open all its connections to the leader.
    async fn start_voters(&self) -> Vec<Instance> {
        let all = soon(try_join_all((0..3).map(|it| self.builder(it).start()))).await.unwrap();
        wait_for_roles(&all, 3, 0).await;
        for instance in &all {
            write(instance, 0, "first").await;
        }
        all
    }
}

/// The only instance that serves a placement with one item.
struct Owner {
    items: Placement<u32, ()>,
    _serving: Serving,
}

impl Owner {
    async fn start(instance: &Instance, name: &str) -> Self {
        let items = instance.placement::<u32, ()>(name, Policy::new()).await.unwrap();
        let serving = items.serve(|assignment| async move {
            assignment.acquire().await.revoked().await;
            Ok(())
        });
        items.insert(&0, &()).await.unwrap();
        Self { items, _serving: serving }
    }

    async fn grant(&self) -> Grant {
        eventually("the grant", async || self.items.grant(&0).filter(Grant::is_valid)).await
    }
}

async fn write_eventually(instance: &Instance, text: &str) {
    let notes = client(instance);
    eventually(text, async || notes.execute(Command::Write(0, text.to_owned())).await.is_ok())
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn owners_keep_their_grants_when_a_firewall_forgets_all_connections() {
    let site = Site::new().await;
    let mut all = site.start_voters().await;
    all.push(site.builder(3).may_vote(false).start().await.unwrap());
    let mut owners = Vec::new();
    for (number, instance) in all.iter().enumerate() {
        owners.push(Owner::start(instance, &format!("items-{number}")).await);
    }
    let mut watch =
        all[3].store().watch(WatchRequest::new(KeyRange::prefix("/key"))).await.unwrap();
    // A machine that stands still for seconds loses leases, too.
    for trial in 1.. {
        let grants = join_all(owners.iter().map(Owner::grant)).await;
        for firewall in &site.firewalls {
            firewall.forget_all_but(0);
        }
        all[0].clock().sleep(LEASE).await;
        if grants.iter().all(Grant::is_valid) {
            break;
        }
        assert!(trial < 3, "grants were lost each time");
    }
    eventually("a write", async || all[3].store().txn(Txn::put("/key", "")).await).await;
    assert!(!soon(watch.next()).await.unwrap().unwrap().events.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_and_restarted_instances_start_without_reaching_the_leader() {
    let site = Site::new().await;
    let all = site.start_voters().await;
    let leader = leader(&all).await;
    let follower = (leader + 1) % 3;
    site.firewalls[leader].close();
    let new = soon(site.builder(3).start()).await.unwrap();
    write_eventually(&new, "new").await;
    all[follower].kill().await;
    let restarted = soon(site.builder(follower).start()).await.unwrap();
    wait_for_text(&restarted, 0, "new").await;
    soon(stop(&new)).await;
    soon(stop(&restarted)).await;
}

#[derive(Clone, Copy, PartialEq)]
enum Cut {
    ToLeader,
    FromLeader,
    Both,
}

async fn a_voter_serves_through_the_others(cut: Cut) {
    let site = Site::new().await;
    let mut all = site.start_voters().await;
    let leader = leader(&all).await;
    let number = (leader + 1) % 3;
    // After this restart, the latest connections to the leader are those of one voter.
    all[number].kill().await;
    let of_others = site.firewalls[leader].connections();
    all[number] = soon(site.builder(number).start()).await.unwrap();
    let voter = &all[number];
    let owner = Owner::start(voter, "items").await;
    let grant = owner.grant().await;
    let mut watch = voter.store().watch(WatchRequest::new(KeyRange::prefix("/key"))).await.unwrap();

    if cut != Cut::FromLeader {
        site.firewalls[leader].close();
        site.firewalls[leader].forget_all_but(of_others);
    }
    if cut != Cut::ToLeader {
        site.firewalls[number].close();
        site.firewalls[number].forget_all_but(0);
    }
    let lease = voter.clock().sleep(LEASE);
    eventually("a write", async || all[leader].store().txn(Txn::put("/key", "")).await).await;
    assert!(!soon(watch.next()).await.unwrap().unwrap().events.is_empty());
    write_eventually(voter, "cut off").await;
    wait_for_text(voter, 0, "cut off").await;
    lease.await;
    assert!(grant.is_valid());

    if cut == Cut::Both {
        return soon(stop(voter)).await;
    }
    for firewall in &site.firewalls {
        firewall.heal();
    }
    eventually("its own member serves", async || voter.store().status().member.0 != 0).await;
    write_eventually(voter, "healed").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_cannot_call_the_leader_goes_on() {
    a_voter_serves_through_the_others(Cut::ToLeader).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_the_leader_cannot_call_goes_on() {
    a_voter_serves_through_the_others(Cut::FromLeader).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_without_any_link_to_the_leader_goes_on_and_stops_in_order() {
    a_voter_serves_through_the_others(Cut::Both).await;
}

/// Two ports, with a firewall between them.
struct Ports {
    caller: Arc<Port>,
    address: String,
    firewall: Firewall,
    _callee: Arc<Port>,
    _service: Registration,
}

impl Ports {
    async fn start() -> Self {
        let secret = Secret::generate();
        let seams = Seams::system();
        let caller = Port::bind("127.0.0.1:0", &secret, &seams).await.unwrap();
        let callee = Port::bind("127.0.0.1:0", &secret, &seams).await.unwrap();
        let hold = |_| stream::iter([Bytes::new()]).chain(stream::pending()).boxed();
        let service = callee.services().insert("hold", hold);
        let address = unused_loopback(1).unwrap()[0].to_string();
        let firewall = Firewall::start(&address, &callee.local_addr().to_string()).await;
        Self { caller, address, firewall, _callee: callee, _service: service }
    }

    /// A call that has been answered and stays open, like that of a quiet job.
    async fn hold(&self, request_bytes: usize) -> Replies {
        let mut replies = self.caller.call(&self.address, "hold", vec![0; request_bytes].into());
        soon(replies.next()).await.unwrap().unwrap();
        replies
    }
}

#[tokio::test]
async fn a_quiet_call_ends_with_its_forgotten_connection_and_the_next_one_works() {
    let ports = Ports::start().await;
    let mut replies = ports.hold(0).await;
    ports.firewall.forget_all_but(0);
    let error = soon(replies.next()).await.unwrap().unwrap_err();
    assert!(ports.firewall.connections() > 1, "no other connection was tried: {error}");
    drop(ports.hold(0).await);
}

#[tokio::test]
async fn a_connection_survives_a_slow_upload() {
    let ports = Ports::start().await;
    ports.firewall.limit_uploads(125_000);
    drop(ports.hold(600_000).await);
}

#[tokio::test]
async fn a_connection_survives_a_pause_of_the_other_end() {
    let ports = Ports::start().await;
    let mut replies = ports.hold(0).await;
    ports.firewall.close();
    ports.firewall.forget_all_but(0);
    eventually("three comparisons", async || ports.firewall.connections() > 3).await;
    ports.firewall.heal();
    let clock = SystemClock::shared();
    let ended = quorate_runtime::seams::timeout(&*clock, Duration::from_secs(2), replies.next());
    assert!(ended.await.is_none());
}
