//! Losses and mistakes that need the operator, who follows `docs/operations/recovery.md`.
//!
//! Nodes and network have their other faults meanwhile. The checks against a mistake need the servers to reach each
//! other, so they do while one is made.

use crate::chaos::Chaos;
use crate::check::progress;
use crate::client::request;
use crate::cluster::{BoxError, Cluster};
use crate::node;
use crate::plan::Choices;
use crate::server::{self, SERVERS, SPARE, data_dir};
use crate::user::User;
use futures::future::join;
use quorate_embedded::{MemberLauncher, Membership, raft_member};
use quorate_seams::{Crash, Host, timeout};
use quorate_sim_hosts::{copy_dir, remove_dir};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// The longest time that each step of a disaster lasts.
const STEP: Duration = Duration::from_secs(25);
/// The time within which servers that reach each other have a leader.
const ELECTION: Duration = Duration::from_secs(10);

/// What happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Disaster {
    /// All servers stop, and one begins a new incarnation. The others return with their disks or without.
    Recover(Command),
    /// The same command on one server, while the others work.
    Mistake(Command),
    /// A server starts with an empty disk, and is not told to join.
    Wipe,
    /// The copy of a server's disk starts on another machine.
    Clone,
    /// A server starts with an older copy of its own disk.
    OldDisk,
}

/// How an incarnation begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Command {
    /// On an empty disk.
    Restore,
    RestoreInPlace,
    ForceNewCluster,
}

impl Disaster {
    /// Those of every run. Recoveries have more to find, and are there twice.
    pub(crate) const ALL: [Self; 11] = [
        Self::Recover(Command::Restore),
        Self::Recover(Command::Restore),
        Self::Recover(Command::RestoreInPlace),
        Self::Recover(Command::RestoreInPlace),
        Self::Recover(Command::ForceNewCluster),
        Self::Recover(Command::ForceNewCluster),
        Self::Mistake(Command::Restore),
        Self::Mistake(Command::RestoreInPlace),
        Self::Mistake(Command::ForceNewCluster),
        Self::Wipe,
        Self::Clone,
    ];
}

/// Founds the cluster on the first server, and lets the others join.
pub(crate) async fn found(cluster: &Arc<Cluster>) {
    begin(cluster, SERVERS[0]).await;
    SERVERS[1..].iter().for_each(|host| server::start(cluster, *host));
}

/// Starts the first server of an incarnation, and tells the others to join it at their next start.
async fn begin(cluster: &Arc<Cluster>, first: Host) {
    cluster.state().founder = Some(first);
    for host in SERVERS {
        cluster.state().server(host).joins = (host != first).then_some(first);
    }
    server::start(cluster, first);
    cluster.wait_for(|state| state.servers[&first].api().is_some()).await;
}

/// Returns once the cluster has three servers again.
pub(crate) async fn strike(
    cluster: &Arc<Cluster>,
    chaos: &Chaos,
    disaster: Disaster,
) -> Result<(), BoxError> {
    chaos.reserve(&SERVERS).await;
    cluster.wait_for(|state| state.has_all_servers().is_ok()).await;
    let mut hosts = SERVERS;
    hosts.rotate_left(cluster.random.pick(&[0, 1, 2]));
    let [host, others @ ..] = hosts;
    cluster.state().note(&format!("DISASTER {disaster:?} on {host:?}"));
    cluster.state().history.is_in_disaster = true;
    cluster.state().links.spares_servers = !matches!(disaster, Disaster::Recover(_));
    let operator = Operator { cluster, chaos, host, others };
    match disaster {
        Disaster::Recover(command) => operator.recover(command).await?,
        Disaster::Mistake(command) => operator.start_a_second_cluster(Some(command)).await?,
        Disaster::Wipe => operator.start_a_second_cluster(None).await?,
        Disaster::Clone => operator.start_a_copy().await?,
        Disaster::OldDisk => operator.start_an_old_disk().await?,
    }
    cluster.state().links.spares_servers = false;
    chaos.release(&SERVERS);
    cluster.wait_for(|state| state.has_all_servers().is_ok()).await;
    let mut state = cluster.state();
    state.history.is_in_disaster = false;
    state.faults_end = state.faults_end.max(Some(cluster.control.now()));
    state.note(&format!("END of {disaster:?}"));
    Ok(())
}

/// Works on one server.
struct Operator<'a> {
    cluster: &'a Arc<Cluster>,
    chaos: &'a Chaos,
    host: Host,
    others: [Host; 2],
}

impl Operator<'_> {
    async fn recover(&self, command: Command) -> Result<(), BoxError> {
        let Self { cluster, host, others, .. } = *self;
        let (backup, user) = (self.back_up().await?, User::new(cluster));
        let links = others.map(|other| [(host, other), (other, host)]).concat();
        // What happens now is lost, also in a forced cluster.
        cluster.set_cut(&links, true);
        timeout(&*cluster.clock, STEP, user.move_pods()).await;
        self.pause().await;
        SERVERS.into_iter().for_each(|host| server::stop(cluster, host));
        let wiped: Vec<_> = others.into_iter().filter(|_| cluster.random.chance(20)).collect();
        wiped.iter().try_for_each(|host| remove_dir(&data_dir(cluster, *host)))?;
        self.run(command, backup).await?;
        let is_split = cluster.random.chance(60);
        cluster.state().history.has_old_majority |= wiped.is_empty();
        begin(cluster, host).await;
        cluster.state().counts.restores += 1;
        if !is_split {
            cluster.set_cut(&links, false);
        }
        if cluster.random.chance(50) {
            self.pause().await;
        }
        others.into_iter().for_each(|host| server::start(cluster, host));
        if is_split {
            join(self.restart_agent(), cluster.clock.sleep(STEP)).await;
            cluster.set_cut(&links, false);
        }
        user.cordon(|_| false).await;
        Ok(())
    }

    /// A new agent may call any server first.
    async fn restart_agent(&self) {
        let host = self.cluster.random.pick(&self.cluster.plan.nodes);
        self.pause().await;
        if timeout(&*self.cluster.clock, ELECTION, self.chaos.reserve(&[host])).await.is_some() {
            node::kill_agent(self.cluster, host, Crash::KeepAll);
            node::start_agent(self.cluster, host);
            self.chaos.release(&[host]);
        }
    }

    /// By a command, or on an empty disk. Once that is refused, the server is brought back.
    async fn start_a_second_cluster(&self, command: Option<Command>) -> Result<(), BoxError> {
        let Self { cluster, host, others, .. } = *self;
        let backup = self.back_up().await?;
        server::stop(cluster, host);
        cluster.clock.sleep(ELECTION).await;
        let ran = match command {
            Some(command) => self.run(command, backup).await,
            None => Ok(remove_dir(&data_dir(cluster, host))?),
        };
        if let Err(error) = ran {
            self.expect_refusal(&error.to_string(), "still works at")?;
        } else {
            cluster.state().server(host).joins = None;
            let reason = if command.is_some() { "already works at" } else { "founds no cluster" };
            self.start_in_vain(host, reason).await?;
            self.remove_member().await;
            cluster.state().server(host).joins = Some(others[0]);
        }
        server::start(cluster, host);
        Ok(())
    }

    async fn start_a_copy(&self) -> Result<(), BoxError> {
        let Self { cluster, host, .. } = *self;
        server::stop(cluster, host);
        copy_dir(&data_dir(cluster, host), &data_dir(cluster, SPARE))?;
        server::start(cluster, host);
        cluster.wait_for(|state| state.has_all_servers().is_ok()).await;
        self.start_in_vain(SPARE, "is a copy of its own").await
    }

    /// Once that is refused, the server gets its present disk back.
    async fn start_an_old_disk(&self) -> Result<(), BoxError> {
        let Self { cluster, host, .. } = *self;
        let dir = data_dir(cluster, host);
        let (old, present) = (dir.with_extension("old"), dir.with_extension("present"));
        server::stop(cluster, host);
        copy_dir(&dir, &old)?;
        server::start(cluster, host);
        progress::demand(cluster, &SERVERS).await?;
        server::stop(cluster, host);
        copy_dir(&dir, &present)?;
        copy_dir(&old, &dir)?;
        self.start_in_vain(host, "cannot start: its data directory was rolled back").await?;
        copy_dir(&present, &dir)?;
        server::start(cluster, host);
        Ok(())
    }

    async fn start_in_vain(&self, host: Host, reason: &str) -> Result<(), BoxError> {
        let cluster = self.cluster;
        cluster.state().server(host).failure = None;
        server::start(cluster, host);
        timeout(
            &*cluster.clock,
            STEP,
            cluster.wait_for(|state| state.servers[&host].failure.is_some()),
        )
        .await;
        let failure =
            cluster.state().server(host).failure.take().ok_or("the server is not refused")?;
        // Its restarts must not serve either.
        cluster.clock.sleep(ELECTION).await;
        server::stop(cluster, host);
        self.expect_refusal(&failure, reason)
    }

    fn expect_refusal(&self, error: &str, reason: &str) -> Result<(), BoxError> {
        self.cluster.state().counts.refusals += 1;
        if error.contains(reason) {
            Ok(())
        } else {
            Err(format!("not refused with {reason:?}: {error}").into())
        }
    }

    async fn remove_member(&self) {
        let (cluster, asked) = (self.cluster, self.others[0]);
        while cluster.state().voters(asked) != self.others.len() {
            let (name, clock) = (server::name(self.host), cluster.control.clock(asked));
            let removed = request(cluster, (Host::HARNESS, asked), move |api| async move {
                let members = Membership::new(api.running.clone(), &api.launcher, clock);
                members.remove(&name).await
            });
            let removed = removed.await;
            cluster.state().note(&format!("the operator removes {:?}: {removed:?}", self.host));
            cluster.clock.sleep(Duration::from_secs(1)).await;
        }
    }

    async fn back_up(&self) -> Result<PathBuf, BoxError> {
        let path =
            self.cluster.scratch.join(format!("{}.backup", self.cluster.control.now().as_millis()));
        request(self.cluster, (Host::HARNESS, self.others[0]), move |api| async move {
            raft_member(&api.running, "saved")?.backup(path.clone()).await?;
            Ok::<_, BoxError>(path)
        })
        .await?
    }

    /// Runs a command in a process of its own.
    async fn run(&self, command: Command, backup: PathBuf) -> Result<(), BoxError> {
        let Self { cluster, host, .. } = *self;
        if command == Command::Restore {
            remove_dir(&data_dir(cluster, host))?;
        }
        let launcher = server::launcher(cluster, host);
        let process = cluster.control.spawn_on(host, async move {
            match command {
                Command::Restore => launcher.restore(&backup).await,
                Command::RestoreInPlace => launcher.restore_in_place(&backup).await,
                Command::ForceNewCluster => launcher.force_new_cluster().await,
            }
        });
        let outcome = process.await.or(Err("the command has panicked"))?;
        server::stop(cluster, host);
        Ok(outcome?)
    }

    async fn pause(&self) {
        self.cluster.clock.sleep(self.cluster.random.up_to(STEP)).await;
    }
}
