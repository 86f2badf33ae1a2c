//! Where commands, answers and values are binary, and where they stay JSON.

use crate::bank::only;
use crate::cluster::Cluster;
use quorate_machine::testing::Harness;
use quorate_machine::{State, StateMachine};
use quorate_store::{RangeRequest, Store};
use std::collections::BTreeMap;

/// Stores a plan in the map, and returns the one before.
struct Plans;

impl StateMachine for Plans {
    const NAME: &'static str = "plans";
    type Command = Vec<u8>;
    type Response = Option<Vec<u8>>;
    type Rejection = ();
    type Value = Vec<u8>;

    fn apply(&self, state: &mut State<'_, Vec<u8>>, plan: Vec<u8>) -> Result<Self::Response, ()> {
        let before = state.get("plan");
        state.put("plan", &plan);
        Ok(before)
    }
}

/// A machine without a map, whose commands JSON can hold only if they are empty.
struct Echo;

impl StateMachine for Echo {
    const NAME: &'static str = "echo";
    type Command = BTreeMap<(u8, u8), f64>;
    type Response = Self::Command;
    type Rejection = ();
    type Value = ();

    fn apply(&self, _: &mut State<'_>, command: Self::Command) -> Result<Self::Command, ()> {
        Ok(command)
    }
}

async fn stored_plan(cluster: &Cluster) -> bytes::Bytes {
    let read = RangeRequest::key("/quorate/machines/plans/state/plan");
    cluster.member(0).range(read).await.unwrap().kvs.remove(0).value
}

#[tokio::test(flavor = "multi_thread")]
async fn many_bytes_cost_their_size_and_small_values_of_the_map_stay_json() {
    let cluster = Cluster::start(&[&only(Plans)]).await;
    let plans = cluster.client::<Plans>(0);
    plans.execute(vec![200; 2000]).await.unwrap().unwrap();
    // As JSON, this answer would be too large to be remembered.
    let id = plans.request_id();
    for _ in 0..2 {
        assert_eq!(plans.execute_once(id, vec![1, 200]).await.unwrap(), Ok(Some(vec![200; 2000])));
    }
    assert_eq!(stored_plan(&cluster).await, "[1,200]");

    let plan: Vec<u8> = (0..=255).cycle().take(600_000).collect();
    plans.execute_once(plans.request_id(), plan.clone()).await.unwrap().unwrap();
    assert_eq!(stored_plan(&cluster).await.len(), 600_006);
    assert!(plans.get("plan").await.unwrap() == Some(plan));
}

#[test]
fn a_machine_without_a_map_is_not_limited_to_json() {
    let command = BTreeMap::from([((1, 2), f64::INFINITY)]);
    assert_eq!(Harness::new(Echo).execute(command.clone()).unwrap(), Ok(command));
}
