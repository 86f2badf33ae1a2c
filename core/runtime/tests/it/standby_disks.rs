//! Instances without a vote whose disks are full, slow, or hang.
//!
//! Each test mounts its disk before it starts the runtime, whose threads have to see the mount.

use crate::log::with_log;
use crate::loopback::{Loopback, leader, wait_for_roles};
use crate::notes::{serve, wait_for_grants, wait_for_text, write};
use quorate_runtime::Instance;
use quorate_runtime::seams::{Random, SeededRandom};
use quorate_test_support::fuse_disk::FuseDisk;
use quorate_test_support::loop_disk::LoopDisk;
use quorate_test_support::{eventually, soon};
use std::fs::File;
use std::io::Write;

async fn count_members(voters: &[Instance]) -> usize {
    let member = voters[leader(voters).await].maintenance().any().unwrap();
    member.durable().unwrap().members().len()
}

#[test]
fn an_instance_whose_disk_is_too_small_for_the_data_goes_on_without_it() {
    let Some(disk) = LoopDisk::mount() else { return };
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let loopback = Loopback::new(3);
        let voters = loopback.start(0..3).await;
        let dir = disk.path().join("data");
        let small = loopback.builder(3).data_dir(&dir).start().await.unwrap();
        let has_failed = async || count_members(&voters).await == 3 && !dir.join("member").exists();
        eventually("a member", async || dir.join("member").exists()).await;
        for id in 1..40 {
            write(&voters[0], id, &"x".repeat(1 << 19)).await;
        }
        eventually("its removal", has_failed).await;
        write(&small, 0, "text").await;
        wait_for_text(&small, 0, "text").await;
    });
}

#[test]
fn an_instance_whose_disk_is_full_when_it_is_offered_a_vote_goes_on_without_the_data() {
    let Some(disk) = LoopDisk::mount() else { return };
    with_log(async |log| {
        let loopback = Loopback::new(1);
        let voters = loopback.start(0..1).await;
        let builder = || loopback.builder(1).data_dir(disk.path().join("data"));
        builder().may_vote(false).start().await.unwrap().shutdown().await.unwrap();
        // The file system frees some of what it had reserved once it has written the data.
        let mut filler = File::create(disk.path().join("filler")).unwrap();
        for bytes in [1 << 16, 1 << 10, 1 << 10] {
            while filler.write_all(&vec![1; bytes]).and_then(|()| filler.sync_all()).is_ok() {}
        }

        let full = builder().start().await.unwrap();
        tokio::select! {
            failure = full.failed() => panic!("{failure}"),
            () = log.wait_for("cannot keep a copy of the store") => {}
        }
        assert!(log.lines_with(&["cannot keep a copy"])[0].contains("instance.json"));
        eventually("the removal of its member", async || count_members(&voters).await == 1).await;
        write(&full, 0, "text").await;
        wait_for_text(&full, 0, "text").await;
    });
}

#[test]
fn a_standby_whose_disk_hangs_keeps_its_items_and_goes_on_without_the_data() {
    let Some(disk) = FuseDisk::mount(&[]) else { return };
    with_log(async |_| {
        let loopback = Loopback::new(1);
        let builder = |number| loopback.builder(number).voters(1).standbys(1);
        let voter = builder(0).start().await.unwrap();
        let all = [voter, builder(1).data_dir(disk.path()).start().await.unwrap()];
        // If the test fails, the disk is dropped first, so that the instances can stop.
        let disk = disk;
        wait_for_roles(&all, 1, 1).await;
        let standby = &all[1];
        write(standby, 0, "before").await;
        let (notes, _serving) = serve(standby).await;
        wait_for_grants(&notes, 1).await;
        let grant = notes.grant(&0).unwrap();

        disk.hang();
        // A new instance changes the contacts, which the standby tries to save.
        let _other = builder(2).may_vote(false).start().await.unwrap();
        eventually("the removal of its member", async || {
            write(standby, 0, "meanwhile").await;
            count_members(&all[..1]).await == 1
        })
        .await;
        soon(write(standby, 0, "after")).await;
        wait_for_text(standby, 0, "after").await;
        assert!(grant.is_valid());
        disk.heal();
        soon(standby.shutdown()).await.unwrap();
    });
}

#[test]
fn a_member_that_takes_longer_to_install_a_snapshot_than_it_may_be_silent_joins() {
    // The 24 MB below take a minute, and a learner may be silent for half a minute.
    let Some(disk) = FuseDisk::mount(&["--read-rate=400k"]) else { return };
    with_log(async |log| {
        let loopback = Loopback::new(1);
        let builder = |number| loopback.builder(number).voters(1).standbys(1);
        let first = builder(0).start().await.unwrap();
        let random = SeededRandom::new(1);
        for id in 0..48 {
            let letter = |_| char::from(b'0' + u8::try_from(random.below(64)).unwrap());
            write(&first, id, &(0..500_000).map(letter).collect::<String>()).await;
        }
        // A restored cluster has no log from which a new member could get the rows.
        let backup = loopback.path("backup");
        first.backup(&backup).await.unwrap();
        first.shutdown().await.unwrap();
        let restored = builder(0).data_dir(loopback.path("restored")).offline().restore(&backup);
        let voter = restored.await.unwrap().start().await.unwrap();

        let all = [voter, builder(1).name("slow").data_dir(disk.path()).start().await.unwrap()];
        let _disk = disk;
        let problems = eventually("the progress in the status", async || {
            let problems = all[0].status().await.problems;
            problems
                .iter()
                .any(|it| it.what.contains("slow installs a snapshot"))
                .then_some(problems)
        });
        let problems = problems.await;
        assert!(problems.iter().all(|it| !it.what.contains("does not answer")), "{problems:?}");
        wait_for_roles(&all, 1, 1).await;
        assert_eq!(log.lines_with(&["no longer a member"]), [""; 0]);
        soon(all[1].kill()).await;
    });
}
