//! Instances in memory that serve one placement, for tests in paused time.

use quorate_runtime::{Instance, InstanceBuilder, Placement, Policy, Serving};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

pub(crate) const SECOND: Duration = Duration::from_secs(1);
/// Longer than a lease, and than any wait but that of a policy.
pub(crate) const SETTLE: Duration = Duration::from_secs(30);

/// The names of each item's owners, and that of its primary.
pub(crate) type Layout = BTreeMap<u32, (BTreeSet<String>, Option<String>)>;

pub(crate) struct Fleet {
    /// It does not serve, and outlives the others.
    pub(crate) admin: Instance,
    pub(crate) shards: Placement<u32, u32>,
    pub(crate) nodes: BTreeMap<usize, Node>,
    /// Adds settings to the instance with a number.
    pub(crate) configure: fn(InstanceBuilder, usize) -> InstanceBuilder,
    /// How long a task prepares, on the instances that start from now on.
    pub(crate) preparation: Duration,
    policy: Policy<u32>,
    acquired: Arc<AtomicUsize>,
}

pub(crate) struct Node {
    pub(crate) instance: Instance,
    pub(crate) shards: Placement<u32, u32>,
    _serving: Serving,
}

/// How an instance ends.
#[derive(Clone, Copy, Debug)]
pub(crate) enum End {
    /// As after a signal.
    Stop,
    DrainAndShutdown,
    Shutdown,
    Kill,
}

impl End {
    pub(crate) const ALL: [Self; 4] =
        [Self::Stop, Self::DrainAndShutdown, Self::Shutdown, Self::Kill];

    pub(crate) async fn apply(self, instance: &Instance) {
        match self {
            Self::Stop => instance.stop().await.unwrap(),
            Self::DrainAndShutdown => {
                // It is blocked if no other instance goes on.
                let _ = instance.drain().await;
                instance.shutdown().await.unwrap();
            }
            Self::Shutdown => instance.shutdown().await.unwrap(),
            Self::Kill => instance.kill().await,
        }
    }
}

impl Fleet {
    pub(crate) async fn new(policy: Policy<u32>) -> Self {
        let admin = Instance::in_memory().name("admin").start().await.unwrap();
        let shards = admin.placement("shards", policy.clone()).await.unwrap();
        Self {
            admin,
            shards,
            nodes: BTreeMap::new(),
            configure: |builder, _| builder,
            preparation: Duration::ZERO,
            policy,
            acquired: Arc::default(),
        }
    }

    /// Starts instances, and lets them settle with items whose values are their keys.
    pub(crate) async fn with(mut self, instances: usize, items: u32) -> Self {
        for number in 0..instances {
            self.start(number).await;
        }
        self.shards.insert_all((0..items).map(|key| (key, key))).await.unwrap();
        self.sleep(SETTLE).await;
        self.take_acquired();
        self
    }

    pub(crate) async fn start(&mut self, number: usize) {
        let builder = Instance::in_memory().name(format!("n{number}")).beside(&self.admin);
        let instance = (self.configure)(builder, number).start().await.unwrap();
        let shards = instance.placement("shards", self.policy.clone()).await.unwrap();
        let acquired = self.acquired.clone();
        let clock = instance.clock();
        let preparation = self.preparation;
        let serving = shards.serve(move |assignment| {
            let acquired = acquired.clone();
            let clock = clock.clone();
            async move {
                if !preparation.is_zero() {
                    clock.sleep(preparation).await;
                }
                assignment.acquire().await;
                acquired.fetch_add(1, Relaxed);
                Ok(())
            }
        });
        self.nodes.insert(number, Node { instance, shards, _serving: serving });
    }

    pub(crate) async fn end(&mut self, number: usize, end: End) {
        end.apply(&self.nodes.remove(&number).unwrap().instance).await;
    }

    pub(crate) async fn end_all(&mut self, end: End) {
        let nodes = std::mem::take(&mut self.nodes);
        futures::future::join_all(nodes.values().map(|node| end.apply(&node.instance))).await;
    }

    pub(crate) async fn sleep(&self, time: Duration) {
        self.admin.clock().sleep(time).await;
    }

    /// How many grants were acquired since the last call.
    pub(crate) fn take_acquired(&self) -> usize {
        self.acquired.swap(0, Relaxed)
    }

    /// The number of replicas that each instance has acquired.
    pub(crate) fn counts(&self) -> Vec<usize> {
        let keys = self.shards.keys().unwrap();
        let count = |node: &Node| keys.iter().filter_map(|key| node.shards.grant(key)).count();
        self.nodes.values().map(count).collect()
    }

    pub(crate) fn layout(&self) -> Layout {
        let of = |key| {
            let owners = self.shards.owners(&key).unwrap();
            let primary = owners.iter().find(|it| it.is_primary()).map(|it| it.name().to_owned());
            (key, (owners.iter().map(|owner| owner.name().to_owned()).collect(), primary))
        };
        self.shards.keys().unwrap().into_iter().map(of).collect()
    }

    /// The items that have other owners than before, or another primary.
    pub(crate) fn changed_since(&self, before: &Layout) -> Vec<u32> {
        let now = self.layout();
        before.keys().copied().filter(|key| now.get(key) != before.get(key)).collect()
    }

    pub(crate) async fn assert_at_rest(&self) {
        let revision = self.admin.store().status().revision;
        self.sleep(4 * SETTLE).await;
        assert_eq!(self.admin.store().status().revision, revision, "something is written at rest");
    }
}
