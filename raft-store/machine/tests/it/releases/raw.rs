//! The members that `record-raw` has made with release 0.5.0, where every member ran each command of a raw machine.

use super::archive::unpack;
use super::ledger::{FLUSHED, Ledger, MISSED, UNFLUSHED, deposit, describe, start};
use futures::future::join_all;
use quorate_member::Member;
use quorate_store::{Error, Store};
use quorate_types::Revision;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tempfile::TempDir;

/// The revision of the last recorded command.
const RECORDED: Revision = Revision(8);

async fn assert_all_have(members: &[Member], revision: Revision, expected: &str) {
    for member in members {
        assert_eq!(describe(member, revision).await, expected, "member {}", member.id());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn logged_commands_are_replayed_to_the_same_state_and_new_ones_follow() {
    let dir = TempDir::new().unwrap();
    unpack("0.5.0", dir.path());
    let recorded = std::fs::read_to_string(dir.path().join("state.txt")).unwrap();
    let ledgers: [Arc<Ledger>; 3] = Default::default();
    let members = start(dir.path(), &ledgers).await;
    assert_all_have(&members, RECORDED, &recorded).await;

    // The third member has flushed nothing, and gets the commands that it has missed from today's leader.
    let tail = UNFLUSHED.len() + MISSED.len();
    let calls = ledgers.each_ref().map(|ledger| ledger.calls.load(Ordering::SeqCst));
    assert_eq!(calls, [tail, tail, FLUSHED.len() + tail]);

    let repeated = members[0].txn(deposit()).await.unwrap();
    assert_eq!(repeated.revision, Revision(2), "the deposit is remembered");
    let refusal = members[1].execute("ledger", "ada bob 31").await.unwrap_err();
    assert!(matches!(refusal, Error::Refused { .. }), "{refusal}");
    let executed = members[2].execute("ledger", "ada bob 30").await.unwrap();
    assert_eq!(executed.answer, "ada has 0, bob has 90");
    let continued = describe(&members[2], executed.revision).await;
    assert_all_have(&members, executed.revision, &continued).await;

    // The logs now have entries of both releases.
    join_all(members.iter().map(Member::kill)).await;
    let members = start(dir.path(), &ledgers).await;
    assert_all_have(&members, executed.revision, &continued).await;
    join_all(members.iter().map(Member::kill)).await;
}
