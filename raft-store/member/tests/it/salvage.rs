//! A lone member whose log no longer reaches back: what it repairs by itself, and what a salvage saves.

use crate::cluster::{free_addresses, lone, options, start_ready};
use crate::damage::{flip, largest, purge};
use crate::refusals::content;
use bytes::Bytes;
use quorate_member::{
    ClusterMember, Error, Loss, Machine, MachineEffects, MachineError, MachineView, Member,
    MemberOptions, Restore, Role, SalvageOptions, owner, restore, salvage,
};
use quorate_mvcc::Command;
use quorate_seams::{Random, Seams, SeededRandom};
use quorate_store::{Op, RangeRequest, Store, Txn};
use quorate_types::Revision;
use std::fs;
use std::sync::Arc;
use tempfile::TempDir;

const KEYS: u64 = 21;

/// A stopped member that has had a large value, and then `next`. Its last key is only in its log.
async fn crashed(next: Txn) -> (TempDir, MemberOptions) {
    let (root, options) = lone();
    let log = quorate_log::Options { segment_bytes: 16 * 1024, ..options.log };
    let options = options.log(log);
    let member = start_ready(options.clone().snapshots(10, 4)).await;
    let random = SeededRandom::new(1);
    let value: Vec<u8> = (0..8000).flat_map(|_| random.next_u64().to_le_bytes()).collect();
    member.txn(Txn::put("large", value)).await.unwrap();
    member.txn(next).await.unwrap();
    for key in 1..KEYS {
        member.txn(Txn::put(format!("/{key}"), vec![b'v'; 4000])).await.unwrap();
    }
    purge(&member).await;
    member.defragment().await.unwrap();
    member.shutdown().await.unwrap();
    let member = start_ready(options.clone()).await;
    member.txn(Txn::put("/last", "v")).await.unwrap();
    member.kill().await;
    (root, options)
}

async fn count(member: &Member) -> u64 {
    member.range(RangeRequest::prefix("/")).await.unwrap().kvs.len() as u64
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bad_block_of_a_deleted_value_costs_only_history() {
    let (_root, options) = crashed(Txn::delete("large")).await;
    flip(&largest(&options, ".sst"));
    for round in 0..2 {
        let member = start_ready(options.clone()).await;
        assert_eq!(count(&member).await, KEYS + round);
        let old = member.range(RangeRequest::key("large").at(Revision(2))).await;
        assert!(matches!(old, Err(quorate_store::Error::Compacted { .. })), "{old:?}");
        assert!(options.data_dir.join("damaged-state").exists());
        member.txn(Txn::put("/new", "v")).await.unwrap();
        member.kill().await;
        // As after a crash between the two renames of a repair.
        fs::rename(options.data_dir.join("state"), options.data_dir.join("repaired-state"))
            .unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn small_files_are_derived_again() {
    let (_root, options) = crashed(Txn::delete("large")).await;
    for name in ["identity", "state/FORMAT", "state/ACTIVE", "state/state-000001/CURRENT"] {
        let file = options.data_dir.join(name);
        for damaged in [Some(&b""[..]), Some(b"\xff\0?"), Some(b"state-000003\n"), None] {
            match damaged {
                Some(bytes) => fs::write(&file, bytes).unwrap(),
                None => fs::remove_file(&file).unwrap(),
            }
            let found = owner(&Seams::system().disk, &options.data_dir).unwrap();
            assert_eq!(found, Some((options.cluster, options.id)));
            let member = start_ready(options.clone()).await;
            assert_eq!(count(&member).await, KEYS, "{name}: {damaged:?}");
            member.kill().await;
        }
    }
    assert!(!options.data_dir.join("damaged-state").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_salvage_names_a_lost_value_and_saves_the_rest() {
    let (root, damaged) = crashed(Txn::put("other", "v")).await;
    flip(&largest(&damaged, ".sst"));
    let refusal = Member::start(damaged.clone(), Seams::system()).await.unwrap_err();
    assert!(refusal.to_string().contains("salvage"), "{refusal}");

    let before = content(&damaged.data_dir);
    let backup = root.path().join("backup");
    let how = SalvageOptions::new(&damaged.data_dir, &backup);
    let salvaged = salvage(how, Seams::system()).await.unwrap();
    let history = Loss::History { first: Revision(2), last: Revision(2) };
    let losses = &salvaged.report().losses;
    assert!(
        losses.contains(&history) && matches!(losses[..], [_, Loss::Keys { .. }]),
        "{losses:?}"
    );
    salvaged.write_backup().await.unwrap();
    drop(salvaged);
    assert!(content(&damaged.data_dir) == before);
    assert_eq!(root.path().read_dir().unwrap().count(), 2, "no temporary file is left");

    let new = options(&root.path().join("new"), 1, &free_addresses(1));
    let members = vec![ClusterMember::new(new.id, new.listen.to_string(), Role::Voter)];
    let to = Restore { log: new.log, ..Restore::new(new.cluster, new.id, members) };
    restore(&backup, &new.data_dir, to, Seams::system()).await.unwrap();
    assert_eq!(count(&start_ready(new).await).await, KEYS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_salvage_needs_only_one_of_state_and_log() {
    for lost in ["state", "log"] {
        let (root, options) = crashed(Txn::delete("large")).await;
        fs::remove_dir_all(options.data_dir.join(lost)).unwrap();
        let how = SalvageOptions::new(&options.data_dir, root.path().join("backup"));
        let report = salvage(how, Seams::system()).await.unwrap().report().clone();
        match (lost, &report.losses[..]) {
            ("state", [Loss::Entries { .. }]) => assert!(report.keys > 0),
            ("log", [Loss::File { .. }]) => assert!(report.keys >= KEYS - 1),
            _ => panic!("without the {lost}: {report}"),
        }
    }
}

#[derive(Debug)]
struct Notes;

impl Machine for Notes {
    fn name(&self) -> &str {
        "notes"
    }

    fn apply(&self, _: &MachineView<'_>, note: Bytes) -> Result<MachineEffects, MachineError> {
        Ok(MachineEffects::answer("").op(Op::put("note", note)))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_salvage_names_the_commands_whose_machine_it_lacks() {
    let (root, options) = lone();
    let member = start_ready(options.clone().machine(Arc::new(Notes))).await;
    // As release 0.5 logs it.
    let logged = Command::Custom { machine: "notes".to_owned(), body: "hello".into() };
    member.core().consensus().propose(logged.encode().unwrap()).await.unwrap();
    member.txn(Txn::put("later", "v")).await.unwrap();
    let how = SalvageOptions::new(&options.data_dir, root.path().join("backup"));
    assert!(matches!(salvage(how.clone(), Seams::system()).await, Err(Error::InUse { .. })));
    member.kill().await;
    fs::remove_dir_all(options.data_dir.join("state")).unwrap();

    let without = salvage(how.clone(), Seams::system()).await.unwrap().report().clone();
    assert!(without.keys == 1 && without.to_string().contains("\"notes\""), "{without}");
    let with = salvage(how.machine(Arc::new(Notes)), Seams::system()).await.unwrap();
    assert!(with.report().keys == 2 && with.report().losses.is_empty(), "{}", with.report());
}
