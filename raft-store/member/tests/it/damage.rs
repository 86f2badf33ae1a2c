//! Damage in the files of a state: the member ends, and rebuilds the state when it starts.

use crate::cluster::{TIMEOUT, free_addresses, leader_first, lone, options, start, start_each};
use crate::refusals::content;
use futures::StreamExt;
use quorate_member::{Error, Member, MemberOptions};
use quorate_seams::{Random, Seams, SeededRandom, SystemClock, timeout};
use quorate_store::{KeyRange, RangeRequest, Store, Txn, WatchRequest};
use quorate_test_support::eventually;
use std::ops::Range;
use std::path::{Path, PathBuf};

const KEYS: u64 = 40;

/// Writes values that cannot be compressed.
async fn fill(member: &Member, keys: Range<u64>) {
    for key in keys {
        let random = SeededRandom::new(key);
        let value: Vec<u8> = (0..1024).flat_map(|_| random.next_u64().to_le_bytes()).collect();
        // Repeated if the leader changes.
        let put = Txn::put(format!("/{key:04}"), value);
        eventually("a write", async || member.txn(put.clone()).await).await;
    }
}

/// The largest file of a member's state that has this text in its name.
pub(crate) fn largest(options: &MemberOptions, kind: &str) -> PathBuf {
    let files = content(&options.data_dir.join("state")).into_iter();
    let files = files.filter(|(path, _)| name(path).contains(kind));
    files.max_by_key(|(_, bytes)| bytes.len()).unwrap().0
}

fn name(path: &Path) -> &str {
    path.file_name().unwrap().to_str().unwrap()
}

pub(crate) fn flip(file: &Path) {
    use std::os::unix::fs::FileExt;
    let bytes = std::fs::read(file).unwrap();
    let (file, at) = (std::fs::File::options().write(true).open(file).unwrap(), bytes.len() / 2);
    file.write_all_at(&[bytes[at] ^ 0x40], at as u64).unwrap();
}

fn halve(file: &Path) {
    let file = std::fs::File::options().write(true).open(file).unwrap();
    file.set_len(file.metadata().unwrap().len() / 2).unwrap();
}

fn remove(file: &Path) {
    std::fs::remove_file(file).unwrap();
}

type Damage = (&'static str, fn(&Path));

const DAMAGES: [Damage; 5] =
    [(".sst", flip), (".sst", halve), (".sst", remove), ("MANIFEST", flip), ("MANIFEST", halve)];

pub(crate) async fn ready(options: &MemberOptions) -> Member {
    let member = start(options.clone()).await;
    eventually("it is ready", async || member.wait_ready(TIMEOUT).await).await;
    member
}

pub(crate) async fn purge(member: &Member) {
    eventually("the log is purged", async || {
        member.snapshot_now().await;
        member.core().log().state().purged.is_some()
    })
    .await;
}

/// Three members whose logs are purged, the leader first, and the options of each by id.
async fn three(root: &Path) -> (Vec<Member>, impl Fn(&Member) -> MemberOptions) {
    let addresses = free_addresses(3);
    let of = move |id| options(root, id, &addresses).snapshots(10, 4);
    let members = start_each(3, &of).await;
    fill(&members[0], 0..KEYS).await;
    for member in &members {
        purge(member).await;
    }
    (leader_first(members).await, move |member: &Member| of(member.id().0))
}

pub(crate) async fn assert_whole(member: &Member) {
    eventually("all have the same", async || member.verify().await.is_ok_and(|it| it.is_whole()))
        .await;
}

pub(crate) async fn failure(member: &Member) -> String {
    let ended = timeout(&*SystemClock::shared(), TIMEOUT, member.ended()).await;
    ended.expect("it ends").unwrap_err().to_string()
}

/// Restarts a lone member, so that all of its state is in files and none in caches.
async fn lone_from_files(options: &MemberOptions) -> Member {
    let member = ready(options).await;
    fill(&member, 0..KEYS).await;
    member.shutdown().await.unwrap();
    ready(options).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lone_member_rebuilds_its_state_from_its_log_and_keeps_the_latest_damage() {
    let (_root, options) = lone();
    let mut member = lone_from_files(&options).await;
    let revision = member.status().revision;
    let hash = member.hash_kv(revision).await.unwrap();
    for (number, (kind, damage)) in DAMAGES.into_iter().enumerate() {
        member.shutdown().await.unwrap();
        damage(&largest(&options, kind));
        let damaged: Vec<_> = content(&options.data_dir.join("state")).into_values().collect();
        member = ready(&options).await;
        assert_eq!(member.hash_kv(revision).await.unwrap(), hash, "damage {number}");
        // What is left of a MANIFEST may describe an older state that is intact.
        if kind != "MANIFEST" {
            let aside = content(&options.data_dir.join("damaged-state"));
            assert!(aside.into_values().eq(damaged), "damage {number} is kept, and no other");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lone_member_without_its_whole_log_refuses_and_changes_nothing() {
    let root = tempfile::tempdir().unwrap();
    let options = options(root.path(), 1, &free_addresses(1)).snapshots(10, 4);
    let member = lone_from_files(&options).await;
    purge(&member).await;
    member.shutdown().await.unwrap();
    let state = options.data_dir.join("state");
    for (number, (kind, damage)) in DAMAGES.into_iter().enumerate() {
        // What is left of it may describe an older state that the log continues.
        if kind == "MANIFEST" {
            continue;
        }
        let file = largest(&options, kind);
        let intact = std::fs::read(&file).unwrap();
        damage(&file);
        let before = content(&state);
        let error = Member::start(options.clone(), Seams::system()).await.unwrap_err();
        assert!(matches!(error, Error::StateLost { .. }), "damage {number}: {error}");
        let error = error.to_string();
        assert!(error.contains("restore a backup"), "{error}");
        assert!(error.contains(name(&file)), "damage {number}: {error}");
        assert!(content(&state) == before, "damage {number}: nothing is changed");
        std::fs::write(&file, intact).unwrap();
    }
    let found = ready(&options).await.range(RangeRequest::prefix("/")).await.unwrap();
    assert_eq!(found.kvs.len() as u64, KEYS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_without_its_whole_log_fetches_the_state_and_keeps_its_vote() {
    let root = tempfile::tempdir().unwrap();
    let (mut members, options_of) = three(root.path()).await;
    let options = options_of(&members[2]);
    let incarnation = members[2].core().log().incarnation();
    for (round, (kind, damage)) in (0..).zip([DAMAGES[0], DAMAGES[3], DAMAGES[4]]) {
        members[2].shutdown().await.unwrap();
        damage(&largest(&options, kind));
        // The state that it gets is ahead of its log, except in the first round.
        fill(&members[0], 0..round * 10).await;
        members[2] = ready(&options).await;
        assert_whole(&members[2]).await;
        assert!(options.data_dir.join("damaged-state").exists());
    }
    assert_eq!(members[2].core().log().incarnation(), incarnation);
    members[0].kill().await;
    fill(&members[2], KEYS..KEYS + 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_fetches_the_state_without_a_leader_and_keeps_its_log_tail() {
    let root = tempfile::tempdir().unwrap();
    let (members, options_of) = three(root.path()).await;
    let [leader, damaged, behind] = &members[..] else { panic!("there are three") };
    behind.wait_ready(TIMEOUT).await.unwrap();
    behind.shutdown().await.unwrap();
    // Fewer entries than the log keeps.
    fill(leader, KEYS..KEYS + 1).await;
    leader.kill().await;
    damaged.shutdown().await.unwrap();
    flip(&largest(&options_of(damaged), ".sst"));

    let (damaged, behind) = (options_of(damaged), options_of(behind));
    let (_damaged, behind) = tokio::join!(ready(&damaged), ready(&behind));
    let found = behind.range(RangeRequest::prefix("/")).await.unwrap();
    assert_eq!(found.kvs.len() as u64, KEYS + 1, "the acknowledged write is there");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corruption_found_by_any_reader_stops_the_member_and_names_the_file() {
    for finder in ["read", "compaction", "backup"] {
        let (root, options) = lone();
        let member = lone_from_files(&options).await;
        let mut watch = member.watch(WatchRequest::new(KeyRange::prefix("/"))).await.unwrap();
        let mut files = content(&options.data_dir.join("state"));
        files.retain(|path, bytes| name(path).ends_with(".sst") && bytes.len() > 100_000);
        files.keys().for_each(|file| flip(file));
        let failed = match finder {
            "read" => member.range(RangeRequest::prefix("/")).await.is_err(),
            "compaction" => {
                // Without a deletion within their range, the files are moved to the next level unread.
                member.txn(Txn::put("/0001", "new")).await.unwrap();
                let last = member.txn(Txn::put("/0001", "newer")).await.unwrap().revision;
                member.compact(last).await.unwrap();
                member.defragment().await.is_err()
            }
            _ => member.backup(root.path().join("backup")).await.is_err(),
        };
        assert!(failed, "{finder}");
        let reason = failure(&member).await;
        assert!(files.keys().any(|file| reason.contains(name(file))), "{reason}");
        assert!(reason.contains("start the member again"), "{reason}");
        eventually("watches end", async || !matches!(watch.next().await, Some(Ok(_)))).await;
        let local = RangeRequest::key("/health").serializable();
        let refused = member.range(local).await.unwrap_err().to_string();
        assert!(refused.contains("state is damaged"), "{refused}");
        member.kill().await;

        let found = ready(&options).await.range(RangeRequest::prefix("/")).await.unwrap();
        assert_eq!(found.kvs.len() as u64, KEYS, "{finder}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_with_a_damaged_state_steps_aside_and_does_not_pass_it_on() {
    let root = tempfile::tempdir().unwrap();
    let (members, options_of) = three(root.path()).await;
    let [leader, other, behind] = &members[..] else { panic!("there are three") };
    behind.shutdown().await.unwrap();
    let last = behind.log_position().0;
    eventually("the log has lost what it needs", async || {
        fill(leader, KEYS..KEYS + 10).await;
        leader.snapshot_now().await;
        leader.core().log().state().purged.is_some_and(|id| id.index > last)
    })
    .await;
    // No file is rewritten from now on.
    leader.defragment().await.unwrap();
    eventually("it leads", async || {
        other.transfer_leadership(leader.id()).await;
        leader.status().leading().is_some()
    })
    .await;
    flip(&largest(&options_of(leader), ".sst"));

    let behind = start(options_of(behind)).await;
    assert!(failure(leader).await.contains("state is damaged"));
    fill(&behind, 0..1).await;
    leader.kill().await;
    let _rebuilt = ready(&options_of(leader)).await;
    assert_whole(&behind).await;
}
