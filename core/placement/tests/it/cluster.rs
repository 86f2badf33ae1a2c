//! Starts instances, and checks in every test that no replica has two owners.

use crate::link::{Link, LinkState};
use quorate_metrics::Page;
use quorate_placement::unstable::{Devices, Inventory};
use quorate_placement::{
    Assignment, Grant, InstanceInfo, Options, Placement, Policy, Registration, Serving, TaskError,
};
use quorate_seams::sync::Mutex;
use quorate_seams::{Control, Host, Moment, World, sleep_until};
use quorate_store::{MemoryStore, RangeRequest, SharedStore, Txn};
use quorate_types::Revision;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

pub(crate) const SECOND: Duration = Duration::from_secs(1);
pub(crate) const LEASE: Duration = Duration::from_secs(6);
/// The ledger's number for the primary's role.
const PRIMARY: usize = usize::MAX;

/// Returns the hash of all that has happened.
pub(crate) fn simulate(seed: u64, test: impl AsyncFnOnce(&mut Cluster)) -> u64 {
    let world = World::new(seed);
    let control = world.control();
    control.set_budget(50_000_000);
    let mut cluster = Cluster {
        store: MemoryStore::new(world.clock(Host::HARNESS)),
        control,
        policy: Policy::new(),
        devices: Devices::new(),
        restored_at: Revision::NONE,
        ledger: Arc::default(),
        hosts: 0,
    };
    world.block_on(test(&mut cluster)).unwrap();
    assert_eq!(cluster.ledger.lock().violations, [""; 0], "seed {seed}");
    let panics = cluster.control.take_panics();
    assert!(panics.is_empty(), "seed {seed}: {panics:?}");
    world.event_hash()
}

pub(crate) async fn sleep(time: Duration) {
    sleep_until(Moment::now() + time).await;
}

pub(crate) struct Cluster {
    pub(crate) control: Control,
    pub(crate) store: SharedStore,
    /// For the instances that start from now on.
    pub(crate) policy: Policy<u64>,
    pub(crate) devices: Devices,
    pub(crate) restored_at: Revision,
    pub(crate) ledger: Arc<Mutex<Ledger>>,
    hosts: u32,
}

pub(crate) struct Node {
    pub(crate) host: Host,
    pub(crate) link: Arc<LinkState>,
    pub(crate) instance: Registration,
    pub(crate) inventory: Inventory,
    pub(crate) shards: Placement<u32, u64>,
    pub(crate) serving: Option<Serving>,
    witness: Witness,
}

impl Cluster {
    /// An instance that does not serve yet.
    pub(crate) async fn open(&mut self, mut info: InstanceInfo) -> Node {
        if info.address.is_empty() {
            info.address.clone_from(&info.name);
        }
        self.hosts += 1;
        let host = Host(self.hosts);
        let control = self.control.clone();
        let link = Arc::<LinkState>::default();
        let store =
            Link { store: self.store.clone(), control: control.clone(), state: link.clone() };
        let inventory = Inventory::new(&info, &self.devices);
        let options = Options::new(info)
            .inventory(inventory.clone())
            .lease(LEASE)
            .clock(control.clock(host))
            .restored_at(self.restored_at);
        let policy = self.policy.clone();
        let start = control.spawn_on(host, async move {
            let instance = Registration::start(Arc::new(store), options).await.unwrap();
            (instance.placement("shards", policy).await.unwrap(), instance)
        });
        let (shards, instance) = start.await.unwrap();
        let witness = Witness { host, control, ledger: self.ledger.clone() };
        Node { host, link, instance, inventory, shards, serving: None, witness }
    }

    /// An instance whose tasks just hold their items.
    pub(crate) async fn join(&mut self, name: &str) -> Node {
        self.join_with(name, hold).await
    }

    pub(crate) async fn join_with<F: Future<Output = Result<(), TaskError>> + Send + 'static>(
        &mut self,
        name: &str,
        task: impl Fn(Shard) -> F + Send + Sync + 'static,
    ) -> Node {
        let mut node = self.open(InstanceInfo::new(name)).await;
        node.serve(task);
        sleep(SECOND / 10).await;
        node
    }

    /// Returns how long it took.
    pub(crate) async fn until(&self, condition: impl Fn() -> bool) -> Duration {
        let start = self.control.now();
        while !condition() {
            assert!(self.control.now() - start < 300 * SECOND, "the condition is never met");
            sleep(SECOND / 50).await;
        }
        self.control.now() - start
    }

    pub(crate) async fn accepts(&self, grant: &Grant) -> bool {
        let write = grant.fence().guard(Txn::put("/data", ""));
        self.store.txn(write).await.unwrap().succeeded
    }

    pub(crate) async fn count(&self, part: &str) -> u64 {
        let prefix = format!("/quorate/placement/control/shards/{part}/");
        self.store.range(RangeRequest::prefix(prefix).count_only()).await.unwrap().count
    }

    pub(crate) fn pause(&self, node: &Node) {
        self.control.pause(node.host);
        self.ledger.lock().paused.insert(node.host);
    }

    pub(crate) async fn resume(&self, node: &Node) {
        self.control.resume(node.host);
        sleep(Duration::from_millis(1)).await;
        self.ledger.lock().paused.remove(&node.host);
    }

    /// The longest time without an owner since the last call.
    pub(crate) fn longest_gap(&self) -> Duration {
        self.ledger.lock().gaps.drain(..).max().expect("nothing has changed hands")
    }
}

impl Node {
    pub(crate) fn serve<F: Future<Output = Result<(), TaskError>> + Send + 'static>(
        &mut self,
        task: impl Fn(Shard) -> F + Send + Sync + 'static,
    ) {
        let witness = self.witness.clone();
        let task = move |assignment| task(Shard { assignment, witness: witness.clone() });
        self.serving = Some(self.shards.serve(task));
    }

    pub(crate) async fn insert(&self, count: u32) {
        self.shards.insert_all((0..count).map(|key| (key, 1))).await.unwrap();
    }

    pub(crate) fn owned(&self) -> usize {
        self.count(|replica| replica != PRIMARY)
    }

    pub(crate) fn primaries(&self) -> usize {
        self.count(|replica| replica == PRIMARY)
    }

    fn count(&self, is_counted: fn(usize) -> bool) -> usize {
        let ledger = self.witness.ledger.lock();
        let slots = ledger.slots.iter().filter(|((_, replica), _)| is_counted(*replica));
        slots.filter(|(_, slot)| slot.host == self.host && slot.ended.is_none()).count()
    }

    pub(crate) fn metric(&self, name: &str) -> usize {
        let mut page = Page::default();
        self.instance.write_metrics(&mut page);
        let name = format!("quorate_placement_{name}");
        let text = page.into_text();
        let line = text.lines().find(|line| line.starts_with(&name)).unwrap();
        line.rsplit(' ').next().unwrap().parse().unwrap()
    }
}

/// What the tasks themselves report.
#[derive(Default)]
pub(crate) struct Ledger {
    /// The latest owner, by item and replica.
    slots: BTreeMap<(u32, usize), Slot>,
    paused: BTreeSet<Host>,
    pub(crate) gaps: Vec<Duration>,
    pub(crate) violations: Vec<String>,
}

struct Slot {
    host: Host,
    grant: Grant,
    ended: Option<Duration>,
}

#[derive(Clone)]
struct Witness {
    host: Host,
    control: Control,
    ledger: Arc<Mutex<Ledger>>,
}

pub(crate) struct Shard {
    pub(crate) assignment: Assignment<u32, u64>,
    witness: Witness,
}

/// The task counts as the owner until it drops this.
pub(crate) struct Owning {
    pub(crate) grant: Grant,
    slot: (u32, usize),
    witness: Witness,
}

impl Shard {
    pub(crate) async fn acquire(&self) -> Owning {
        let grant = self.assignment.acquire().await;
        let key = *self.assignment.key();
        let witness = self.witness.clone();
        self.assignment.on_primary(move |role| {
            let owning = witness.begin((key, PRIMARY), role);
            async move {
                owning.grant.revoked().await;
                sleep(SECOND / 4).await;
                owning.work();
                Ok(())
            }
        });
        self.witness.begin((key, grant.replica()), grant)
    }
}

impl Witness {
    fn begin(&self, slot: (u32, usize), grant: Grant) -> Owning {
        let Self { host, control, ledger } = self;
        let mut ledger = ledger.lock();
        let new = Slot { host: *host, grant: grant.clone(), ended: None };
        if let Some(old) = ledger.slots.insert(slot, new) {
            let still_runs = old.ended.is_none() && !ledger.paused.contains(&old.host);
            if still_runs || old.grant.is_valid() || old.grant.epoch() >= grant.epoch() {
                ledger.violations.push(format!("{slot:?}: {grant:?} after {:?}", old.grant));
            }
            ledger.gaps.extend(old.ended.map(|ended| control.now() - ended));
        }
        Owning { grant, slot, witness: self.clone() }
    }
}

impl Owning {
    /// Does what only the latest owner may do.
    pub(crate) fn work(&self) {
        let mut ledger = self.witness.ledger.lock();
        if ledger.slots[&self.slot].grant.epoch() != self.grant.epoch() {
            ledger.violations.push(format!("{:?}: a former owner still works", self.slot));
        }
    }
}

impl Drop for Owning {
    fn drop(&mut self) {
        let mut ledger = self.witness.ledger.lock();
        let slot = ledger.slots.get_mut(&self.slot).unwrap();
        if slot.grant.epoch() == self.grant.epoch() {
            slot.ended = Some(self.witness.control.now());
        }
    }
}

pub(crate) async fn hold(shard: Shard) -> Result<(), TaskError> {
    let owning = shard.acquire().await;
    loop {
        sleep(SECOND).await;
        owning.work();
    }
}
