//! A logged command, which every member runs, of a machine that is not deterministic.

use crate::bank::only;
use crate::cluster::{Cluster, RunsOn};
use quorate_machine::{State, StateMachine};
use quorate_seams::spawn;
use quorate_test_support::soon;
use std::time::Duration;

/// Its limit comes from outside of the state, as from a local file.
struct Limited(u64);

impl StateMachine for Limited {
    const NAME: &'static str = "limited";
    type Command = u64;
    type Response = u64;
    type Rejection = ();
    type Value = u64;

    fn apply(&self, state: &mut State<'_, u64>, more: u64) -> Result<u64, ()> {
        if more > self.0 {
            return Err(());
        }
        let sum = state.get("sum").unwrap_or(0) + more;
        state.put("sum", &sum);
        Ok(sum)
    }
}

async fn add(cluster: &Cluster, at: usize, more: u64) -> Result<u64, ()> {
    let client = cluster.client::<Limited>(at);
    client.execute_once(client.request_id(), more).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_with_another_result_ends_and_is_rebuilt() {
    let releases = [10, 100, 100].map(|limit| only(Limited(limit)));
    let mut cluster = Cluster::start_on(RunsOn::EveryMember, &releases.each_ref()).await;
    // The answer is that of whichever member leads.
    let _ = add(&cluster, 1, 50).await;
    let _checks = [0, 1, 2].map(|at| {
        let core = cluster.member(at).core().clone();
        spawn(async move { core.check_hashes(Duration::from_millis(50)).await })
    });
    let reason = soon(cluster.member(0).ended()).await.unwrap_err().to_string();
    assert!(reason.contains("differs from that of the other members"), "{reason}");
    cluster.launch(0, &releases[0]).await;
    cluster.agrees().await;
    assert_eq!(add(&cluster, 0, 1).await, Ok(51));
}
