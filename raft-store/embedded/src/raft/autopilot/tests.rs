mod fixture;
mod releases;

use super::protocol::{Heartbeat, Progress, Standing};
use super::state::{Founders, State};
use crate::remote::Secret;
use crate::{Autopilot, Error, MemberLauncher, SeedLauncher};
use fixture::{Fixture, addresses};
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use quorate_seams::Seams;
use quorate_store::Store;
use quorate_test_support::{eventually, soon};
use quorate_types::MemberId;
use std::time::Duration;

const SHORT_DELAY: Duration = Duration::from_secs(3);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_silent_voter_is_replaced_and_returns_without_a_vote() {
    let mut cluster = Fixture::new(4, 3).with(|own| own.voters.replace_after = SHORT_DELAY);
    cluster.start(&[0, 1, 2]).await;
    cluster.kill(&[0]).await;
    cluster.start(&[3]).await;
    cluster.put(3, "key").await;
    cluster.expect_voters(&[1, 2, 3]).await;
    cluster.start(&[0]).await;
    assert!(!cluster.running[&0].is_voter());
    cluster.expect_key("key", true).await;

    cluster.kill(&[1]).await;
    cluster.expect_voters(&[0, 2, 3]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ten_instances_form_one_cluster_with_a_voter_in_each_zone() {
    let mut cluster = Fixture::new(10, 2);
    cluster.own[0].may_vote = false;
    for (at, zone) in [(1, "a"), (7, "b")] {
        cluster.own[at].zone = zone.to_owned();
    }
    cluster.start(&Vec::from_iter(0..10)).await;
    assert!(!cluster.dir(0).join("member").exists());
    eventually("the votes are spread", async || {
        let voters: Vec<_> = (0..10).filter(|at| cluster.running[at].is_voter()).collect();
        voters.len() == 3 && voters[0] == 1 && voters.contains(&7)
    })
    .await;
    cluster.put(9, "key").await;
    cluster.expect_key("key", true).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn founding_survives_a_disk_that_is_lost_before_or_after_one_founder_has_entered() {
    for has_entered in [false, true] {
        let mut cluster = Fixture::new(3, 3);
        let states =
            [0, 1, 2].map(|at| State::read(&cluster.own[at], &cluster.settings(at)).unwrap());
        let founders = Founders(states.iter().map(|it| (it.id, it.as_founder.clone())).collect());
        for at in [0, 1] {
            let seeds = states.iter().map(|it| (it.as_founder.address.clone(), it.id)).collect();
            let mut state = State { founders: founders.clone(), seeds, ..states[at].clone() };
            if has_entered && at == 0 {
                state.found(founders.clone());
            }
            state.write(&cluster.settings(at)).unwrap();
        }
        cluster.start(&[0, 1, 2]).await;
        cluster.expect_voters(&[0, 1, 2]).await;
        assert_eq!(cluster.running[&2].cluster_id() == founders.lineage().cluster, has_entered);
        cluster.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lone_seed_that_loses_its_data_returns_as_a_new_member() {
    let mut cluster = Fixture::new(3, 1);
    cluster.start(&[0, 1, 2]).await;
    cluster.expect_voters(&[0, 1, 2]).await;
    cluster.put(0, "key").await;
    for lost in [cluster.dir(0), cluster.dir(0).join("member")] {
        let before = cluster.running[&0].store().status().member;
        cluster.kill(&[0]).await;
        std::fs::remove_dir_all(lost).unwrap();
        cluster.start(&[0]).await;
        cluster.expect_key("key", true).await;
        cluster.expect_voters(&[0, 1, 2]).await;
        assert_ne!(cluster.running[&0].store().status().member, before);
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_explicit_step_founds_once_however_often_it_is_taken() {
    let cluster = Fixture::new(2, 0);
    let name = cluster.own[0].address.clone();
    let mut cluster = cluster.with(|own| own.dns = Some(name.clone()));
    let starting = [cluster.begin(0), cluster.begin(1)];
    let mut ids = Vec::new();
    for own in [0, 1, 0].map(|at| &cluster.own[at]) {
        ids.push(
            eventually("founding", async || {
                Autopilot::found(&own.address, &own.secret, &Seams::system()).await
            })
            .await,
        );
    }
    for (at, starting) in starting.into_iter().enumerate() {
        cluster.finish(at, starting).await;
        assert_eq!(ids, [cluster.running[&at].cluster_id(); 3]);
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_named_founder_needs_no_other_seed_and_founds_nothing_with_a_new_disk() {
    let mut cluster = Fixture::new(3, 3);
    let state = State::read(&cluster.own[0], &cluster.settings(0)).unwrap();
    state.write(&cluster.settings(0)).unwrap();
    cluster.own[0].founder = Some(state.id.to_string().parse().unwrap());
    cluster.start(&[0]).await;
    cluster.kill(&[0]).await;
    cluster.wipe(0);
    let waiting = cluster.begin(0);
    let own = &cluster.own[0];
    eventually("a refusal", async || {
        let error =
            Autopilot::found(&own.address, &own.secret, &Seams::system()).await.unwrap_err();
        error.to_string().contains(&format!("only the instance {}", state.id))
    })
    .await;
    waiting.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voters_that_have_all_moved_meet_at_a_seed_without_a_vote() {
    let mut cluster = Fixture::new(4, 3);
    cluster.own[3].may_vote = false;
    cluster.start(&[0, 1, 2, 3]).await;
    cluster.put(0, "key").await;
    cluster.kill(&[0, 1, 2, 3]).await;
    let mut moved = addresses(4);
    let seeds = vec![moved[3].clone()];
    let mut cluster = cluster.with(|own| {
        own.address = moved.remove(0);
        own.seeds.clone_from(&seeds);
    });
    cluster.start(&[0, 1, 2, 3]).await;
    cluster.expect_voters(&[0, 1, 2]).await;
    cluster.expect_key("key", true).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leaving_hands_over_the_vote_and_the_cluster_outlives_its_seeds() {
    let mut cluster = Fixture::new(3, 1).with(|own| own.voters.count = 1);
    cluster.own[1].defers_vote = true;
    cluster.own[2].may_vote = false;
    cluster.start(&[0, 1, 2]).await;
    cluster.put(0, "key").await;
    cluster.kill(&[2]).await;
    assert!(matches!(soon(cluster.running[&0].leave()).await, Err(Error::Refused { .. })));
    cluster.running[&1].allow_vote();
    eventually("the hand-over", async || cluster.running[&0].leave().await).await;
    assert!(cluster.running[&1].is_voter() && !cluster.dir(0).join("member").exists());
    cluster.expect_key("key", true).await;

    cluster.start(&[2]).await;
    for instance in std::mem::take(&mut cluster.running).into_values() {
        instance.shutdown().await.unwrap();
    }
    cluster.start(&[1, 2]).await;
    cluster.expect_key("key", true).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn former_instances_join_a_restored_and_then_a_forced_cluster() {
    let mut cluster = Fixture::new(4, 3);
    cluster.own[3].may_vote = false;
    cluster.start(&[0, 1, 2, 3]).await;
    cluster.put(0, "early").await;
    cluster.expect_key("early", true).await;
    let backup = cluster.dir(3).join("backup");
    cluster.running[&0].member().unwrap().durable().unwrap().backup(&backup).await.unwrap();
    cluster.put(0, "late").await;

    cluster.kill(&[0]).await;
    let own = cluster.own[0].clone();
    let settings = cluster.settings(0);
    let restore = || Autopilot::restore(&own, &settings, &backup);
    assert!(matches!(restore().await, Err(Error::Layout { .. })));
    cluster.wipe(0);
    assert!(matches!(restore().await, Err(Error::Refused { .. })));
    cluster.kill(&[1, 2]).await;
    restore().await.unwrap();
    cluster.start(&[0]).await;
    let failure = soon(cluster.running[&3].failed()).await;
    assert!(matches!(failure, Error::Superseded { .. }));
    let refusal = cluster.running[&3].store().leases().await.unwrap_err();
    assert!(refusal.to_string().contains(&failure.to_string()), "{refusal}");
    cluster.start(&[1, 2, 3]).await;
    cluster.expect_voters(&[0, 1, 2]).await;
    cluster.expect_key("early", true).await;
    cluster.expect_key("late", false).await;
    assert!(cluster.dir(1).join("replaced/1/identity").exists());

    let restored_at = cluster.running[&3].restored_at().unwrap();
    cluster.put(1, "restored").await;
    cluster.expect_key("restored", true).await;
    cluster.kill(&[0, 1, 2, 3]).await;
    Autopilot::force_new_cluster(&cluster.own[1], &cluster.settings(1)).await.unwrap();
    cluster.start(&[1, 3]).await;
    cluster.expect_key("restored", true).await;
    assert!(cluster.running[&3].restored_at() > Some(restored_at));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_secret_is_rotated_while_the_cluster_runs() {
    let mut cluster = Fixture::new(3, 2);
    cluster.start(&[0, 1]).await;
    let old = cluster.own[0].secret.clone();
    let new = Secret::generate();
    for secret in [new.clone().and(old), new.clone()] {
        for (at, instance) in &cluster.running {
            instance.set_secret(&secret).unwrap();
            cluster.put(*at, "key").await;
        }
    }
    let outdated = soon(Autopilot::start(cluster.own[2].clone(), cluster.settings(2))).await;
    assert!(matches!(outdated, Err(Error::Setting { field: "secret", .. })));
    cluster.own[2].secret = new;
    cluster.start(&[2]).await;
    cluster.expect_voters(&[0, 1, 2]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn servers_form_by_seeds_and_a_standby_takes_the_vote_of_a_dead_one() {
    let cluster = Fixture::new(4, 3).with(|own| own.voters.replace_after = SHORT_DELAY);
    let start = async |at: usize| {
        let launcher = SeedLauncher::new(cluster.own[at].clone(), cluster.settings(at));
        soon(launcher.settle()).await.unwrap();
        launcher.start(launcher.ids()[0]).await.unwrap()
    };
    let mut servers = join_all([0, 1, 2].map(&start)).await;
    servers.push(start(3).await);
    servers[0].kill().await;
    let standby = servers[3].durable().unwrap().clone();
    eventually("the replacement", async || {
        standby.members().len() == 3 && standby.voters().contains_key(&standby.id())
    })
    .await;
    servers[0] = start(0).await;
    let returned = servers[0].durable().unwrap();
    assert_eq!((returned.members().len(), returned.voters().len()), (4, 3));
    standby.remove(returned.id()).await.unwrap();
    assert!(soon(servers[0].failed()).await.to_string().contains("was removed"));
    join_all(servers.iter().map(|it| it.kill())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_learner_that_is_removed_before_its_next_heartbeat_is_not_admitted_again() {
    let mut cluster = Fixture::new(3, 0);
    cluster.start(&[0]).await;
    let context = &cluster.running[&0].context;
    let leader = eventually("a leader", async || context.leader()).await;
    let [first, second] = [1, 2].map(|at| Heartbeat {
        installed: None,
        lineage: context.lineage().unwrap(),
        address: cluster.own[at].address.clone(),
        zone: String::new(),
        member: MemberId(at as u64),
        progress: Progress::Offered,
        may_vote: true,
        is_serving: false,
        stop: None,
    });
    eventually("the admission", async || {
        let answer = context.answer_heartbeat(first.clone()).await;
        answer.is_ok_and(|it| it.standing == Standing::Learner)
    })
    .await;
    leader.remove(first.member).await.unwrap();

    // Of two offers, the one with the lower id would be taken.
    let admitted = eventually("the next admission", async || {
        context.answer_heartbeat(second.clone()).await.unwrap();
        leader.members().into_iter().find(|it| it.id != leader.id())
    })
    .await;
    assert_eq!(admitted.id, second.member);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dropping_frees_port_and_directory_although_the_store_is_kept() {
    let mut cluster = Fixture::new(1, 0);
    cluster.start(&[0]).await;
    let _store = cluster.running.remove(&0).unwrap().store();
    let start = async || Autopilot::start(cluster.own[0].clone(), cluster.settings(0)).await;
    eventually("a restart", start).await.kill().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_cluster_does_not_end_one_that_was_founded_later() {
    let mut cluster = Fixture::new(2, 0);
    cluster.start(&[0]).await;
    cluster.kill(&[0]).await;
    Autopilot::force_new_cluster(&cluster.own[0], &cluster.settings(0)).await.unwrap();
    cluster.start(&[0, 1]).await;
    let founded = cluster.running[&1].cluster_id();
    // Any other lone instance refuses to start beside a seed of another cluster.
    cluster.own[1].founder = Some(cluster.running[&1].context.id);
    cluster.kill(&[1]).await;
    cluster.own[1].seeds = vec![cluster.own[0].address.clone()];
    cluster.start(&[1]).await;
    assert_eq!(cluster.running[&1].cluster_id(), founded);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_cluster_is_not_forced_on_a_learner_that_has_not_caught_up() {
    let mut cluster = Fixture::new(2, 1);
    // The leader cannot call it.
    cluster.own[1].listen = addresses(1).pop();
    cluster.start(&[0, 1]).await;
    eventually("a learner", async || cluster.running[&1].context.state().has_log).await;
    cluster.kill(&[0, 1]).await;
    let forced = Autopilot::force_new_cluster(&cluster.own[1], &cluster.settings(1)).await;
    assert!(forced.unwrap_err().to_string().contains("no complete copy"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_two_seeds_that_have_each_run_alone_neither_serves_until_one_is_emptied() {
    let mut cluster = Fixture::new(2, 0);
    cluster.start(&[0, 1]).await;
    cluster.put(0, "key").await;
    cluster.kill(&[0, 1]).await;
    let seeds: Vec<_> = cluster.own.iter().map(|own| own.address.clone()).collect();
    let mut cluster = cluster.with(|own| own.seeds.clone_from(&seeds));
    let starts =
        [0, 1].map(|at| Box::pin(Autopilot::start(cluster.own[at].clone(), cluster.settings(at))));
    let (first, _, waiting) = soon(futures::future::select_all(starts)).await;
    assert!(matches!(first, Err(Error::Setting { field: "data_dir", .. })), "{first:?}");
    drop(waiting);
    eventually("the ports are free", async || {
        seeds.iter().all(|it| std::net::TcpListener::bind(it).is_ok())
    })
    .await;

    cluster.wipe(1);
    cluster.start(&[0, 1]).await;
    cluster.expect_key("key", true).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_two_instances_that_have_each_run_alone_an_empty_seed_lets_only_one_go_on() {
    let mut cluster = Fixture::new(3, 0);
    cluster.start(&[0, 1]).await;
    cluster.kill(&[0, 1]).await;
    let seeds = vec![cluster.own[2].address.clone()];
    let cluster = cluster.with(|own| own.seeds.clone_from(&seeds));
    let start =
        |at: usize| Box::pin(Autopilot::start(cluster.own[at].clone(), cluster.settings(at)));
    let mut starts: FuturesUnordered<_> = (0..3).map(start).collect();
    let mut running = Vec::new();
    let refusal = loop {
        match soon(starts.next()).await.expect("one of them is refused") {
            Ok(instance) => running.push(instance),
            Err(error) => break error,
        }
    };
    assert!(matches!(refusal, Error::Setting { field: "data_dir", .. }), "{refusal}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_with_peers_does_not_start_without_an_address() {
    let mut cluster = Fixture::new(2, 2);
    cluster.start(&[0, 1]).await;
    cluster.kill(&[0, 1]).await;
    let mut own = crate::AutopilotSettings::new("127.0.0.1:0", Secret::generate());
    own.is_standalone = true;
    let started = soon(Autopilot::start(own, cluster.settings(0))).await;
    assert!(matches!(started, Err(Error::Setting { field: "address", .. })), "{started:?}");
}
