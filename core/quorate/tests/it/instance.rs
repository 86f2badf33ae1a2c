//! The instance of a cluster: tables, placements and reconcilers of rows; servers that form by seeds.

use futures::future::try_join_all;
use quorate::Cluster;
use quorate::runtime::{Instance, Next, Policy, Secret, State, StateMachine, Table};
use quorate::store::RangeRequest;
use quorate_test_support::eventually;
use std::time::Duration;

const DONE: Table<u32, bool> = Table::new("done");

struct Tasks;

impl StateMachine for Tasks {
    const NAME: &'static str = "tasks";
    type Command = (u32, bool);
    type Response = ();
    type Rejection = ();
    type Value = ();

    fn schema(schema: &mut quorate::runtime::Schema<Self>) {
        schema.reconciler(DONE);
    }

    fn apply(&self, state: &mut State<'_>, (id, is_done): (u32, bool)) -> Result<(), ()> {
        state.table(DONE).insert(&id, &is_done);
        Ok(())
    }
}

#[tokio::test]
async fn a_cluster_takes_a_lease_only_for_a_placement_and_stops_its_instance() {
    let cluster = Cluster::builder().bare().machine(Tasks).start().await.unwrap();
    let instance = cluster.instance().clone();
    let tasks = instance.machine::<Tasks>().unwrap();
    tasks.execute((1, false)).await.unwrap().unwrap();
    let store = cluster.store();
    assert_eq!(store.leases().await.unwrap(), []);
    assert!(store.range(RangeRequest::prefix("/quorate/placement")).await.unwrap().kvs.is_empty());

    let placement = instance.place_rows("tasks", tasks.table(DONE), Policy::new()).await.unwrap();
    let _serving = placement.serve(|assignment| async move {
        assignment.acquire().await;
        Ok(())
    });
    assert_eq!(placement.wait_for_owner(&1).await.unwrap().name(), "local");
    assert_eq!(store.leases().await.unwrap().len(), 1);

    assert!(instance.shutdown().await.unwrap_err().to_string().contains("Cluster::shutdown"));
    cluster.shutdown().await.unwrap();
    assert!(placement.grant(&1).is_none());
    assert!(matches!(instance.failed().await, quorate::runtime::Error::Stopped));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_are_reconciled_whichever_member_of_the_process_leads() {
    let dir = tempfile::tempdir().unwrap();
    let builder = Cluster::builder().data_dir(dir.path()).members(3).bare().machine(Tasks);
    let cluster = builder.start().await.unwrap();
    let tasks = cluster.instance().machine::<Tasks>().unwrap();
    let _reconciler = cluster.instance().reconcile(tasks.table(DONE), |id, cx| async move {
        if cx.row().is_some_and(|is_done| !*is_done) {
            cx.execute((id, true)).await?.unwrap();
        }
        Ok(Next::Done)
    });
    for id in 0..3 {
        eventually("a leader", async || cluster.handle().is_leader()).await;
        let leader = cluster.leader().unwrap();
        cluster.kill_member(leader).await.unwrap();
        tasks.execute_once(tasks.request_id(), (id, false)).await.unwrap().unwrap();
        eventually("the reconciler", async || {
            matches!(tasks.table(DONE).get(&id).await, Ok(Some(true)))
        })
        .await;
        cluster.restart_member(leader).await.unwrap();
    }
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn servers_form_by_seeds_and_a_standby_replaces_a_silent_voter() {
    let dir = tempfile::tempdir().unwrap();
    let addresses = quorate_seams::unused_loopback(4).unwrap();
    let addresses: Vec<_> = addresses.iter().map(ToString::to_string).collect();
    let secret = Secret::generate();
    let start = |number: usize| {
        let builder = Cluster::builder().data_dir(dir.path().join(number.to_string())).bare();
        let builder = builder.seeds(&addresses[number], &addresses[..3], secret.clone());
        builder
            .store(|store| store.replace_voter_after(Duration::from_secs(5)))
            .machine(Tasks)
            .start()
    };
    let mut servers = try_join_all((0..3).map(start)).await.unwrap();
    let standby = start(3).await.unwrap();
    assert!(!standby.instance().is_voter());

    servers.remove(0).shutdown().await.unwrap();
    eventually("the vote", async || standby.instance().is_voter()).await;
    let tasks = standby.handle().machine::<Tasks>().unwrap();
    tasks.execute_once(tasks.request_id(), (1, true)).await.unwrap().unwrap();
    try_join_all(servers.into_iter().chain([standby]).map(Cluster::shutdown)).await.unwrap();

    let error = Cluster::builder().store(|store| store.voters(3)).start().await.unwrap_err();
    assert!(matches!(error, quorate::Error::Builder { field: "voters", .. }), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_seed_with_an_empty_disk_founds_nothing_once_the_founder_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let address = quorate_seams::unused_loopback(1).unwrap()[0].to_string();
    let secret = Secret::generate();
    let lost = "00000000000000aa".parse().unwrap();
    let builder = Cluster::builder().data_dir(dir.path()).bare().store(|store| store.founder(lost));
    let refusal = eventually("a refusal", async || {
        let error = Instance::found(address.as_str(), &secret).await.unwrap_err();
        error.to_string().contains("only the instance 00000000000000aa")
    });
    tokio::select! {
        biased;
        started = builder.seeds(&address, [&address], secret.clone()).start() => panic!("{started:?}"),
        () = refusal => {}
    }
}
