//! Hosts, and how their processes start and end. Faults overlap, so each step does nothing if it no longer applies.

mod network;
mod platform;
mod program;
mod stop;

pub(crate) use network::address;
pub(crate) use program::{Program, Started, TIMING};
pub(crate) use stop::stop;

use crate::cluster::Cluster;
use quorate_embedded::remote::Services;
use quorate_runtime::Instance;
use quorate_seams::{Crash, Host, SimDisk};
use quorate_sim_hosts::{MemberDisk, copy_dir, remove_dir};
use quorate_types::MemberId;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use std::{fs, io};

/// How far wall clocks are past the start of the world. A restore derives its first revision from them.
const CLOCK_AGE_SECONDS: i64 = 86_400;

#[derive(Default)]
pub(crate) struct HostState {
    /// The release that its next process runs.
    pub(crate) release: u32,
    pub(crate) is_removed: bool,
    /// Whether an instance has joined the cluster with its present disk.
    pub(crate) has_joined: bool,
    /// The last member that has run with its present disk.
    pub(crate) member: Option<MemberId>,
    /// Whether it has the setting `founder`, as an instance needs whose disk is discarded.
    pub(crate) may_not_found: bool,
    /// How many processes it has had.
    processes: u64,
    /// The true time until which its last pause lasted; `Duration::MAX` during one.
    pub(crate) paused_until: Duration,
    /// Why a process has last exited by itself.
    pub(crate) last_exit: Option<String>,
    /// The application's own files.
    files: SimDisk,
    pub(crate) process: Option<ProcessState>,
}

pub(crate) struct ProcessState {
    pub(crate) number: u64,
    disk: Arc<MemberDisk>,
    services: Services,
    pub(crate) instance: Option<Instance>,
    pub(crate) started: Option<Started>,
    pub(crate) has_ended_requests: bool,
    /// Whether it has got SIGTERM.
    pub(crate) is_signalled: bool,
    has_exited: bool,
}

pub(crate) fn data_dir(cluster: &Cluster, host: Host) -> PathBuf {
    cluster.scratch.join(format!("host-{}", host.0))
}

pub(crate) fn member_dir(cluster: &Cluster, host: Host) -> PathBuf {
    data_dir(cluster, host).join("member")
}

/// Adds a host, and starts it.
pub(crate) fn add(cluster: &Arc<Cluster>) -> Host {
    let host = Host(cluster.states.lock().last_key_value().map_or(1, |(last, _)| last.0 + 1));
    let release = cluster.release.load(Ordering::Relaxed);
    cluster.states.lock().insert(host, HostState { release, ..HostState::default() });
    cluster.control.jump_wall(host, CLOCK_AGE_SECONDS);
    start(cluster, host);
    host
}

pub(crate) fn start(cluster: &Arc<Cluster>, host: Host) {
    let is_down = cluster.state(host, |state| state.process.is_none() && !state.is_removed);
    if is_down && !cluster.is_stopping_all.load(Ordering::Relaxed) {
        cluster.journal.counts.lock().starts += 1;
        drop(cluster.control.spawn_on(host, Program::new(cluster, host).run()));
    }
}

/// Ends a process at once. `crash` decides what happens to unsynced writes to its log and to the application's files.
pub(crate) fn kill(cluster: &Cluster, host: Host, crash: Crash) {
    note_sudden_end(cluster, host);
    try_kill(cluster, host, crash).expect("temporary files can be written");
}

/// Ends a process whose instance has stopped in order.
fn exit(cluster: &Cluster, host: Host) {
    try_kill(cluster, host, Crash::KeepAll).expect("temporary files can be written");
}

fn note_sudden_end(cluster: &Cluster, host: Host) {
    if cluster.process_number(host).is_some() {
        cluster.disturbances.lock().strike(cluster.control.now());
    }
}

fn try_kill(cluster: &Cluster, host: Host, crash: Crash) -> io::Result<()> {
    let disk = cluster.state(host, |state| state.process.as_ref().map(|it| it.disk.clone()));
    let Some(disk) = disk else { return Ok(()) };
    let seed = cluster.random.next_u64();
    disk.crash(crash, seed)?;
    cluster.state(host, |state| state.files = state.files.crash(crash, seed));
    // A killed process runs no destructors, so what they do to the directory is undone.
    let dir = data_dir(cluster, host);
    let survivor = dir.with_extension("survivor");
    fs::create_dir_all(&dir)?;
    copy_dir(&dir, &survivor)?;
    drop_process(cluster, host);
    remove_dir(&dir)?;
    fs::rename(survivor, dir)
}

pub(crate) fn drop_process(cluster: &Cluster, host: Host) {
    let process = cluster.state(host, |state| {
        state.paused_until = Duration::ZERO;
        state.process.take()
    });
    let listener = cluster.net.disconnect(host);
    let grants = cluster.owners.lock().take_grants(host);
    cluster.control.crash(host);
    cluster.control.act_as_dying(host, || drop((process, listener, grants)));
}

pub(crate) fn restart(cluster: &Arc<Cluster>, host: Host) {
    kill(cluster, host, Crash::KeepAll);
    start(cluster, host);
}

/// Does what a service manager would.
pub(crate) fn restart_exited(cluster: &Arc<Cluster>) {
    for host in cluster.hosts() {
        if cluster.state(host, |state| state.process.as_ref().is_some_and(|it| it.has_exited)) {
            restart(cluster, host);
        }
    }
}

/// Ends the process, and empties the disk.
pub(crate) fn wipe(cluster: &Cluster, host: Host) {
    note_sudden_end(cluster, host);
    drop_process(cluster, host);
    remove_dir(&data_dir(cluster, host)).expect("temporary files can be removed");
    cluster.state(host, |state| {
        state.has_joined = false;
        state.member = None;
        state.files = SimDisk::new();
    });
    cluster.history.lock().lose_disk(host);
}

/// Takes a host away for good.
pub(crate) fn remove(cluster: &Cluster, host: Host) {
    wipe(cluster, host);
    cluster.state(host, |state| state.is_removed = true);
}
