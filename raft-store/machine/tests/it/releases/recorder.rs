//! The program that `record-raw` builds with release 0.5.0. Three members run commands of a raw machine, and wait to be killed.

#![allow(clippy::unwrap_used, reason = "a recording that cannot go on has failed")]

mod ledger;

use ledger::{FLUSHED, MISSED, UNFLUSHED, deposit, describe, start};
use quorate_member::Member;
use quorate_store::{Error, Store};
use std::path::Path;

#[tokio::main]
async fn main() {
    let members = start(Path::new("."), &Default::default()).await;
    let [first, second, third] = &members[..] else { unreachable!() };
    while first.status().leader != Some(first.id()) {
        for member in &members {
            member.transfer_leadership(first.id()).await;
        }
        tokio::task::yield_now().await;
    }
    first.txn(deposit()).await.unwrap();
    // A member answers a command once it has applied that command.
    execute(second, &FLUSHED).await;
    first.snapshot_now().await;
    second.snapshot_now().await;
    execute(third, &UNFLUSHED).await;
    third.kill().await;
    execute(first, &MISSED).await;

    let revision = first.status().revision;
    std::fs::write("state.txt", describe(first, revision).await).unwrap();
    println!("recorded");
    std::future::pending().await
}

async fn execute(member: &Member, commands: &[&'static str]) {
    for command in commands {
        let outcome = member.execute("ledger", *command).await;
        assert!(matches!(outcome, Ok(_) | Err(Error::Refused { .. })), "{outcome:?}");
    }
}
