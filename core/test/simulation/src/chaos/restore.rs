//! A restore as the manual describes it. The instances that do not vote keep running, with their grants.

use super::links;
use super::membership::{LASTING_SEED, STEP_TIMEOUT};
use crate::check::liveness::serving;
use crate::cluster::Cluster;
use crate::host::{self, Program, Started};
use crate::{Fault, Invariant, Violation};
use quorate_runtime::{Error, Result};
use quorate_seams::{Crash, Host};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Longer than any message is on its way, once the faults have ended.
const IN_FLIGHT: Duration = Duration::from_millis(600);

/// Tries to take a backup at some time during the faults.
pub(super) async fn back_up(cluster: &Cluster) {
    if cluster.plan.has(Fault::Restore) {
        cluster.sleep_up_to(cluster.settings.duration).await;
        // If it fails, the restore takes one first.
        let _ = ensure_backup(cluster).await;
    }
}

pub(crate) async fn restore(cluster: &Arc<Cluster>) -> Result<(), Violation> {
    let limit = cluster.settings.settle_timeout;
    let failed = |error: Error| Violation {
        invariant: Invariant::Recovery,
        message: format!("the cluster cannot be restored: {error}"),
    };
    cluster.retry(limit, async || ensure_backup(cluster).await).await.map_err(failed)?;
    let votes = cluster.started(LASTING_SEED).is_some_and(|it| it.instance.is_voter());
    let backup = if votes && cluster.one_in(3) { None } else { Some(backup_file(cluster)) };

    stop_members(cluster);
    cluster.clock.sleep(IN_FLIGHT).await;
    // An answer that was on its way may have made another instance a member.
    stop_members(cluster);
    cluster.journal.counts.lock().restores += 1;
    cluster.history.lock().supersede();
    cluster.owners.lock().forget_writes();
    cluster.application.restored();
    recover(cluster, backup).await.map_err(failed)?;

    // An owner that cannot hear of the restore works on until its lease ends.
    let running: Vec<Host> =
        cluster.hosts().into_iter().filter(|host| cluster.started(*host).is_some()).collect();
    let links = links::around(cluster, &running);
    links::set_cut(cluster, &links, true);
    host::restart(cluster, LASTING_SEED);
    cluster.retry(limit, async || serving(cluster, LASTING_SEED).map(drop)).await?;
    cluster.hosts().into_iter().for_each(|host| host::start(cluster, host));
    cluster.sleep_up_to(cluster.plan.lease).await;
    links::set_cut(cluster, &links, false);
    Ok(())
}

fn stop_members(cluster: &Cluster) {
    for host in cluster.hosts() {
        if host == LASTING_SEED || host::member_dir(cluster, host).exists() {
            host::kill(cluster, host, Crash::KeepAll);
        }
    }
}

async fn recover(cluster: &Arc<Cluster>, backup: Option<PathBuf>) -> Result<()> {
    if backup.is_some() {
        cluster.journal.log(LASTING_SEED, "restores the backup, with all members stopped");
        host::wipe(cluster, LASTING_SEED);
    } else {
        cluster.journal.log(LASTING_SEED, "forces a new cluster, with all members stopped");
    }
    let program = Program::new(cluster, LASTING_SEED);
    let command = cluster.control.spawn_on(LASTING_SEED, async move {
        match backup {
            Some(backup) => program.builder().offline().restore(backup).await.map(drop),
            None => program.builder().offline().force_new_cluster().await.map(drop),
        }
    });
    let outcome =
        quorate_seams::timeout(&*cluster.clock, cluster.settings.settle_timeout, command).await;
    outcome.ok_or("the command does not return")?.map_err(Error::other)?
}

async fn ensure_backup(cluster: &Cluster) -> Result<()> {
    let file = backup_file(cluster);
    if file.exists() {
        return Ok(());
    }
    let host = cluster.pick(&cluster.hosts());
    cluster.journal.log(host, "takes a backup");
    let back_up = |Started { instance, .. }| async move { instance.backup(file).await };
    cluster.on(host, STEP_TIMEOUT, back_up).await.ok_or("the backup does not return")?.map(drop)
}

fn backup_file(cluster: &Cluster) -> PathBuf {
    cluster.scratch.join("backup")
}
