//! Log streams that break: every line is written once, and all of them before the exit is reported.

use super::support::Node;
use crate::engine::Message;
use quorate_executor::{Executor, Observed};
use quorate_seams::RuntimeClock;
use quorate_test_support::eventually;
use std::time::Duration;

fn messages(count: usize) -> Vec<Message> {
    let message = |at: usize| Message {
        stderr: at.is_multiple_of(3),
        // Four messages share each time stamp.
        stamp: format!("2026-01-01T00:00:00.{:09}Z", at / 4),
        bytes: format!("line {at}\n").into(),
    };
    (0..count).map(message).collect()
}

fn texts(node: &Node) -> Vec<String> {
    let log = std::fs::read_to_string(&node.spec.log_path).unwrap_or_default();
    let text = |line: &str| line.splitn(4, ' ').nth(3).map(str::to_owned);
    log.lines().filter_map(text).collect()
}

fn expected(count: usize) -> Vec<String> {
    (0..count).map(|at| format!("line {at}")).collect()
}

#[tokio::test]
async fn a_follower_goes_on_where_its_stream_broke() {
    let node = Node::new().await;
    node.engine.world().messages.insert(node.name.clone(), messages(100));
    node.engine.world().break_logs_after = vec![90, 41, 41, 0, 7];
    node.run().await;
    eventually("all is written", async || texts(&node).len() == 100).await;
    assert_eq!(texts(&node), expected(100));
}

#[tokio::test]
async fn a_new_agent_goes_on_where_the_old_one_ended() {
    let mut node = Node::new().await;
    node.engine.world().messages.insert(node.name.clone(), messages(30));
    node.run().await;
    eventually("all is written", async || texts(&node).len() == 30).await;
    node.restart().await;
    node.engine.world().messages.insert(node.name.clone(), messages(60));
    node.executor.adopt().await.unwrap();
    node.engine.exit(&node.name, 0);
    assert!(matches!(node.observe().await, Observed::Exited(_)));
    assert_eq!(texts(&node), expected(60));
}

#[tokio::test]
async fn an_exit_is_reported_only_after_the_log_is_complete() {
    let node = Node::running().await;
    node.engine.world().messages.insert(node.name.clone(), messages(50));
    node.engine.exit(&node.name, 4);
    // The first stream breaks in the middle.
    node.engine.world().break_logs_after = vec![20];
    let observed = node.observe().await;
    assert!(matches!(observed, Observed::Unreachable(_)), "{observed:?}");
    assert_eq!(node.exit_record().await.code, Some(4));
    assert_eq!(texts(&node), expected(50));
}

#[tokio::test(start_paused = true)]
async fn output_may_take_longer_than_a_call_while_it_keeps_coming() {
    let node = Node::running().await;
    node.engine.world().messages.insert(node.name.clone(), messages(50));
    node.engine.world().message_delay = Some((RuntimeClock::shared(), Duration::from_secs(3600)));
    node.engine.exit(&node.name, 4);
    assert!(matches!(node.observe().await, Observed::Unreachable(_)));
    node.engine.world().message_delay = Some((RuntimeClock::shared(), Duration::from_millis(10)));
    assert_eq!(node.exit_record().await.code, Some(4));
    assert_eq!(texts(&node), expected(50));
}

#[tokio::test]
async fn removing_an_unobserved_exit_keeps_its_log() {
    let node = Node::running().await;
    node.engine.world().messages.insert(node.name.clone(), messages(10));
    node.engine.exit(&node.name, 0);
    node.executor.remove(&node.spec.id).await.unwrap();
    assert_eq!(texts(&node), expected(10));
}

#[tokio::test]
async fn a_follower_goes_on_once_its_file_can_be_written() {
    let node = Node::new().await;
    node.engine.world().messages.insert(node.name.clone(), messages(20));
    // A directory in its place makes the log file unusable.
    std::fs::create_dir(&node.spec.log_path).unwrap();
    node.run().await;
    std::fs::remove_dir(&node.spec.log_path).unwrap();
    eventually("all is written", async || texts(&node).len() == 20).await;
    assert_eq!(texts(&node), expected(20));
}

#[tokio::test]
async fn what_outlives_an_executor_writes_no_output() {
    let mut node = Node::running().await;
    let former = node.executor.shared.clone();
    node.restart().await;
    node.engine.world().messages.insert(node.name.clone(), messages(10));
    node.engine.exit(&node.name, 0);
    former.outputs.drain(&node.spec.id, node.spec.log_path.clone()).await.unwrap();
    assert_eq!(texts(&node), expected(0));
    node.until_exited().await;
    assert_eq!(texts(&node), expected(10));
}
