//! Rolling upgrades.

use crate::bank::{Bank, Command, deposit, only};
use crate::cluster::{Cluster, RunsOn, id};
use quorate_machine::{Error, Machines, State, StateMachine, check_versions};
use quorate_store::{Certainty, RangeRequest, Store};
use quorate_test_support::{eventually, soon};
use std::time::Duration;

const MEMBERS: &str = "/quorate/machine-versions/members/";

fn double() -> Command {
    Command::Double("a".to_owned())
}

/// Asserts that a command is refused and that the log does not grow.
async fn is_inactive(cluster: &Cluster, at: usize, command: Command, active: u32) -> String {
    let bank = cluster.client::<Bank<2>>(at).activation_timeout(Duration::from_millis(500));
    let proposals = async || {
        let writes = cluster.member(at).metrics().await.unwrap().writes;
        writes.served + writes.failed + writes.unknown
    };
    let before = proposals().await;
    let error = bank.execute(command).await.unwrap_err();
    assert!(matches!(error, Error::Inactive { active: found, .. } if found == active), "{error}");
    assert_eq!(proposals().await, before);
    error.to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_version_becomes_active_with_the_last_member() {
    let (old, new) = (only(Bank::<1>), only(Bank::<2>));
    let mut cluster = Cluster::start(&[&old; 3]).await;
    cluster.client::<Bank<1>>(0).execute(deposit("a", 10)).await.unwrap().unwrap();
    for (at, sum) in [(0, 20), (1, 30)] {
        cluster.restart(at, &new).await.unwrap();
        let bank = cluster.client::<Bank<2>>(at);
        let answer = bank.execute_once(bank.request_id(), deposit("a", 10)).await.unwrap();
        assert_eq!(answer, Ok(sum), "no bonus yet");
        let error = is_inactive(&cluster, at, double(), 1).await;
        assert!(error.contains("needs version 2 of the machine \"bank\""), "{error}");
    }
    cluster.agrees().await;
    cluster.restart(2, &new).await.unwrap();
    let bank = cluster.client::<Bank<2>>(0);
    assert_eq!(bank.execute_once(bank.request_id(), double()).await.unwrap(), Ok(60));
    assert_eq!(bank.execute(deposit("a", 10)).await.unwrap(), Ok(71));
    assert_eq!(bank.version().await.unwrap(), 2);
    cluster.agrees().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_machine_waits_for_members_without_it_and_can_be_withdrawn() {
    let (none, new) = (Machines::default(), only(Bank::<2>));
    let mut cluster = Cluster::start(&[&new, &new, &none]).await;
    cluster.reaches_version_7().await;
    let error = is_inactive(&cluster, 0, deposit("a", 1), 0).await;
    assert!(error.contains("the cluster does not have the machine"), "{error}");

    cluster.restart(1, &none).await.unwrap();
    cluster.restart(2, &new).await.unwrap();
    is_inactive(&cluster, 0, deposit("a", 1), 0).await;
    cluster.restart(1, &new).await.unwrap();
    assert_eq!(cluster.client::<Bank<2>>(0).execute(deposit("a", 1)).await.unwrap(), Ok(2));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_learner_holds_the_version_back_until_it_is_removed() {
    let (old, new) = (only(Bank::<1>), only(Bank::<2>));
    let mut cluster = Cluster::start(&[&old]).await;
    cluster.client::<Bank<1>>(0).execute(deposit("a", 1)).await.unwrap().unwrap();
    cluster.launch(1, &old).await;
    cluster.member(0).add_learner(id(1), cluster.addresses[1].to_string()).await.unwrap();
    cluster.publish(1).await.unwrap();
    cluster.restart(0, &new).await.unwrap();
    is_inactive(&cluster, 0, double(), 1).await;

    cluster.stop(1).await;
    cluster.member(0).remove(id(1)).await.unwrap();
    assert_eq!(cluster.client::<Bank<2>>(0).execute(double()).await.unwrap(), Ok(2));
    eventually("one member is recorded", async || cluster.count(MEMBERS).await == 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_is_too_old_refuses_to_run_and_loses_nothing() {
    let (none, old, new) = (Machines::default(), only(Bank::<1>), only(Bank::<2>));
    let mut cluster = Cluster::start_on(RunsOn::EveryMember, &[&new; 3]).await;
    let bank = cluster.client::<Bank<2>>(0);
    eventually("the version rises", async || bank.version().await.unwrap() == 2).await;
    let store = cluster.member(0).store();
    check_versions(&store, &new.versions()).await.unwrap();
    for (release, has) in [(&none, "does not have the machine"), (&old, "has version 1")] {
        let refused = check_versions(&store, &release.versions()).await.unwrap_err().to_string();
        let expected = format!("uses version 2 of the machine \"bank\", but this program {has}");
        assert!(refused.contains(&expected), "{refused}");
        assert_eq!(cluster.restart(2, release).await.unwrap_err().to_string(), refused);
    }

    // If it goes on nevertheless, it stops at the next command, even at one that it knows.
    assert_eq!(bank.execute_once(bank.request_id(), deposit("a", 1)).await.unwrap(), Ok(2));
    let error = soon(cluster.member(2).ended()).await.unwrap_err().to_string();
    assert!(error.contains("bank, version 2"), "{error}");
    cluster.restart(2, &new).await.unwrap();
    cluster.agrees().await;
}

/// A release with a command that the first one cannot decode, and that claims otherwise.
struct Mislabelled;

impl StateMachine for Mislabelled {
    const NAME: &'static str = "bank";
    const VERSION: u32 = 2;
    type Command = f64;
    type Response = ();
    type Rejection = ();
    type Value = f64;

    fn since(_: &f64) -> u32 {
        1
    }

    fn apply(&self, state: &mut State<'_, f64>, rate: f64) -> Result<(), ()> {
        state.put("rate", &rate);
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_member_stops_at_a_mislabelled_command_instead_of_diverging() {
    let (old, new) = (only(Bank::<1>), only(Mislabelled));
    let mut cluster = Cluster::start_on(RunsOn::EveryMember, &[&new, &new, &old]).await;
    let client = cluster.client::<Mislabelled>(0);
    // JSON has no such number, so no member could decode it.
    assert!(matches!(client.execute(f64::NAN).await, Err(Error::Encode { .. })));
    client.execute_once(client.request_id(), 0.5).await.unwrap().unwrap();
    let error = soon(cluster.member(2).ended()).await.unwrap_err().to_string();
    assert!(error.contains("bank, version 2"), "{error}");
    cluster.restart(2, &new).await.unwrap();
    let rate = RangeRequest::key("/quorate/machines/bank/state/rate").serializable();
    assert_eq!(cluster.member(2).range(rate).await.unwrap().kvs[0].value, "0.5");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_leader_refuses_a_mislabelled_command_and_goes_on() {
    let new = only(Mislabelled);
    let cluster = Cluster::start(&[&new, &new, &only(Bank::<1>)]).await;
    let client = cluster.client::<Mislabelled>(0);
    let error = eventually("the old member leads and refuses", async || {
        cluster.member(cluster.leader().await).transfer_leadership(id(2)).await;
        let error = client.execute(0.5).await.err()?;
        error.to_string().contains("the leader has version 1").then_some(error)
    })
    .await;
    assert!(error.is_transient() && error.certainty() == Certainty::DefinitelyNot);
    assert_eq!(cluster.client::<Bank<1>>(2).execute(deposit("a", 1)).await.unwrap(), Ok(1));
}
