//! A cluster on two machines with one link between them: that of the caller, and one that executes orders.

use super::cluster::{answers, ask, delete_workloads, pause, runtime};
use super::machine::{Host, run};
use quorate::client::JoinToken;
use quorate::ingress_proxy::IngressOptions;
use quorate::network::CidrOptions;
use quorate::{Cluster, NodeTiming, ServeOptions, Worker, WorkerBuilder};
use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::AsRawFd;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;
use tempfile::TempDir;
use tokio::runtime::Runtime;

/// Their addresses.
pub(crate) const NEAR: Ipv4Addr = Ipv4Addr::new(192, 168, 77, 1);
pub(crate) const FAR: Ipv4Addr = Ipv4Addr::new(192, 168, 77, 2);

/// A lost node is noticed soon, but its pods are not evicted.
pub(crate) const QUICK: NodeTiming = NodeTiming {
    heartbeat: Duration::from_secs(1),
    lease: Duration::from_secs(5),
    evict_after: Duration::from_secs(3600),
};

/// Work on the second machine.
pub(crate) type Work = Box<dyn FnOnce(&Runtime, WorkerAt<'_>, &mut Option<Worker>) + Send>;

/// Returns a builder for the node `far` with an address and a directory of this name.
pub(crate) type WorkerAt<'a> = &'a dyn Fn(Ipv4Addr, &str) -> WorkerBuilder;

/// An order for the second machine.
pub(crate) enum Order {
    /// Join a cluster.
    Join(String, JoinToken),
    /// Do anything with the node, which is `None` while it is stopped.
    With(Work),
    /// Connect to an address until all of these pods have answered.
    Hear(SocketAddr, BTreeSet<&'static str>),
    /// Connect to an address until the flag is set. After the first answer, every connection must succeed.
    Ask(SocketAddr, Arc<AtomicBool>),
}

/// Both machines, with the nodes `node-1` and `far`.
pub(crate) struct TwoMachines {
    pub(crate) cluster: Cluster,
    pub(crate) runtime: Runtime,
    orders: Sender<Order>,
    is_done: Receiver<()>,
    far: Host,
    pub(crate) dir: TempDir,
}

impl TwoMachines {
    pub(crate) fn start(shim: &Path) -> Self {
        let both = Self::unjoined(shim, CidrOptions::default());
        let (url, token) = (both.cluster.api_url().unwrap(), both.cluster.join_token().unwrap());
        both.order(Order::Join(url.to_owned(), token.clone()));
        both
    }

    /// The second machine has no address and no node yet.
    pub(crate) fn unjoined(shim: &Path, cidrs: CidrOptions) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let ((orders, ordered), (done, is_done)) = (channel(), channel());
        let (far_dir, far_shim) = (dir.path().to_owned(), shim.to_owned());
        let far = Host::run(move || second(&far_dir, &far_shim, &ordered, &done)).unwrap();
        link(&far, NEAR);

        let runtime = runtime();
        let api = ServeOptions::new(format!("{NEAR}:0")).tls();
        let cluster = Cluster::builder().data_dir(dir.path().join("data")).agents(1).shim(shim);
        let cluster = cluster.pod_networks(true).node_address(NEAR.into()).serve(api);
        let cluster = cluster.ingress(Some(IngressOptions::default())).node_timing(QUICK);
        let cluster = runtime.block_on(cluster.cidrs(cidrs).start()).unwrap();
        Self { cluster, runtime, orders, is_done, far, dir }
    }

    /// Gives the second machine an order, and waits until it is done.
    pub(crate) fn order(&self, order: Order) {
        self.begin(order);
        self.ended();
    }

    /// The same without waiting.
    pub(crate) fn begin(&self, order: Order) {
        self.orders.send(order).unwrap();
    }

    pub(crate) fn ended(&self) {
        self.is_done.recv().expect("the second machine has done what it was told");
    }

    /// Deletes all pods, and then stops both machines.
    pub(crate) fn stop(self) {
        let Self { cluster, runtime, orders, far, .. } = self;
        delete_workloads(&runtime, &cluster);
        drop(orders);
        far.ended();
        runtime.block_on(cluster.shutdown()).unwrap();
        assert!(!run("ip link").contains("quorate-"), "nothing is left of the pods' network");
    }
}

/// Connects this machine to another one. The interface is called `far` here, and `near` there.
pub(crate) fn link(far: &Host, address: Ipv4Addr) {
    let there = format!("/proc/{}/fd/{}", std::process::id(), far.namespace.as_raw_fd());
    run(&format!("ip link add far type veth peer name near netns {there}"));
    run(&format!("ip address add {address}/24 dev far"));
    run("ip link set far up");
}

/// The second machine, which completes each order before it takes the next one.
fn second(dir: &Path, shim: &Path, orders: &Receiver<Order>, done: &Sender<()>) {
    let runtime = runtime();
    let mut worker = None;
    let far = |address: Ipv4Addr, name: &str| {
        Worker::builder("far", dir.join(name)).shim(shim).address(address.into()).timing(QUICK)
    };
    while let Ok(order) = orders.recv() {
        match order {
            Order::Join(url, token) => {
                run(&format!("ip address add {FAR}/24 dev near"));
                run("ip link set near up");
                worker = Some(runtime.block_on(far(FAR, "far").join([url], &token)).unwrap());
            }
            Order::With(work) => work(&runtime, &far, &mut worker),
            Order::Hear(address, names) => answers(address, &names),
            Order::Ask(address, is_over) => {
                while ask(address).is_err() && !is_over.load(Ordering::Relaxed) {
                    pause();
                }
                let mut count = 0;
                while !is_over.load(Ordering::Relaxed) {
                    ask(address).unwrap_or_else(|error| panic!("after {count} answers: {error}"));
                    count += 1;
                    if count % 20 == 0 {
                        // Leave some time for everything else on this machine.
                        pause();
                    }
                }
                println!("{count} answers on the second machine");
                assert!(count > 0);
            }
        }
        done.send(()).unwrap();
    }
    if let Some(worker) = worker {
        runtime.block_on(worker.stop()).unwrap();
    }
}
