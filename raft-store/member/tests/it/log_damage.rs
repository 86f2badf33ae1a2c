//! Damage in the raft log: a member heals it, alone or from others, or refuses to start.

use crate::cluster::{free_addresses, leader_first, lone, options, start, start_each};
use crate::damage::{assert_whole, ready};
use crate::refusals::content;
use quorate_member::{Error, Member, MemberOptions, force_new_cluster};
use quorate_seams::Seams;
use quorate_store::{RangeRequest, Store, Txn};
use quorate_test_support::eventually;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

const KEYS: usize = 50;

async fn fill(member: &Member) {
    for key in 0..KEYS {
        let put = Txn::put(format!("/{key}"), format!("value {key}."));
        eventually("a write", async || member.txn(put.clone()).await).await;
    }
}

async fn assert_filled(member: &Member) {
    let read = async || member.range(RangeRequest::prefix("/")).await;
    eventually("all keys", async || read().await.is_ok_and(|found| found.kvs.len() == KEYS)).await;
}

fn segment(options: &MemberOptions) -> PathBuf {
    options.data_dir.join("log/00000000000000000001.log")
}

/// Overwrites the aligned block of this size in which the value of a key begins.
pub(crate) fn damage(options: &MemberOptions, key: usize, size: usize) {
    let value = format!("value {key}.").into_bytes();
    let bytes = fs::read(segment(options)).unwrap();
    let at = bytes.windows(value.len()).rposition(|some| some == value).unwrap();
    let file = File::options().write(true).open(segment(options)).unwrap();
    file.write_all_at(&vec![0xa5; size], (at / size * size) as u64).unwrap();
}

/// Kills a member as if it had never flushed its state.
async fn kill_unflushed(member: &Member, options: &MemberOptions) {
    member.kill().await;
    fs::remove_dir_all(options.data_dir.join("state")).unwrap();
}

/// Three members with all keys, the leader first, and their options.
async fn three(root: &Path) -> (Vec<Member>, Vec<MemberOptions>) {
    let addresses = free_addresses(3);
    let members = leader_first(start_each(3, |id| options(root, id, &addresses)).await).await;
    fill(&members[0]).await;
    for member in &members {
        assert_filled(member).await;
        let log = member.core().log();
        eventually("its log is written", async || log.durable() == log.state().last).await;
    }
    let options = members.iter().map(|member| options(root, member.id().0, &addresses)).collect();
    (members, options)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lone_member_passes_over_damage_in_entries_that_its_state_has() {
    for (key, size, is_forced) in
        [(3, 1, false), (3, 1, true), (KEYS - 1, 4096, false), (0, 1 << 20, false)]
    {
        let (_root, options) = lone();
        let member = ready(&options).await;
        fill(&member).await;
        member.shutdown().await.unwrap();
        damage(&options, key, size);
        let damaged = fs::read(segment(&options)).unwrap();
        if is_forced {
            let addr = options.listen.to_string();
            force_new_cluster(options.clone(), addr, Seams::system()).await.unwrap();
        }
        assert_filled(&ready(&options).await).await;
        assert!(fs::read(segment(&options).with_extension("damaged")).unwrap() == damaged);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lone_member_that_has_lost_acknowledged_entries_is_refused_untouched() {
    for (key, size) in [(3, 1), (KEYS - 1, 1), (KEYS - 1, 4096), (KEYS - 1, 1 << 16)] {
        let (_root, options) = lone();
        let member = ready(&options).await;
        fill(&member).await;
        kill_unflushed(&member, &options).await;
        damage(&options, key, size);
        let before = content(&options.data_dir);
        let error = Member::start(options.clone(), Seams::system()).await.unwrap_err();
        assert!(matches!(error, Error::LogLost { .. }), "{error}");
        let error = error.to_string();
        assert!(error.contains(segment(&options).to_str().unwrap()), "{error}");
        assert!(error.contains("salvage") && !error.contains("join"), "{error}");
        assert!(content(&options.data_dir) == before, "nothing was written");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn running_members_heal_their_logs() {
    let root = tempfile::tempdir().unwrap();
    let (members, options) = three(root.path()).await;
    options.iter().for_each(|options| damage(options, 7, 1));
    eventually("the files are gone", async || options.iter().all(|it| !segment(it).exists())).await;
    assert_whole(&members[0]).await;
    for member in &members {
        member.kill().await;
    }
    let (one, _other) = tokio::join!(ready(&options[0]), ready(&options[1]));
    assert_filled(&one).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_members_get_their_lost_entries_from_the_third_without_a_leader() {
    let root = tempfile::tempdir().unwrap();
    let (members, options) = three(root.path()).await;
    // The leader is the last, so that no election changes a log.
    for (member, options) in members.iter().zip(&options).rev() {
        kill_unflushed(member, options).await;
    }
    damage(&options[1], 7, 1);
    damage(&options[2], KEYS - 1, 4096);
    let intact = start(options[0].clone()).await;
    let (one, _other) = tokio::join!(start(options[1].clone()), start(options[2].clone()));
    intact.kill().await;
    assert_filled(&one).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_gets_the_state_if_the_others_have_purged_the_entries_and_votes_again() {
    for is_end_lost in [false, true] {
        let root = tempfile::tempdir().unwrap();
        let (members, options) = three(root.path()).await;
        let metainfo = options[2].data_dir.join("log/metainfo");
        let while_open = fs::read(&metainfo).unwrap();
        kill_unflushed(&members[2], &options[2]).await;
        // Unlike a crash, `kill` closes the log.
        fs::write(&metainfo, while_open).unwrap();
        damage(&options[2], 7, if is_end_lost { 1 << 20 } else { 1 });
        for member in &members[..2] {
            let applied = member.log_position().1;
            eventually("the log is purged", async || {
                member.core().consensus().purge_log(applied).await;
                member.core().log().state().purged.is_some()
            })
            .await;
        }
        let repaired = ready(&options[2]).await;
        assert_whole(&repaired).await;
        members[0].kill().await;
        assert_filled(&repaired).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_with_peers_that_has_lost_both_copies_of_its_vote_is_refused() {
    let root = tempfile::tempdir().unwrap();
    let (members, options) = three(root.path()).await;
    members[2].shutdown().await.unwrap();
    damage(&options[2], 0, 1 << 20);
    fs::remove_file(options[2].data_dir.join("log/metainfo")).unwrap();
    let error = Member::start(options[2].clone(), Seams::system()).await.unwrap_err().to_string();
    assert!(error.contains("its vote is lost") && error.contains("member replace"), "{error}");
}
