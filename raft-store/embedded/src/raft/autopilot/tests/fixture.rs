//! Instances with real members, directories and ports.

use crate::remote::Secret;
use crate::{Autopilot, AutopilotSettings, Layout, MemberSettings, MemberTiming};
use futures::future::join_all;
use quorate_seams::{Seams, Task, spawn, unused_loopback};
use quorate_store::{RangeRequest, Store, Txn};
use quorate_test_support::{eventually, soon};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;
use tempfile::TempDir;

pub(super) struct Fixture {
    pub own: Vec<AutopilotSettings>,
    pub running: BTreeMap<usize, Autopilot>,
    root: TempDir,
}

impl Fixture {
    /// Settings for instances, of which the first ones are the seeds. No voter is replaced for its silence, and there are
    /// no standbys.
    pub(super) fn new(instances: usize, seeds: usize) -> Self {
        let secret = Secret::generate();
        let addresses = addresses(instances);
        let settings = |address: &String| {
            let mut own = AutopilotSettings::new(address, secret.clone());
            own.seeds = addresses[..seeds].to_vec();
            own.voters.replace_after = Duration::MAX;
            own.standbys = Some(0);
            own
        };
        Self {
            own: addresses.iter().map(settings).collect(),
            running: BTreeMap::new(),
            root: tempfile::tempdir().unwrap(),
        }
    }

    pub(super) fn with(mut self, change: impl FnMut(&mut AutopilotSettings)) -> Self {
        self.own.iter_mut().for_each(change);
        self
    }

    pub(super) fn dir(&self, at: usize) -> PathBuf {
        self.root.path().join(at.to_string())
    }

    pub(super) fn settings(&self, at: usize) -> MemberSettings {
        MemberSettings::new(
            Layout::new(self.dir(at)),
            MemberTiming::default(),
            Default::default(),
            Seams::system(),
        )
    }

    pub(super) fn begin(&self, at: usize) -> Task<Autopilot> {
        let own = self.own[at].clone();
        let settings = self.settings(at);
        spawn(async { Autopilot::start(own, settings).await.unwrap() })
    }

    pub(super) async fn finish(&mut self, at: usize, starting: Task<Autopilot>) {
        self.running.insert(at, soon(starting.join()).await.unwrap());
    }

    pub(super) async fn start(&mut self, instances: &[usize]) {
        let starting: Vec<_> = instances.iter().map(|at| (*at, self.begin(*at))).collect();
        for (at, starting) in starting {
            self.finish(at, starting).await;
        }
    }

    pub(super) async fn kill(&mut self, instances: &[usize]) {
        let killed: Vec<_> = instances.iter().map(|at| self.running.remove(at).unwrap()).collect();
        join_all(killed.iter().map(Autopilot::kill)).await;
    }

    pub(super) fn wipe(&self, at: usize) {
        std::fs::remove_dir_all(self.dir(at)).unwrap();
    }

    /// Waits until exactly these instances are members, vote, and have data.
    pub(super) async fn expect_voters(&self, voters: &[usize]) {
        let expected: BTreeSet<_> = voters.iter().map(|at| self.own[*at].address.clone()).collect();
        let check = |(at, instance): (&usize, &Autopilot)| {
            let members =
                instance.member().map(|it| it.durable().unwrap().members()).unwrap_or_default();
            let addresses: BTreeSet<_> = members.iter().map(|it| it.addr.clone()).collect();
            let holds = if voters.contains(at) {
                let is_final =
                    instance.context.member().is_some_and(|it| !it.consensus().in_transition());
                instance.is_voter() && is_final && addresses == expected
            } else {
                !self.dir(*at).join("member").exists()
            };
            if holds { Ok(()) } else { Err(format!("instance {at} knows {members:?}")) }
        };
        eventually(&format!("{voters:?} vote"), async || self.running.iter().try_for_each(check))
            .await;
    }

    pub(super) async fn put(&self, at: usize, key: &'static str) {
        eventually("a write", async || self.running[&at].store().txn(Txn::put(key, "")).await)
            .await;
    }

    /// Checks on every instance whether a key exists.
    pub(super) async fn expect_key(&self, key: &'static str, exists: bool) {
        for (at, instance) in &self.running {
            let found =
                eventually("a read", async || instance.store().range(RangeRequest::key(key)).await)
                    .await;
            assert_eq!(!found.kvs.is_empty(), exists, "{key} on instance {at}");
        }
    }

    pub(super) async fn stop(self) {
        join_all(self.running.values().map(Autopilot::kill)).await;
    }
}

pub(super) fn addresses(count: usize) -> Vec<String> {
    unused_loopback(count).unwrap().iter().map(ToString::to_string).collect()
}
