//! Orderly stops of some instances cost neither the majority nor a command of the others.

use crate::loopback::{Loopback, leader, wait_for_roles};
use crate::notes::{Command, client, stop, wait_for_text, write};
use futures::future::{join_all, try_join_all};
use quorate_runtime::seams::spawn;
use quorate_runtime::{Instance, InstanceBuilder, Task};
use quorate_test_support::{eventually, soon};
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};

/// Executes commands on instances, without a pause and without a retry.
struct Writers {
    is_done: Arc<AtomicBool>,
    written: Vec<Arc<AtomicUsize>>,
    tasks: Vec<Task<Vec<String>>>,
}

impl Writers {
    fn start<'a>(instances: impl IntoIterator<Item = &'a Instance>) -> Self {
        let mut writers = Self { is_done: Arc::default(), written: Vec::new(), tasks: Vec::new() };
        for instance in instances {
            let notes = client(instance);
            let is_done = Arc::clone(&writers.is_done);
            let written = Arc::new(AtomicUsize::new(0));
            writers.written.push(Arc::clone(&written));
            writers.tasks.push(spawn(async move {
                let mut errors = Vec::new();
                while !is_done.load(SeqCst) {
                    let result = notes.execute(Command::Write(1, String::new())).await;
                    errors.extend(result.err().map(|error| error.to_string()));
                    written.fetch_add(1, SeqCst);
                }
                errors
            }));
        }
        writers
    }

    async fn wait_for_more(&self) {
        for written in &self.written {
            let before = written.load(SeqCst);
            eventually("more commands", async || written.load(SeqCst) > before + 1).await;
        }
    }

    async fn expect_no_error(self) {
        self.wait_for_more().await;
        self.is_done.store(true, SeqCst);
        for task in self.tasks {
            assert_eq!(task.join().await.unwrap(), Vec::<String>::new());
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_command_fails_while_a_leader_hands_its_vote_to_a_standby() {
    let loopback = Loopback::new(3);
    let mut all = loopback.start(0..4).await;
    for _ in 0..4 {
        let leader = leader(&all).await;
        let writers = Writers::start(all.iter().filter(|it| it.name() != all[leader].name()));
        writers.wait_for_more().await;
        stop(&all[leader]).await;
        writers.expect_no_error().await;
        all[leader] = loopback.builder(leader).start().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_command_fails_while_a_leader_stops_with_its_vote() {
    let loopback = Loopback::new(3);
    let mut all = loopback.start(0..3).await;
    let outsider = loopback.builder(3).may_vote(false).start().await.unwrap();
    for _ in 0..3 {
        let leader = leader(&all).await;
        let others = all.iter().filter(|it| it.name() != all[leader].name());
        let writers = Writers::start(others.chain([&outsider]));
        writers.wait_for_more().await;
        stop(&all[leader]).await;
        writers.expect_no_error().await;
        assert_eq!(outsider.voters().len(), 3);
        all[leader] = loopback.builder(leader).start().await.unwrap();
    }
    assert!(!loopback.path("3/member").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_leaves_fails_no_command_of_its_own_either() {
    let loopback = Loopback::new(3);
    let all = loopback.start(0..4).await;
    wait_for_roles(&all, 3, 1).await;
    let leader = leader(&all).await;
    let own = client(&all[leader]);
    let refusal = spawn(async move {
        loop {
            if let Err(error) = own.execute(Command::Remove(0)).await {
                return error;
            }
        }
    });
    let writers = Writers::start(all.iter().filter(|it| it.name() != all[leader].name()));
    writers.wait_for_more().await;
    all[leader].leave().await.unwrap();
    writers.expect_no_error().await;
    let refusal = soon(refusal.join()).await.unwrap();
    assert!(refusal.to_string().contains("has been shut down"), "{refusal}");
}

/// Replaces three instances, one by one, by others with empty directories. Returns those.
async fn roll_out(
    loopback: &Loopback,
    configure: impl Fn(InstanceBuilder) -> InstanceBuilder,
) -> Vec<Instance> {
    let start = |number: usize| {
        let builder = configure(loopback.builder(number));
        if number < 3 {
            builder
        } else {
            builder.seeds::<&str>([]).dns(loopback.address(number - 1))
        }
        .start()
    };
    let mut all = try_join_all((0..3).map(start)).await.unwrap();
    write(&all[0], 0, "text").await;
    for number in 3..6 {
        all.push(soon(start(number)).await.unwrap());
        let writers = Writers::start(&all[1..]);
        stop(&all.remove(0)).await;
        writers.expect_no_error().await;
    }
    wait_for_roles(&all, 3, 0).await;
    wait_for_text(&all[2], 0, "text").await;
    all
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rollout_without_volumes_needs_no_setting() {
    roll_out(&Loopback::new(3), |builder| builder).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rollout_works_without_standbys_too() {
    roll_out(&Loopback::new(3), |builder| builder.standbys(0)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn instances_that_leave_at_a_stop_delete_their_data_except_for_the_last() {
    let loopback = Loopback::new(3);
    let all = roll_out(&loopback, |builder| builder.leave_on_stop(true)).await;
    join_all(all.iter().map(stop)).await;
    let has_data = |number: &usize| loopback.path(&format!("{number}/member")).exists();
    let with_data: Vec<_> = (0..6).filter(has_data).collect();
    let [last @ 3..6] = with_data[..] else { panic!("{with_data:?} have data") };
    wait_for_text(&soon(loopback.builder(last).start()).await.unwrap(), 0, "text").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_voters_return_with_empty_disks_at_their_addresses() {
    let loopback = Loopback::new(3);
    let mut all = loopback.start(0..3).await;
    write(&all[0], 0, "text").await;
    for (number, instance) in all.iter_mut().enumerate() {
        stop(instance).await;
        std::fs::remove_dir_all(loopback.path(&number.to_string())).unwrap();
        *instance = soon(loopback.builder(number).start()).await.unwrap();
    }
    wait_for_roles(&all, 3, 0).await;
    wait_for_text(&all[0], 0, "text").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scaling_five_to_three_keeps_the_majority_whichever_stop() {
    let loopback = Loopback::new(3);
    let mut all = loopback.start(0..5).await;
    all.sort_by_key(Instance::is_voter);
    for voter in all.split_off(3) {
        stop(&voter).await;
    }
    write(&all[0], 0, "text").await;
    wait_for_roles(&all, 3, 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_voters_stop_at_once_beside_two_others() {
    let loopback = Loopback::new(3);
    let mut all = loopback.start(0..5).await;
    wait_for_roles(&all, 3, 2).await;
    all.sort_by_key(Instance::is_voter);
    let writers = Writers::start(&all[..2]);
    join_all(all[2..].iter().map(stop)).await;
    writers.expect_no_error().await;
    assert_eq!(all[0].voters().len(), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_only_voter_hands_over() {
    let loopback = Loopback::new(1);
    let all = try_join_all((0..2).map(|it| loopback.builder(it).voters(1).start())).await.unwrap();
    all[0].shutdown().await.unwrap();
    assert!(all[1].is_voter());
    write(&all[1], 0, "text").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolling_restart_copies_no_data() {
    let loopback = Loopback::new(3);
    let mut all = loopback.start(0..6).await;
    wait_for_roles(&all, 3, 2).await;
    let members = || {
        let identity =
            |number| std::fs::metadata(loopback.path(&format!("{number}/member/identity")));
        Vec::from_iter(
            (0..6).map(|number| identity(number).ok().map(|it| (it.ino(), it.mtime_nsec()))),
        )
    };
    let before = members();
    for number in 0..6 {
        stop(&all[number]).await;
        all[number] = loopback.builder(number).start().await.unwrap();
        wait_for_roles(&all, 3, 2).await;
    }
    assert_eq!(members(), before);
}
