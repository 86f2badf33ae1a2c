//! The `main` of a simulated process: an instance, the application on it, and its clients.

use super::network::{SimNetwork, address};
use super::platform::SimPlatform;
use super::{ProcessState, data_dir, member_dir, note_sudden_end};
use crate::application::Service;
use crate::check::{Counter, Probe};
use crate::cluster::Cluster;
use crate::workload::Workload;
use crate::{Invariant, Process};
use futures::future::{join, pending};
use quorate_embedded::remote::Services;
use quorate_runtime::{Error, Instance, InstanceBuilder, MemberTiming, Result};
use quorate_seams::{Host, Seams, spawn};
use quorate_sim_hosts::MemberDisk;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

const ZONES: [&str; 3] = ["a", "b", "c"];
/// Heartbeats are most of the work of an idle cluster, so they are rarer than by default.
pub(crate) const TIMING: MemberTiming =
    MemberTiming { heartbeat: Duration::from_millis(200), election: Duration::from_secs(1) };
/// The longest pause of a client between two requests.
const THINK_TIME: Duration = Duration::from_millis(1500);
/// Stands for the id of an instance whose disk is gone. As the `founder`, it keeps all others from founding a cluster.
const FORMER_INSTANCE: &str = "0000000000000001";

/// A process whose application has started.
#[derive(Clone)]
pub(crate) struct Started {
    pub(crate) service: Arc<Service>,
    pub(crate) instance: Instance,
    pub(crate) process: Process,
}

pub(crate) struct Program {
    cluster: Arc<Cluster>,
    process: Process,
    disk: Arc<MemberDisk>,
    services: Services,
    probe: Arc<Probe>,
}

impl Program {
    /// Creates the process of a host that has none.
    pub(crate) fn new(cluster: &Arc<Cluster>, host: Host) -> Self {
        let disk = Arc::new(MemberDisk::new(member_dir(cluster, host)));
        let services = Services::default();
        cluster.state(host, |state| {
            state.processes += 1;
            state.process = Some(ProcessState {
                number: state.processes,
                disk: disk.clone(),
                services: services.clone(),
                instance: None,
                started: None,
                has_ended_requests: false,
                is_signalled: false,
                has_exited: false,
            });
        });
        let process = Process {
            host,
            release: cluster.state(host, |state| state.release),
            clock: cluster.control.clock(host),
            disk: cluster.state(host, |state| state.files.shared()),
            random: cluster.random.clone(),
            journal: cluster.journal.clone(),
        };
        let probe = Arc::new(Probe::new(cluster.clone(), host));
        Self { cluster: cluster.clone(), process, disk, services, probe }
    }

    pub(crate) fn builder(&self) -> InstanceBuilder {
        let Self { cluster, process, .. } = self;
        let Process { host, clock, random, .. } = process.clone();
        let seams = Seams { clock, random, disk: self.disk.clone() };
        let network =
            SimNetwork { cluster: cluster.clone(), host, services: self.services.clone() };
        let platform = SimPlatform { cluster: cluster.clone(), host };
        let mut builder = Instance::builder(data_dir(cluster, host))
            .name(format!("host-{}", host.0))
            .address(address(host))
            .seeds((1..=cluster.plan.founders).map(Host).map(address))
            .may_found(true)
            .zone(ZONES[(host.0 as usize - 1) % ZONES.len()])
            .voters(cluster.plan.voters)
            .replace_voter_after(cluster.plan.replace_voter_after)
            .lease(cluster.plan.lease)
            .timing(TIMING);
        if cluster.state(host, |state| state.may_not_found) {
            builder = builder.founder(FORMER_INSTANCE.parse().expect("it has 16 digits"));
        }
        if !cluster.plan.partial_faults().is_empty() {
            builder = builder.machine(Workload(cluster.control.clone()));
        }
        let builder = cluster.application.configure(builder, process).machine(Counter);
        builder.simulated(seams, Arc::new(network), Arc::new(platform), self.probe.clone())
    }

    pub(super) async fn run(self) {
        let Process { host, release, .. } = self.process;
        self.process.log(format_args!("starts release {release}"));
        let program = Arc::new(self);
        // After a shutdown, whoever has asked for it ends the process.
        let Err(error) = program.serve().await else { return };
        program.process.log(format_args!("exits: {error}"));
        program.cluster.state(host, |state| state.last_exit = Some(error.to_string()));
        note_sudden_end(&program.cluster, host);
        program.cluster.control.halt(host);
        let grants = program.cluster.owners.lock().take_grants(host);
        let started = program.update(|process| {
            process.has_exited = true;
            (process.instance.take(), process.started.take())
        });
        drop((started, grants));
    }

    async fn serve(self: &Arc<Self>) -> Result<()> {
        let Self { cluster, process, probe, .. } = &**self;
        let instance = self.builder().start().await.inspect_err(|error| self.judge(error))?;
        cluster.state(process.host, |state| state.has_joined = true);
        self.update(|process| process.instance = Some(instance.clone()));
        let _probing = spawn(probe.clone().run(instance.machine()?, instance.cluster_id()));
        let application = async {
            let service = cluster.application.start(&instance, process).await?;
            let started = Started {
                service: service.clone(),
                instance: instance.clone(),
                process: process.clone(),
            };
            self.update(|process| process.started = Some(started));
            process.log("serves");
            let client = || spawn(self.clone().send_requests(service.clone())).join();
            join(client(), client()).await;
            self.update(|process| process.has_ended_requests = true);
            pending().await
        };
        let failure = tokio::select! {
            biased;
            failure = instance.failed() => failure,
            outcome = application => return outcome,
        };
        if matches!(failure, Error::Stopped) {
            return Ok(());
        }
        if !cluster.history.lock().is_superseded(instance.cluster_id()) {
            self.judge(&failure);
        }
        Err(failure)
    }

    async fn send_requests(self: Arc<Self>, service: Arc<Service>) {
        let Self { cluster, process, .. } = &*self;
        while cluster.takes_requests.load(Ordering::Relaxed) {
            match cluster.application.request(&*service, process).await {
                Ok(()) => cluster.journal.counts.lock().requests += 1,
                Err(error) => {
                    cluster.journal.counts.lock().failed_requests += 1;
                    *cluster.last_request_error.lock() = error.to_string();
                }
            }
            cluster.sleep_up_to(THINK_TIME).await;
        }
    }

    /// No fault may make an instance fail, unless the cluster has gone on to a later release in its absence.
    fn judge(&self, failure: &Error) {
        if let Error::Failed(cause) = failure {
            return self.judge(cause);
        }
        let is_outdated = self.process.release < self.cluster.release.load(Ordering::Relaxed);
        if !(is_outdated && matches!(failure, Error::Machine(_))) {
            let message = format!("the instance of host {} failed: {failure}", self.process.host.0);
            self.cluster.journal.violation(Invariant::Recovery, message);
        }
    }

    fn update<T>(&self, change: impl FnOnce(&mut ProcessState) -> T) -> Option<T> {
        self.cluster.state(self.process.host, |state| state.process.as_mut().map(change))
    }
}
