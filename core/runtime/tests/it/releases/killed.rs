//! The directories of release 0.5.0, which was killed while its workloads ran. The machine has rebooted since.

use super::programs::{Recorded, database, leap_day, report, supervised, web};
use super::recording::Recording;
use super::shop::{Command, clustered, execute, lone, order};
use super::{contents, tail};
use futures::TryStreamExt;
use futures::future::{join_all, try_join_all};
use quorate_runtime::Instance;
use quorate_runtime::workloads::{
    AllocationStatus, LogOptions, Workload, WorkloadState, WorkloadStatus, Workloads,
};
use quorate_test_support::process::kill_all;
use quorate_test_support::{eventually, soon};
use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, process};

/// Programs outlive their instances, so this kills those that a failed test leaves behind.
struct KillOnDrop<'a>(&'a Path);

impl Drop for KillOnDrop<'_> {
    fn drop(&mut self) {
        kill_all(self.0);
    }
}

/// Whether RocksDB's files of an instance contain a text.
fn has_flushed(recording: &Recording, number: usize, text: &str) -> bool {
    let state = recording.dir.join(format!("{number}/member/state"));
    let found = process::Command::new("grep").args(["-rqF", text]).arg(state).status().unwrap();
    assert!(matches!(found.code(), Some(0 | 1)), "grep: {found}");
    found.success()
}

/// Checks that whatever was written after the second marker is only in the logs.
fn assert_has_tail(recording: &Recording) {
    assert!(has_flushed(recording, 0, tail::FLUSHED));
    let mut numbers = 0..recording.facts.names.len();
    assert!(numbers.all(|number| !has_flushed(recording, number, tail::UNFLUSHED)));
}

async fn assert_has_markers(instance: &Instance) {
    let markers = instance.map::<String>(tail::MAP);
    for (key, marker) in [("flushed", tail::FLUSHED), ("unflushed", tail::UNFLUSHED)] {
        assert_eq!(markers.get(key).await.unwrap().unwrap().value, marker);
    }
}

/// The workloads of a cluster, beside what was recorded of them.
struct Reopened {
    workloads: Workloads,
    recorded: BTreeMap<String, Recorded>,
}

impl Reopened {
    async fn new(instance: &Instance, recording: &Recording) -> Self {
        let json = fs::read(recording.dir.join("workloads.json")).unwrap();
        let workloads = soon(instance.workloads()).await.unwrap();
        Self { workloads, recorded: serde_json::from_slice(&json).unwrap() }
    }

    async fn wait(
        &self,
        name: &str,
        condition: impl FnMut(&WorkloadStatus) -> bool,
    ) -> WorkloadStatus {
        soon(self.workloads.wait_for(name, condition)).await.unwrap()
    }

    async fn wait_for_output(&self, allocation: &AllocationStatus, expected: &str) {
        eventually(&format!("the output {expected:?}"), async || {
            let log = self.workloads.logs(allocation, LogOptions::default());
            let chunks = log.try_collect::<Vec<_>>().await;
            chunks.is_ok_and(|chunks| chunks.concat() == expected.as_bytes())
        })
        .await;
    }

    /// A supervisor without its records would start the replicas anew, and count no restart.
    async fn assert_service_is_restarted(&self) {
        let is_back = |allocation: &&AllocationStatus| {
            allocation.program.is_healthy && allocation.program.restarts > 0
        };
        let status =
            self.wait("web", |status| status.allocations.iter().filter(is_back).count() == 2).await;
        assert_eq!(Recorded::of(&status), self.recorded["web"]);
        for allocation in status.allocations.iter().filter(is_back) {
            assert!(allocation.program.ports.contains_key("http"), "{allocation:?}");
            self.wait_for_output(allocation, &format!("welcome {}\n", allocation.replica)).await;
        }
    }

    async fn assert_batch_job_has_not_run_again(&self) {
        let status = self.wait("report", |status| status.state == WorkloadState::Succeeded).await;
        assert_eq!(Recorded::of(&status), self.recorded["report"]);
        assert_eq!(status.allocations[0].program.restarts, 0);
        self.wait_for_output(&status.allocations[0], "done\n").await;
    }

    /// A service that runs at most once is not restarted after a reboot, but placed anew.
    async fn assert_database_is_replaced(&self) {
        let former = &self.recorded["database"].allocations;
        let is_successor = |allocation: &&AllocationStatus| {
            allocation.program.is_healthy && !former.contains(&allocation.id)
        };
        let successor =
            |status: &WorkloadStatus| status.allocations.iter().find(is_successor).cloned();
        let status = self.wait("database", |status| successor(status).is_some()).await;
        self.wait_for_output(&successor(&status).unwrap(), "sesame\n").await;
    }

    /// A stored definition that was read back differently would get a new version here.
    async fn assert_definitions_are(&self, definitions: &[Workload]) {
        let names: Vec<_> = definitions.iter().map(Workload::name).collect();
        assert_eq!(names, Vec::from_iter(self.recorded.keys()));
        for definition in definitions {
            let name = definition.name();
            self.wait(name, |_| true).await;
            self.workloads.apply(definition).await.unwrap();
            assert_eq!(self.wait(name, |_| true).await.version, self.recorded[name].version);
        }
    }

    async fn update_and_remove(&self) {
        self.workloads.apply(&web("goodbye")).await.unwrap();
        let status = self.wait("web", |status| status.state == WorkloadState::Ready).await;
        assert_eq!(status.version, self.recorded["web"].version + 1);
        for name in self.recorded.keys() {
            self.workloads.remove(name).await.unwrap();
        }
        let are_gone = async || self.workloads.statuses().is_ok_and(|all| all.is_empty());
        eventually("all workloads are removed", are_gone).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lone_instance_replays_its_log_and_runs_its_workloads_again() {
    let recording = Recording::unpack("0.5.0", "lone");
    let dir = &recording.dir;
    let _programs = KillOnDrop(dir);
    assert_has_tail(&recording);
    let ids = recording.ids();
    let builder = supervised(lone(dir), dir, 0);
    let instances = [soon(builder.clone().start()).await.unwrap()];
    recording.assert_identities(&instances, &ids);
    assert_has_markers(&instances[0]).await;
    contents::check(&instances, &recording).await;

    let reopened = Reopened::new(&instances[0], &recording).await;
    reopened.assert_service_is_restarted().await;
    reopened.assert_batch_job_has_not_run_again().await;
    reopened.assert_definitions_are(&[leap_day(), report(), web("welcome")]).await;
    reopened.update_and_remove().await;
    instances[0].kill().await;

    // The log now has entries of both releases. The last order was number 6.
    let instance = soon(builder.start()).await.unwrap();
    assert_eq!(execute(&instance, Command::Place(order("ada", 1))).await, 7);
    instance.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_encrypted_cluster_replays_its_logs_and_runs_its_workloads_again() {
    let recording = Recording::unpack("0.5.0", "cluster");
    let dir = &recording.dir;
    let _programs = KillOnDrop(dir);
    assert_has_tail(&recording);
    let ids = recording.ids();
    let start =
        |number| supervised(clustered(dir, &recording.addresses, number), dir, number).start();
    let instances = soon(try_join_all((0..4).map(start))).await.unwrap();
    recording.assert_identities(&instances, &ids);
    eventually("the votes", async || instances[..3].iter().all(Instance::is_voter)).await;
    assert_has_markers(&instances[3]).await;
    let placements = contents::check(&instances, &recording).await;
    recording.assert_pins_and_drain(&instances, &placements[0]).await;

    let reopened = Reopened::new(&instances[0], &recording).await;
    reopened.assert_service_is_restarted().await;
    reopened.assert_batch_job_has_not_run_again().await;
    reopened.assert_database_is_replaced().await;
    reopened.assert_definitions_are(&[database(), leap_day(), report(), web("welcome")]).await;
    reopened.update_and_remove().await;
    // One voter has replayed what the others have read from their states.
    let verify = async || instances[0].maintenance().verify().await;
    eventually("equal hashes", async || verify().await.is_ok_and(|hashes| hashes.is_whole())).await;
    join_all(instances.iter().map(Instance::kill)).await;
}
