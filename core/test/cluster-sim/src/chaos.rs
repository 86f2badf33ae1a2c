//! The faults. Each lasts for a while and then ends by itself; several may overlap, but no process has two at once.

use crate::client::request;
use crate::cluster::Cluster;
use crate::executor::Exit;
use crate::plan::{CHAOS, Choices};
use crate::server::SERVERS;
use crate::user::User;
use crate::{disaster, node, server};
use quorate_seams::sync::Mutex;
use quorate_seams::{Crash, Host, spawn_detached, timeout};
use std::collections::BTreeSet;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    KillServer,
    /// All servers lose their power.
    KillServers,
    PauseServer,
    /// The leader hands over while writes of its controllers are on their way.
    Depose,
    KillAgent,
    PauseAgent,
    /// An agent is restarted while it reaches no server.
    RestartIsolated,
    /// A node loses its power.
    PowerOff,
    /// A node loses its power, and the operator deletes it or declares it out of service.
    Retire,
    /// A server or node loses some or all of its links, in one direction or both.
    Partition,
    /// A node is cut off for long. Then its requests work again before its watches do.
    StallWatches,
    /// The wall clock of a server or node is wrong by up to two minutes.
    ClockStep,
    CrashContainer,
    Compact,
}

impl Fault {
    pub(crate) const ALL: [Self; 14] = [
        Self::KillServer,
        Self::KillServers,
        Self::PauseServer,
        Self::Depose,
        Self::KillAgent,
        Self::PauseAgent,
        Self::RestartIsolated,
        Self::PowerOff,
        Self::Retire,
        Self::Partition,
        Self::StallWatches,
        Self::ClockStep,
        Self::CrashContainer,
        Self::Compact,
    ];
}

/// Injects the faults of the plan.
pub(crate) struct Chaos {
    cluster: Arc<Cluster>,
    /// The hosts whose process has a fault.
    busy: Mutex<BTreeSet<Host>>,
}

impl Chaos {
    pub(crate) fn new(cluster: &Arc<Cluster>) -> Arc<Self> {
        Arc::new(Self { cluster: Arc::clone(cluster), busy: Mutex::default() })
    }

    /// Returns once all faults have ended.
    pub(crate) async fn run(self: Arc<Self>) {
        let Cluster { clock, random, plan, control, .. } = &*self.cluster;
        for host in self.hosts() {
            control.set_drift(host, random.pick(&[-500, 0, 0, 500]));
        }
        let (end, mut faults) =
            (clock.now() + CHAOS, vec![spawn_detached(Arc::clone(&self).disasters())]);
        while !plan.faults.is_empty() {
            clock.sleep_until(end.min(clock.now() + random.up_to(plan.fault_gap))).await;
            if clock.now() >= end {
                break;
            }
            faults.push(spawn_detached(Arc::clone(&self).inject(random.pick(&plan.faults))));
        }
        for fault in faults {
            // A panic is reported by the world.
            let _ = fault.await;
        }
    }

    async fn disasters(self: Arc<Self>) {
        let Cluster { clock, random, plan, .. } = &*self.cluster;
        for kind in &plan.disasters {
            clock.sleep(random.up_to(CHAOS / 2)).await;
            if let Err(error) = disaster::strike(&self.cluster, &self, *kind).await {
                self.cluster.state().violation(&format!("{kind:?}: {error}"));
            }
        }
    }

    /// Waits until the faults of these processes have ended, and keeps others away.
    pub(crate) async fn reserve(&self, hosts: &[Host]) {
        for host in hosts {
            self.cluster.wait_for(|_| self.busy().insert(*host)).await;
        }
    }

    pub(crate) fn release(&self, hosts: &[Host]) {
        self.busy().retain(|host| !hosts.contains(host));
    }

    fn hosts(&self) -> Vec<Host> {
        [&SERVERS[..], &self.cluster.plan.nodes[..]].concat()
    }

    fn busy(&self) -> MutexGuard<'_, BTreeSet<Host>> {
        self.busy.lock()
    }

    /// A server; mostly the leader, because the controllers run there.
    fn server(&self) -> Host {
        let random = &self.cluster.random;
        let leads = |host: &Host| {
            let api = self.cluster.state().server(*host).api();
            api.is_some_and(|api| api.objects.store().status().leading().is_some())
        };
        let leader = SERVERS.into_iter().find(leads).filter(|_| random.chance(60));
        leader.unwrap_or_else(|| random.pick(&SERVERS))
    }

    async fn inject(self: Arc<Self>, fault: Fault) {
        let Cluster { random, plan, .. } = &*self.cluster;
        let (server, node) = (self.server(), random.pick(&plan.nodes));
        let hosts = match fault {
            Fault::KillServers => SERVERS.to_vec(),
            Fault::KillServer | Fault::PauseServer | Fault::Depose => vec![server],
            Fault::Partition | Fault::ClockStep => vec![random.pick(&[server, node])],
            _ => vec![node],
        };
        // Clocks order incarnations, so the operator makes sure that they are right before a restore.
        let is_shared = matches!(fault, Fault::Partition | Fault::Compact)
            || fault == Fault::ClockStep && plan.disasters.is_empty();
        let duration = match fault {
            Fault::StallWatches => Duration::from_secs(55),
            Fault::Depose => random.up_to(Duration::from_secs(3)),
            _ => random.up_to(Duration::from_secs(random.pick(&[2, 15, 45, 45]))),
        };
        // All at once, so that the servers fail together.
        let each = hosts.into_iter().filter(|host| is_shared || self.busy().insert(*host));
        let each: Vec<_> = each.map(|host| self.affect(fault, host, duration, is_shared)).collect();
        futures::future::join_all(each).await;
    }

    async fn affect(&self, fault: Fault, host: Host, duration: Duration, is_shared: bool) {
        let cluster = &self.cluster;
        let Cluster { clock, control, random, .. } = &**cluster;
        cluster.state().counts.faults += 1;
        cluster.state().note(&format!("FAULT {fault:?} on {host:?} for {duration:?}"));
        let end = cluster.state().faults_end.max(Some(control.now() + duration));
        cluster.state().faults_end = end;
        let lasts = clock.sleep(duration);
        match fault {
            Fault::KillServer | Fault::KillServers => {
                server::stop(cluster, host);
                lasts.await;
                server::start(cluster, host);
            }
            Fault::PauseServer | Fault::PauseAgent => {
                control.pause(host);
                lasts.await;
                control.resume(host);
            }
            Fault::KillAgent => {
                node::kill_agent(cluster, host, Crash::KeepAll);
                lasts.await;
                node::start_agent(cluster, host);
            }
            Fault::RestartIsolated => {
                let links = SERVERS.map(|server| (host, server));
                cluster.set_cut(&links, true);
                node::kill_agent(cluster, host, Crash::KeepAll);
                node::start_agent(cluster, host);
                lasts.await;
                cluster.set_cut(&links, false);
            }
            Fault::PowerOff | Fault::Retire => {
                node::power_off(cluster, host);
                lasts.await;
                if fault == Fault::Retire {
                    User::new(cluster).retire(host).await;
                }
                node::start_agent(cluster, host);
            }
            Fault::Partition => {
                let links = self.links(host);
                cluster.set_cut(&links, true);
                lasts.await;
                cluster.set_cut(&links, false);
            }
            Fault::ClockStep => {
                let seconds = random.pick(&[-120, -30, -3, 3, 30, 120]);
                control.jump_wall(host, seconds);
                lasts.await;
                control.jump_wall(host, -seconds);
            }
            Fault::Depose => self.depose(host, duration).await,
            Fault::StallWatches => self.stall_watches(host, duration).await,
            Fault::CrashContainer => self.crash_container(host),
            Fault::Compact => User::new(cluster).compact().await,
        }
        cluster.state().note(&format!("END of {fault:?} on {host:?}"));
        if !is_shared {
            self.busy().remove(&host);
        }
    }

    /// Some or all links of a host, in one direction or both.
    fn links(&self, host: Host) -> Vec<(Host, Host)> {
        let random = &self.cluster.random;
        let percent = random.pick(&[50, 100]);
        let (out, back) = random.pick(&[(true, true), (true, false), (false, true)]);
        let others =
            self.hosts().into_iter().filter(|other| *other != host && random.chance(percent));
        let links =
            others.flat_map(|other| [out.then_some((host, other)), back.then_some((other, host))]);
        links.flatten().collect()
    }

    async fn depose(&self, host: Host, duration: Duration) {
        let cluster = &self.cluster;
        cluster.state().server(host).delays_writes = true;
        let hand_over = async {
            // That gives the controllers something to write.
            for workload in &cluster.plan.workloads {
                User::new(cluster).delete_pod(*workload).await;
            }
            cluster.clock.sleep(duration / 4).await;
            let asked = request(cluster, (Host::HARNESS, host), |api| async move {
                if let Some(member) = api.running.durable() {
                    member.core().hand_over().await;
                }
            });
            // The server may be down.
            let _ = asked.await;
            std::future::pending::<()>().await;
        };
        timeout(&*cluster.clock, duration, hand_over).await;
        cluster.state().server(host).delays_writes = false;
    }

    async fn stall_watches(&self, host: Host, duration: Duration) {
        let (cluster, links) = (&self.cluster, SERVERS.map(|server| (host, server)));
        cluster.state().machine(host).has_stalled_watches = true;
        cluster.set_cut(&links, true);
        cluster.clock.sleep(duration * 3 / 4).await;
        cluster.set_cut(&links, false);
        cluster.clock.sleep(duration / 4).await;
        cluster.state().machine(host).has_stalled_watches = false;
    }

    fn crash_container(&self, host: Host) {
        let mut state = self.cluster.state();
        let here = state.running().filter(|(on, ..)| *on == host);
        let tasks: Vec<_> = here.map(|(_, id, _)| id.clone()).collect();
        if !tasks.is_empty() {
            state.exit(host, &self.cluster.random.pick(&tasks), Exit::Code(1));
        }
    }
}
