//! Starts whose response is late, lost, wrong or duplicated: the task runs once.

use super::fake::Injection;
use super::support::Node;
use crate::engine::{EngineError, Phase};
use crate::start::KeyedLocks;
use futures::FutureExt;
use quorate_executor::{Error, Executor, ExitCause, Observed};

#[tokio::test]
async fn start_recovers_from_a_lost_response() {
    let node = Node::new().await;
    node.engine.inject("start", Injection::LostAfter);
    let started = node.run().await;
    assert_eq!(node.observe().await, Observed::Running(started.clone()));
    assert_eq!(node.executor.start(&node.spec.id).await.unwrap(), started);
    assert_eq!(node.engine.count("start"), 1);
}

#[tokio::test]
async fn a_request_that_is_lost_leaves_a_task_that_can_be_started() {
    let node = Node::created().await;
    let failed = Injection::Answers(EngineError::Failed("500".into()));
    for injection in [Injection::LostBefore, Injection::Hangs, failed] {
        node.engine.inject("start", injection);
        let error = node.executor.start(&node.spec.id).await.unwrap_err();
        assert!(error.is_transient(), "{error}");
        assert_eq!(node.observe().await, Observed::Created);
    }
    node.executor.start(&node.spec.id).await.unwrap();
    assert_eq!(node.engine.count("start"), 1);
}

#[tokio::test]
async fn a_task_that_has_ended_before_its_starts_answer_is_not_started_again() {
    let node = Node::created().await;
    node.engine.inject("start", Injection::LostAfter);
    // It exits as soon as it runs: right after the start, the engine already reports it as exited.
    let ends = async {
        while node.engine.count("start") == 0 {
            tokio::task::yield_now().await;
        }
        node.engine.exit(&node.name, 3);
    };
    let (started, ()) = tokio::join!(node.executor.start(&node.spec.id), ends);
    assert_eq!(started.unwrap().started_ms, 100);
    let error = node.executor.start(&node.spec.id).await.unwrap_err();
    assert!(matches!(error, Error::Invalid { .. }), "{error}");
    assert_eq!(node.engine.count("start"), 1);
    assert_eq!(node.exit_record().await.code, Some(3));
}

#[tokio::test]
async fn concurrent_starts_start_the_container_once() {
    let node = Node::created().await;
    let starts =
        tokio::join!(node.executor.start(&node.spec.id), node.executor.start(&node.spec.id));
    assert_eq!(starts.0.unwrap(), starts.1.unwrap());
    assert_eq!(node.engine.count("start"), 1);
}

#[test]
fn a_held_lock_blocks_no_other_key() {
    let turns = KeyedLocks::default();
    let _pulling = turns.take("large:1").now_or_never().unwrap();
    for at in 0..1000 {
        assert!(turns.take(&format!("web-{at}")).now_or_never().is_some(), "web-{at}");
    }
    assert!(turns.take("large:1").now_or_never().is_none());
}

#[tokio::test]
async fn a_cancelled_start_completes_and_the_next_waits_for_it() {
    let node = Node::created().await;
    drop(futures::poll!(node.executor.start(&node.spec.id)));
    node.executor.start(&node.spec.id).await.unwrap();
    assert_eq!(node.engine.count("start"), 1);
}

#[tokio::test]
async fn a_program_that_cannot_run_fails_the_same_way_without_being_tried_again() {
    let node = Node::created().await;
    let reason = "exec: \"/none\": no such file or directory";
    node.engine.fail("start", EngineError::Refused, reason);
    node.engine.world().containers.get_mut(&node.name).unwrap().error = reason.to_owned();
    for _ in 0..2 {
        let error = node.executor.start(&node.spec.id).await.unwrap_err();
        assert!(matches!(error, Error::Start { .. }) && !error.is_transient(), "{error}");
    }
    assert_eq!(node.exit_record().await.cause, ExitCause::StartFailed(reason.to_owned()));
    assert_eq!(node.engine.count("start"), 0);
}

#[tokio::test]
async fn a_container_that_vanishes_before_its_start_is_absent() {
    let node = Node::created().await;
    node.engine.fail("start", EngineError::Missing, "no such container");
    node.engine.world().containers.clear();
    let error = node.executor.start(&node.spec.id).await.unwrap_err();
    assert!(matches!(error, Error::Absent(_)), "{error}");
}

#[tokio::test]
async fn a_container_that_is_being_removed_is_not_started() {
    let node = Node::running().await;
    node.engine.world().containers.get_mut(&node.name).unwrap().phase = Phase::Dying;
    assert!(node.executor.start(&node.spec.id).await.is_err());
    assert_eq!(node.engine.count("start"), 1);
}
