//! The faults. Each lasts for a while and then ends by itself; several may overlap, but no process has two at once.

use crate::cluster::Cluster;
use crate::executor::Exit;
use crate::plan::{CHAOS, Choices};
use crate::user::User;
use crate::{node, server};
use quorate_seams::sync::Mutex;
use quorate_seams::{Crash, Host, spawn_detached};
use quorate_sim::Members;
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
    /// The wall clock of a server or node is wrong by up to two minutes.
    ClockStep,
    CrashContainer,
    Compact,
}

impl Fault {
    pub(crate) const ALL: [Self; 12] = [
        Self::KillServer,
        Self::KillServers,
        Self::PauseServer,
        Self::KillAgent,
        Self::PauseAgent,
        Self::RestartIsolated,
        Self::PowerOff,
        Self::Retire,
        Self::Partition,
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
        let (end, mut faults) = (clock.now() + CHAOS, Vec::new());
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

    fn hosts(&self) -> Vec<Host> {
        [&Members::HOSTS[..], &self.cluster.plan.nodes[..]].concat()
    }

    fn busy(&self) -> MutexGuard<'_, BTreeSet<Host>> {
        self.busy.lock()
    }

    /// A server; mostly the leader, because the controllers run there.
    fn server(&self) -> Host {
        let Cluster { members, random, .. } = &*self.cluster;
        let leads =
            |host: &Host| members.store(*host).is_some_and(|it| it.status().leading().is_some());
        let leader = Members::HOSTS.into_iter().find(leads).filter(|_| random.chance(60));
        leader.unwrap_or_else(|| random.pick(&Members::HOSTS))
    }

    async fn inject(self: Arc<Self>, fault: Fault) {
        let Cluster { random, plan, .. } = &*self.cluster;
        let (server, node) = (self.server(), random.pick(&plan.nodes));
        let hosts = match fault {
            Fault::KillServers => Members::HOSTS.to_vec(),
            Fault::KillServer | Fault::PauseServer => vec![server],
            Fault::Partition | Fault::ClockStep => vec![random.pick(&[server, node])],
            _ => vec![node],
        };
        let is_shared = matches!(fault, Fault::Partition | Fault::ClockStep | Fault::Compact);
        let duration = random.up_to(Duration::from_secs(random.pick(&[2, 15, 45, 45])));
        // All at once, so that the servers fail together.
        let each = hosts.into_iter().filter(|host| is_shared || self.busy().insert(*host));
        let each: Vec<_> = each.map(|host| self.affect(fault, host, duration, is_shared)).collect();
        futures::future::join_all(each).await;
    }

    async fn affect(&self, fault: Fault, host: Host, duration: Duration, is_shared: bool) {
        let cluster = &self.cluster;
        let Cluster { clock, control, random, members, .. } = &**cluster;
        cluster.state().counts.faults += 1;
        cluster.state().note(&format!("FAULT {fault:?} on {host:?} for {duration:?}"));
        let end = cluster.state().faults_end.max(Some(control.now() + duration));
        cluster.state().faults_end = end;
        let lasts = clock.sleep(duration);
        match fault {
            Fault::KillServer | Fault::KillServers => {
                members.crash(
                    host,
                    random.pick(&[Crash::KeepAll, Crash::LoseAll, Crash::Prefix, Crash::Tear]),
                );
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
                let links = Members::HOSTS.map(|server| (host, server));
                self.set_cut(&links, true);
                node::kill_agent(cluster, host, Crash::KeepAll);
                node::start_agent(cluster, host);
                lasts.await;
                self.set_cut(&links, false);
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
                self.set_cut(&links, true);
                lasts.await;
                self.set_cut(&links, false);
            }
            Fault::ClockStep => {
                let seconds = random.pick(&[-120, -30, -3, 3, 30, 120]);
                control.jump_wall(host, seconds);
                lasts.await;
                control.jump_wall(host, -seconds);
            }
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

    fn set_cut(&self, links: &[(Host, Host)], cut: bool) {
        for (from, to) in links {
            self.cluster.members.set_cut(*from, *to, cut);
        }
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
