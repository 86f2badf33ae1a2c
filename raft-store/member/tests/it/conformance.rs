//! The store conformance suite, on a single member and on a follower in a cluster of three.

use crate::cluster::{cluster, lone, start_ready};
use crate::suite;
use quorate_auth::{AuthChange, Caller};
use quorate_macros::async_impl;
use quorate_member::Timing;
use quorate_store::conformance::{ClockControl, Fixture, StoreFactory, Suite};
use std::sync::Arc;
use std::time::Duration;

struct OneMember;

#[async_impl]
impl StoreFactory for OneMember {
    async fn fresh(&self) -> Fixture {
        let (root, options) = lone();
        let member = start_ready(options).await;
        Fixture::new(member.store(), ClockControl::Real).keeping(member).keeping(root)
    }
}

struct FollowerOfThree;

/// Each case sends a request only once, so the leader must not change, however busy the machine is.
const NO_ELECTIONS: Timing = Timing {
    heartbeat: Duration::from_millis(50),
    election_min: Duration::from_millis(1300),
    election_max: Duration::from_millis(2600),
};

#[async_impl]
impl StoreFactory for FollowerOfThree {
    async fn fresh(&self) -> Fixture {
        let (root, members) = cluster(3, |it| it.timing(NO_ELECTIONS)).await;
        let follower = members[2].store();
        Fixture::new(follower, ClockControl::Real).keeping(members).keeping(root)
    }
}

/// A member with authentication enabled, used as root.
struct OnBehalfOfRoot;

#[async_impl]
impl StoreFactory for OnBehalfOfRoot {
    async fn fresh(&self) -> Fixture {
        let (root, options) = lone();
        let member = start_ready(options).await;
        for change in [
            AuthChange::add_user("root", "hash"),
            AuthChange::grant_role("root", "root"),
            AuthChange::Enable,
        ] {
            member.core().change_auth(change).await.unwrap();
        }
        let revision = member.core().auth().await.unwrap().revision();
        let store = Arc::new(member.on_behalf(Caller::new("root", revision)));
        Fixture::new(store, ClockControl::Real).keeping(member).keeping(root)
    }
}

#[test]
fn the_store_on_behalf_of_root_conforms_to_the_store_contract() {
    suite::run(&Suite::all(), &OnBehalfOfRoot);
}

#[test]
fn one_member_conforms_to_the_store_contract() {
    suite::run(&Suite::all(), &OneMember);
}

#[test]
fn a_follower_of_three_conforms_to_the_store_contract() {
    suite::run(&Suite::all(), &FollowerOfThree);
}
