//! Several instances over loopback.

use crate::loopback::Loopback;
use crate::notes::{
    Command, NOTES, answer_questions, client, serve, wait_for_grants, wait_for_text, write,
};
use futures::future::try_join_all;
use quorate_runtime::{EncryptionKey, Error, Instance};
use quorate_test_support::eventually;
use std::collections::BTreeSet;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_instance_keeps_its_handles_when_it_gets_the_vote_of_one_that_leaves() {
    let loopback = Loopback::new(3);
    let founders = loopback.start(0..3).await;
    eventually("three voters", async || founders.iter().all(Instance::is_voter)).await;
    let fourth = loopback.builder(3).start().await.unwrap();
    assert!(!fourth.is_voter());
    assert!(founders.iter().all(|founder| founder.cluster_id() == fourth.cluster_id()));
    assert_eq!(fourth.instances().await.unwrap().len(), 4);

    let _tasks: Vec<_> = founders.iter().chain([&fourth]).map(answer_questions).collect();
    let mirror = client(&fourth).mirror(NOTES).await.unwrap();
    let is_answered = |id: u32| {
        mirror
            .snapshot()
            .is_ok_and(|rows| rows.get(&id).is_some_and(|text| text.starts_with("instance")))
    };
    let leaving = founders.iter().max_by_key(|founder| founder.is_leader()).unwrap();
    let (_, _serving) = serve(leaving).await;
    let (placement, _serving) = serve(&fourth).await;
    write(&fourth, 0, "who?").await;
    write(&fourth, 1, "text").await;
    eventually("the first answer", async || is_answered(0)).await;
    wait_for_grants(&placement, 1).await;
    assert!(metric_names(&fourth).await.contains("quorate_placement_items"));

    leaving.leave().await.unwrap();
    eventually("the vote", async || fourth.is_voter()).await;
    wait_for_grants(&placement, 2).await;
    write(&fourth, 1, "who?").await;
    eventually("the second answer", async || is_answered(1)).await;
    eventually("the store's metrics", async || {
        metric_names(&fourth).await.contains("quorate_state_bytes")
    })
    .await;
    try_join_all(founders.iter().chain([&fourth]).map(Instance::shutdown)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_voter_loses_its_items_and_its_vote() {
    let loopback = Loopback::new(3);
    let builder = |number| {
        loopback
            .builder(number)
            .lease(Duration::from_secs(5))
            .replace_voter_after(Duration::from_secs(5))
    };
    let all = try_join_all((0..4).map(|number| builder(number).start())).await.unwrap();
    let (killed, _serving) = serve(&all[0]).await;
    write(&all[0], 0, "text").await;
    wait_for_grants(&killed, 1).await;
    let former = killed.grant(&0).unwrap();
    let (survivor, _serving) = serve(&all[3]).await;

    all[0].kill().await;
    wait_for_grants(&survivor, 1).await;
    client(&all[3]).fenced(&former).execute(Command::Remove(0)).await.unwrap_err();
    eventually("the vote", async || all[3].is_voter()).await;

    let returned = builder(0).start().await.unwrap();
    assert_eq!(returned.name(), all[0].name());
    wait_for_text(&returned, 0, "text").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_instance_without_the_key_is_refused_and_costs_no_quorum() {
    let loopback = Loopback::new(1);
    let key = EncryptionKey::generate();
    let first = loopback.builder(0).encryption(key.clone()).start().await.unwrap();
    for builder in [loopback.builder(1), loopback.builder(1).encryption(EncryptionKey::generate())]
    {
        let error = builder.start().await.unwrap_err();
        assert!(matches!(error, Error::Encryption(_)), "{error}");
    }
    write(&first, 0, "confidential").await;

    let second = loopback.builder(1).may_vote(false).encryption(key.clone()).start().await.unwrap();
    wait_for_text(&second, 0, "confidential").await;
    let (placement, _serving) = serve(&second).await;
    wait_for_grants(&placement, 1).await;
    assert_eq!(second.outdated_encrypted_values().await.unwrap(), 0);

    let backup = loopback.path("backup");
    first.backup(&backup).await.unwrap();
    let error = loopback.builder(2).offline().check_backup(&backup).await.unwrap_err();
    assert!(matches!(error, Error::Encryption(_)), "{error}");
    loopback.builder(2).encryption(key).offline().check_backup(&backup).await.unwrap();
}

/// Prometheus refuses a page that declares a name twice.
async fn metric_names(instance: &Instance) -> BTreeSet<String> {
    let page = instance.metrics().await.unwrap();
    let mut names = BTreeSet::new();
    for name in page.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next()) {
        assert!(names.insert(name.to_owned()), "{name} is declared twice");
    }
    names
}
