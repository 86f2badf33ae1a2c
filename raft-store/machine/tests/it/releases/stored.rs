//! The data that `record` has made with release 0.3.0, where every member ran each command of a typed machine.

use super::archive::unpack;
use crate::bank::only;
use crate::cluster::{Cluster, RunsOn, id};
use quorate_machine::{State, StateMachine};
use quorate_member::{ClusterMember, Restore, Role, restore};
use quorate_seams::Seams;
use quorate_types::ClusterId;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::marker::PhantomData;

/// Counts commands of a type. The recorded ones are numbers.
#[derive(Default)]
struct Counter<C>(PhantomData<C>);

impl<C: Serialize + DeserializeOwned + Send + Sync + 'static> StateMachine for Counter<C> {
    const NAME: &'static str = "counter";
    type Command = C;
    type Response = u64;
    type Rejection = String;
    type Value = u64;

    fn apply(&self, state: &mut State<'_, u64>, _: C) -> Result<u64, String> {
        let sum = state.get("sum").unwrap_or(0) + 1;
        state.put("sum", &sum);
        Ok(sum)
    }
}

fn unpacked() -> Cluster {
    let cluster = Cluster::new(RunsOn::Leader, 1);
    unpack("0.3.0", cluster.dir.path());
    cluster
}

async fn assert_goes_on_from(cluster: &mut Cluster, sum: u64) {
    cluster.restart(0, &only(Counter::<u64>::default())).await.unwrap();
    assert!(cluster.member(0).core().cluster_version() >= 6);
    let counter = cluster.client::<Counter<u64>>(0);
    assert_eq!(counter.execute_once(counter.idempotency_key("7"), 1).await.unwrap(), Ok(7));
    assert_eq!(counter.execute(1).await.unwrap(), Ok(sum + 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn its_log_is_replayed_only_by_code_that_can_decode_it() {
    let mut cluster = unpacked();
    let refusal = cluster.refusal(0, &only(Counter::<String>::default())).await;
    assert!(
        refusal.contains("cannot replay") && refusal.contains("expected a string"),
        "{refusal}"
    );
    assert_goes_on_from(&mut cluster, 20).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn its_backup_is_restored() {
    let mut cluster = unpacked();
    let dir = cluster.dir.path().join("0");
    std::fs::remove_dir_all(&dir).unwrap();
    let voter = ClusterMember::new(id(0), cluster.addresses[0].to_string(), Role::Voter);
    let to = Restore::new(ClusterId(7), id(0), vec![voter]);
    restore(cluster.dir.path().join("backup"), &dir, to, Seams::system()).await.unwrap();
    assert_goes_on_from(&mut cluster, 10).await;
}
