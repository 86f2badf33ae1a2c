//! The commands of a raw machine run on the leader, atomically, and only their effects are replicated.

use crate::cluster::{cluster, lone, start_ready};
use bytes::Bytes;
use futures::future::{join, join_all};
use quorate_member::{
    Evaluation, LeaderMachine, LeaderView, Machine, MachineEffects, MachineError, MachineView,
    Member,
};
use quorate_seams::entropy;
use quorate_store::{Error, Op, RangeRequest, Store, Txn};
use quorate_types::MemberId;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

/// Stores and answers a random number.
#[derive(Debug)]
struct Dice;

impl Machine for Dice {
    fn name(&self) -> &str {
        "dice"
    }

    fn apply(&self, _: &MachineView<'_>, _: Bytes) -> Result<MachineEffects, MachineError> {
        let number = entropy().to_string();
        Ok(MachineEffects::answer(number.clone()).op(Op::put("number", number)))
    }
}

/// Writes a key, and answers with the revision that it has seen.
#[derive(Debug)]
struct Revisions;

impl Machine for Revisions {
    fn name(&self) -> &str {
        "revisions"
    }

    fn apply(&self, state: &MachineView<'_>, _: Bytes) -> Result<MachineEffects, MachineError> {
        Ok(MachineEffects::answer(state.revision().to_string()).op(Op::put("seen", "")))
    }
}

async fn value(member: &Member, key: &'static str) -> Bytes {
    member.range(RangeRequest::key(key)).await.unwrap().kvs.remove(0).value
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_members_store_the_result_of_a_command_that_is_not_deterministic() {
    let (_root, members) = cluster(3, |options| options.machine(Arc::new(Dice))).await;
    for caller in &members {
        let number = caller.execute("dice", "").await.unwrap().answer;
        for member in &members {
            assert_eq!(value(member, "number").await, number);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_write_comes_between_a_commands_reads_and_its_effects() {
    let (_root, members) = cluster(3, |options| options.machine(Arc::new(Revisions))).await;
    let commands = members.iter().cycle().take(6).map(async |member| {
        for _ in 0..20 {
            let done = member.execute("revisions", "").await.unwrap();
            assert_eq!(done.answer, done.revision.prev().to_string());
        }
    });
    let writes = members.iter().map(async |member| {
        for _ in 0..60 {
            member.txn(Txn::put("other", "")).await.unwrap();
        }
    });
    join(join_all(commands), join_all(writes)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_with_effects_is_replayed_without_the_machine() {
    let (_root, options) = lone();
    let member = start_ready(options.clone().machine(Arc::new(Dice))).await;
    assert!(member.core().cluster_version() >= 6);
    let number = member.execute("dice", "").await.unwrap().answer;
    member.kill().await;
    std::fs::remove_dir_all(options.data_dir.join("state")).unwrap();
    assert_eq!(value(&start_ready(options).await, "number").await, number);
}

/// What the machines of a cluster share in which one member stands for release 0.5.
#[derive(Debug, Default)]
struct MixedCluster {
    /// The one member of this release.
    upgraded: OnceLock<MemberId>,
    runs: AtomicUsize,
}

/// Counts its runs. On a member that is not upgraded, it refuses to run on the leader as 0.5 does.
#[derive(Debug)]
struct Counted(MemberId, Arc<MixedCluster>);

impl LeaderMachine for Counted {
    fn evaluate(&self, _: &LeaderView<'_>, _: &[u8]) -> Result<Evaluation, Error> {
        Err(Error::unavailable("the leader does not have the machine \"counted\""))
    }
}

impl Machine for Counted {
    fn name(&self) -> &str {
        "counted"
    }

    fn apply(&self, _: &MachineView<'_>, value: Bytes) -> Result<MachineEffects, MachineError> {
        self.1.runs.fetch_add(1, Ordering::SeqCst);
        Ok(MachineEffects::answer("done").op(Op::put("counted", value)))
    }

    fn on_leader(&self) -> Option<&dyn LeaderMachine> {
        if self.1.upgraded.get() == Some(&self.0) { None } else { Some(self) }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn under_a_leader_of_release_0_5_every_member_runs_the_command() {
    let mixed = Arc::<MixedCluster>::default();
    let (_root, members) = cluster(3, |options| {
        let machine = Counted(options.id, Arc::clone(&mixed));
        options.machine(Arc::new(machine))
    })
    .await;
    let follower = members.iter().find(|member| member.status().leading().is_none()).unwrap();
    mixed.upgraded.set(follower.id()).unwrap();
    assert_eq!(follower.execute("counted", "value").await.unwrap().answer, "done");
    for member in &members {
        assert_eq!(value(member, "counted").await, "value");
    }
    assert_eq!(mixed.runs.load(Ordering::SeqCst), 3);
}
