//! The machines of servers. They found, join and restore their cluster with the launcher that `quorate` uses, and are
//! restarted when they end, as by systemd.

mod platform;
mod process;
mod slow_store;
mod transport;

use crate::cluster::Cluster;
use crate::plan::Choices;
use futures::future::BoxFuture;
use platform::SimPlatform;
use quorate_embedded::{
    AdvertisedAddress, Layout, MemberSettings, MemberTiming, RunningMember, Server, ServerLauncher,
    ServerSettings, StoreLimits,
};
use quorate_resources::Objects;
use quorate_seams::{Crash, Host};
use quorate_sim_hosts::MemberDisk;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::mpsc;

/// The hosts of the servers.
pub(crate) const SERVERS: [Host; 3] = [Host(1), Host(2), Host(3)];
/// The host on which the copy of a server's disk is started.
pub(crate) const SPARE: Host = Host(4);
/// The wait before something that has failed is tried again.
const RETRY: Duration = Duration::from_millis(100);
/// The wait before a server that has ended starts again.
const RESTART: Duration = Duration::from_secs(2);
/// Heartbeats are most of the work of an idle store, so they are as rare as elections allow.
const TIMING: MemberTiming =
    MemberTiming { heartbeat: Duration::from_millis(300), election: Duration::from_millis(2500) };

/// A request of a client, which the server runs.
pub(crate) type Request = Box<dyn FnOnce(Arc<Api>) -> BoxFuture<'static, ()> + Send>;

/// What requests can use.
pub(crate) struct Api {
    pub(crate) objects: Objects,
    pub(crate) launcher: ServerLauncher,
    pub(crate) server: Server,
    pub(crate) running: Arc<dyn RunningMember>,
    /// How many incarnations the operator had begun before this one.
    pub(crate) incarnation: usize,
}

/// The machine of a server.
#[derive(Default)]
pub(crate) struct Machine {
    /// The server that it is told to join.
    pub(crate) joins: Option<Host>,
    pub(crate) serving: Option<(Weak<Api>, mpsc::UnboundedSender<Request>)>,
    /// Why its process has last ended by itself.
    pub(crate) failure: Option<String>,
    /// Whether the writes of its controllers are held up.
    pub(crate) delays_writes: bool,
    disk: Option<Arc<MemberDisk>>,
    listener: Option<transport::Listener>,
    called_by: Option<Host>,
}

impl Machine {
    /// For a look at a server that serves. It must not be kept, or the process would outlive its crash.
    pub(crate) fn api(&self) -> Option<Arc<Api>> {
        self.serving.as_ref()?.0.upgrade()
    }
}

pub(crate) fn name(host: Host) -> String {
    format!("server-{}", host.0)
}

pub(crate) fn data_dir(cluster: &Cluster, host: Host) -> PathBuf {
    cluster.scratch.join(name(host))
}

/// No packet is ever sent to it.
fn address(host: Host) -> IpAddr {
    Ipv4Addr::from_bits(Ipv4Addr::new(127, 0, 1, 0).to_bits() + host.0).into()
}

fn advertised(host: Host) -> AdvertisedAddress {
    AdvertisedAddress::parse(&address(host).to_string(), AdvertisedAddress::DEFAULT_PORT)
        .expect("an IP address is valid")
}

fn host_at(url: &str) -> Host {
    let number = url.rsplit(['.', ':']).nth(1).and_then(|octet| octet.parse().ok());
    Host(number.expect("servers know only the URLs that they advertise"))
}

/// The launcher of a new process.
pub(crate) fn launcher(cluster: &Arc<Cluster>, host: Host) -> ServerLauncher {
    cluster.wan.reset(host);
    let (dir, mut state) = (data_dir(cluster, host), cluster.state());
    let disk = Arc::new(MemberDisk::new(dir.join("member")));
    let joins = state.server(host).joins;
    state.server(host).disk = Some(disk.clone());
    let join = joins.map(|other| advertised(other).api_url()).into_iter().collect();
    let platform =
        Arc::new(SimPlatform { cluster: cluster.clone(), host, join, token: state.token.clone() });
    let mut own = ServerSettings::new(advertised(host));
    own.name = (host != SPARE).then(|| name(host));
    own.client = Some(platform.clone());
    own.join = joins.map(|_| platform.clone() as _);
    let settings = MemberSettings::new(
        Layout::new(dir),
        if cluster.plan.has_default_timing { MemberTiming::default() } else { TIMING },
        StoreLimits::default(),
        cluster.seams(host, disk),
    );
    ServerLauncher::new(own, settings.platform(platform)).expect("the names of servers are valid")
}

/// Starts a server from its disk, with an empty cache.
pub(crate) fn start(cluster: &Arc<Cluster>, host: Host) {
    let (launcher, shared) = (launcher(cluster, host), Arc::clone(cluster));
    drop(cluster.control.spawn_on(host, async move {
        if let Err(error) = process::run(&shared, host, launcher).await {
            let reason = error.to_string().replace(&*shared.scratch.to_string_lossy(), "");
            shared.state().note(&format!("{host:?} ends: {reason}"));
            shared.state().server(host).failure = Some(reason);
        }
        shared.control.halt(host);
        drop(shared.control.spawn_on(Host::HARNESS, restart(shared.clone(), host)));
    }));
}

/// Restarts a process that has ended, unless it is stopped meanwhile.
fn restart(cluster: Arc<Cluster>, host: Host) -> BoxFuture<'static, ()> {
    let ended = cluster.state().server(host).disk.clone();
    cluster.state().server(host).listener = None;
    Box::pin(async move {
        cluster.clock.sleep(RESTART).await;
        let present = cluster.state().server(host).disk.clone();
        if present.zip(ended).is_some_and(|(present, ended)| Arc::ptr_eq(&present, &ended)) {
            stop(&cluster, host);
            start(&cluster, host);
        }
    })
}

/// Kills a server, or cuts its power.
pub(crate) fn stop(cluster: &Cluster, host: Host) {
    let crash = cluster.random.pick(&[Crash::KeepAll, Crash::LoseAll, Crash::Prefix, Crash::Tear]);
    // The disk is detached first, so that no destructor can write to the log.
    if let Some(disk) = cluster.state().server(host).disk.take() {
        disk.crash(crash, cluster.random.next_u64()).expect("temporary files can be written");
    }
    cluster.control.crash(host);
    cluster.state().server(host).listener = None;
}
