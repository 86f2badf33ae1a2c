//! Backups taken while the store serves, and new clusters restored from them.

use crate::cluster::{TIMEOUT, free_addresses, lone, options, peers, promote, start, start_ready};
use futures::future::join;
use quorate_auth::AuthChange;
use quorate_member::{
    ClusterMember, Error, Member, MemberOptions, Restore, Role, restore, restore_at,
};
use quorate_seams::Seams;
use quorate_store::{RangeRequest, Store, Txn};
use quorate_types::{ClusterId, LeaseId, MemberId, Revision};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

const NEW: ClusterId = ClusterId(99);

/// A store with some history and a lease, and a backup of it.
async fn backed_up() -> (tempfile::TempDir, Member, PathBuf) {
    let (root, options) = lone();
    let member = start_ready(options).await;
    for number in 0..200 {
        member.txn(Txn::put(format!("/{:03}", number % 100), format!("{number}"))).await.unwrap();
    }
    member.lease_grant(LeaseId(5), Duration::from_secs(3600)).await.unwrap();
    member.core().change_auth(AuthChange::add_user("root", "hash")).await.unwrap();
    let file = root.path().join("backup");
    let bytes = member.backup(file.clone()).await.unwrap();
    assert_eq!(bytes, std::fs::metadata(&file).unwrap().len());
    (root, member, file)
}

/// Number of unfinished backups left in a directory.
fn partial(root: &Path) -> usize {
    let names = std::fs::read_dir(root).unwrap().map(|it| it.unwrap().file_name());
    names.filter(|name| name.to_string_lossy().ends_with(".partial")).count()
}

fn voters(addresses: &[SocketAddr]) -> Vec<ClusterMember> {
    let voter = |(id, addr)| ClusterMember::new(id, addr, Role::Voter);
    peers(addresses).into_iter().map(voter).collect()
}

fn as_member(id: u64, members: &[ClusterMember]) -> Restore {
    let log = quorate_log::Options { segment_bytes: 1 << 20, ..Default::default() };
    Restore { cluster: NEW, id: MemberId(id), members: members.to_vec(), log }
}

/// Restores a backup as the only member of a cluster.
async fn restore_alone(backup: &Path, dir: &Path, addresses: &[SocketAddr]) -> Result<(), Error> {
    restore(backup, dir, as_member(1, &voters(addresses)), Seams::system()).await
}

fn restored(root: &Path, id: u64, addresses: &[SocketAddr]) -> MemberOptions {
    let mut options = options(root, id, addresses);
    options.cluster = NEW;
    options
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_becomes_a_cluster_of_three_that_others_can_join() {
    let (_old, member, file) = backed_up().await;
    let revision = member.status().revision;
    let hash = member.hash_kv(revision).await.unwrap();
    member.txn(Txn::put("/later", "not in the backup")).await.unwrap();

    let root = tempfile::tempdir().unwrap();
    let addresses = free_addresses(4);
    let members = voters(&addresses[..3]);
    let mut running = Vec::new();
    for id in 1..=3 {
        let options = restored(root.path(), id, &addresses[..3]);
        let dir = options.data_dir.clone();
        restore(&file, dir, as_member(id, &members), Seams::system()).await.unwrap();
        running.push(start(options).await);
    }
    for member in &running {
        member.wait_ready(TIMEOUT).await.unwrap();
        assert_eq!(member.status().revision, revision);
        assert_eq!(member.hash_kv(revision).await.unwrap(), hash);
        assert_eq!(member.members(), members);
    }
    let found = running[0].range(RangeRequest::prefix("/")).await.unwrap();
    assert_eq!(found.kvs.len(), 100);
    assert_eq!(running[1].leases().await.unwrap(), [LeaseId(5)]);
    let past = running[2].range(RangeRequest::key("/007").at(found.kvs[7].create_revision)).await;
    assert_eq!(past.unwrap().kvs[0].value, "7", "history is there as well");
    assert!(running[0].core().auth().await.unwrap().user("root").is_some(), "and so are users");

    let joining = restored(root.path(), 4, &addresses).peers(BTreeMap::new()).join();
    let fourth = start(joining).await;
    running[0].add_learner(MemberId(4), addresses[3].to_string()).await.unwrap();
    promote(&running[0], MemberId(4)).await;
    fourth.wait_ready(TIMEOUT).await.unwrap();
    assert_eq!(fourth.hash_kv(revision).await.unwrap(), hash);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_in_a_directory_is_restored_whole_or_not_at_all() {
    let (root, member, _) = backed_up().await;
    let revision = member.status().revision;
    let hash = member.hash_kv(revision).await.unwrap();
    let backup = root.path().join("directory");
    let writing = async {
        for number in 0..50 {
            member.txn(Txn::put("/meanwhile", format!("{number}"))).await.unwrap();
        }
    };
    let (bytes, ()) = join(member.backup_directory(&backup), writing).await;
    let again = member.backup_directory(&backup).await.unwrap_err().to_string();
    assert!(again.contains("choose another name"), "{again}");
    let files: Vec<_> =
        std::fs::read_dir(backup.join("state")).unwrap().map(|it| it.unwrap().path()).collect();
    let size = |path: &PathBuf| std::fs::metadata(path).unwrap().len();
    assert_eq!(bytes.unwrap(), files.iter().map(size).sum::<u64>());
    assert_eq!(partial(root.path()), 0);

    let addresses = free_addresses(1);
    let attempt =
        async |name: &str| restore_alone(&backup, &root.path().join(name), &addresses).await;
    let mut damaged: Vec<PathBuf> = files.clone();
    damaged.push(backup.join("BACKUP"));
    for (number, path) in damaged.iter().enumerate() {
        let whole = std::fs::read(path).unwrap();
        let mut flipped = whole.clone();
        match flipped.get_mut(whole.len() / 2) {
            Some(byte) => *byte ^= 4,
            None => flipped.push(4),
        }
        let longer = [&whole[..], b"x"].concat();
        for bytes in [&flipped[..], &longer, &whole[..whole.len().saturating_sub(1)]] {
            if bytes == whole {
                continue;
            }
            std::fs::write(path, bytes).unwrap();
            let error = attempt(&format!("damaged-{number}")).await.unwrap_err();
            assert!(matches!(error, Error::Backup { .. }), "{}: {error}", path.display());
            let _ = std::fs::remove_dir_all(root.path().join(format!("damaged-{number}")));
        }
        std::fs::write(path, whole).unwrap();
    }
    attempt("new/member-1").await.unwrap();
    let restored = start_ready(restored(&root.path().join("new"), 1, &addresses)).await;
    assert!(restored.status().revision >= revision);
    assert_eq!(restored.hash_kv(revision).await.unwrap().hash, hash.hash);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_member_without_its_log_and_state_does_not_start_over() {
    let (root, _member, file) = backed_up().await;
    let addresses = free_addresses(1);
    let options = restored(&root.path().join("new"), 1, &addresses);
    let dir = options.data_dir.clone();
    restore_alone(&file, &dir, &addresses).await.unwrap();
    for part in ["log", "state"] {
        std::fs::remove_dir_all(dir.join(part)).unwrap();
    }
    let error = Member::start(options, Seams::system()).await.unwrap_err();
    assert!(matches!(error, Error::Damaged { .. }), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revision_bump_prevents_reuse_of_revisions_after_a_restore() {
    let (root, member, file) = backed_up().await;
    let last = member.status().revision;
    let addresses = free_addresses(1);
    let options = restored(&root.path().join("new"), 1, &addresses);
    let (dir, to) = (options.data_dir.clone(), as_member(1, &voters(&addresses)));
    restore_at(file, |last| Revision(last.0 + 1000), dir, to, Seams::system()).await.unwrap();
    let begun = Revision(last.0 + 1000);
    for round in 0..2 {
        let restored = start_ready(options.clone()).await;
        let status = restored.status();
        assert_eq!((status.revision, status.compacted), (Revision(begun.0 + round), begun));
        let past = restored.range(RangeRequest::key("/007").at(last)).await.unwrap_err();
        assert!(matches!(past, quorate_store::Error::Compacted { .. }), "{past}");
        assert_eq!(restored.range(RangeRequest::prefix("/")).await.unwrap().kvs.len(), 100);
        let written = restored.txn(Txn::put("/007", "new")).await.unwrap().revision;
        assert_eq!(written, Revision(begun.0 + round + 1));
        restored.shutdown().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backups_of_one_name_at_once_leave_a_whole_one() {
    let (root, member, _) = backed_up().await;
    let (file, directory) = (root.path().join("file"), root.path().join("directory"));
    let files = join(member.backup(&file), member.backup(&file)).await;
    let directories =
        join(member.backup_directory(&directory), member.backup_directory(&directory)).await;
    for both in [files, directories] {
        let refused = match both {
            (Ok(_), Err(error)) | (Err(error), Ok(_)) => error.to_string(),
            both => panic!("one of them has the name: {both:?}"),
        };
        assert!(refused.contains("choose another name"), "{refused}");
    }
    assert_eq!(partial(root.path()), 0);

    let addresses = free_addresses(1);
    for (backup, name) in [(file, "from-file"), (directory, "from-directory")] {
        let dir = root.path().join(name);
        restore_alone(&backup, &dir, &addresses).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_overwritten_and_nothing_damaged_is_restored() {
    let (root, member, file) = backed_up().await;
    let whole = std::fs::read(&file).unwrap();
    let again = member.backup(file.clone()).await.unwrap_err().to_string();
    assert!(again.contains("choose another name"), "{again}");
    assert_eq!(std::fs::read(&file).unwrap(), whole);

    let addresses = free_addresses(1);
    let attempt = async |bytes: &[u8]| {
        let (damaged, dir) = (root.path().join("damaged"), root.path().join("restored"));
        std::fs::write(&damaged, bytes).unwrap();
        let result = restore_alone(&damaged, &dir, &addresses).await;
        if dir.exists() {
            std::fs::remove_dir_all(&dir).unwrap();
        }
        result
    };
    attempt(&whole).await.unwrap();
    for cut in [0, 5, whole.len() / 2, whole.len() - 1] {
        let error = attempt(&whole[..cut]).await.unwrap_err();
        assert!(matches!(error, Error::Backup { .. }), "cut at {cut}: {error}");
    }
    let mut flipped = whole.clone();
    let middle = whole.len() / 2;
    flipped[middle] ^= 0x10;
    let error = attempt(&flipped).await.unwrap_err();
    assert!(matches!(error, Error::Backup { .. }), "{error}");

    let occupied = root.path().join("occupied");
    std::fs::create_dir(&occupied).unwrap();
    std::fs::write(occupied.join("notes"), "mine").unwrap();
    let error = restore_alone(&file, &occupied, &addresses).await;
    assert!(error.unwrap_err().to_string().contains("does not exist yet"));
    let missing =
        restore_alone(&root.path().join("none"), &root.path().join("new"), &addresses).await;
    assert!(missing.is_err());
    assert!(!root.path().join("new").exists(), "a wrong name makes nothing");
}
