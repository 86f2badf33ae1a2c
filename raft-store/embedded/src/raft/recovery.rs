//! Builds the only member of a new cluster, from a backup or from what another member has left.

use super::member::DurableMember;
use super::server::first_revision;
use super::staging::Staging;
use crate::layout::io;
use crate::scratch::ScratchDir;
use crate::{Error, MemberSettings, RunningMember};
use quorate_member::net::PeerAuthority;
use quorate_member::{
    ClusterMember, MemberOptions, PeerSockets, Restore, Role, force_new_cluster, restore_on,
};
use quorate_seams::{WallTime, spawn_blocking};
use quorate_types::Revision;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// How long a member that is alone may take to apply its log.
const REPLAY_TIMEOUT: Duration = Duration::from_secs(600);

/// Restores a backup for the member with these options. Returns its first revision, which is later than `after`.
pub(super) async fn restore_alone(
    staging: &Staging,
    backup: &Path,
    options: &MemberOptions,
    address: String,
    after: Revision,
) -> Result<Revision, Error> {
    let MemberSettings { layout, seams, platform, .. } = &staging.settings;
    let MemberOptions { cluster, id, log, .. } = *options;
    let now = seams.clock.wall();
    let first = move |backup| first_revision(after.max(backup), now);
    let to =
        Restore { cluster, id, members: vec![ClusterMember::new(id, address, Role::Voter)], log };
    let paths = (backup.to_owned(), layout.only_member());
    let restored = restore_on(platform.clone(), paths, first, to, seams.clone()).await;
    restored.map_err(|error| Error::member(id, error))
}

/// Makes a backup of all that a stopped member has, including what it does not know to be committed. The member's
/// directory is not changed.
pub(super) async fn back_up_stopped(
    settings: &MemberSettings,
    mut options: MemberOptions,
    address: String,
    scratch: &ScratchDir,
) -> Result<PathBuf, Error> {
    let id = options.id;
    let copy = ScratchDir::new(scratch.path().join("member"))?;
    let from = std::mem::replace(&mut options.data_dir, copy.path().to_owned());
    let to = copy.path().to_owned();
    let copied = spawn_blocking(move || copy_dir(&from, &to)).await;
    let copied = copied.unwrap_or_else(|| Err(std::io::Error::other("copying panicked")));
    copied.map_err(|source| io(copy.path(), source))?;

    // No other member knows this port.
    options.listen = (Ipv4Addr::LOCALHOST, 0).into();
    options.sockets = Some(private_sockets(settings).map_err(|error| Error::member(id, error))?);
    let forced = force_new_cluster(options.clone(), address, settings.seams.clone()).await;
    forced.map_err(|error| Error::member(id, error))?;
    let alone = DurableMember::start(options, settings).await?;
    let backup = scratch.path().join("backup");
    let saved = async {
        alone.member.wait_ready(REPLAY_TIMEOUT).await?;
        alone.member.backup(&backup).await.map_err(|error| Error::member(id, error))
    };
    let saved = saved.await;
    alone.kill().await;
    saved.map(|_| backup)
}

/// A port on loopback, with an authority that nobody else has.
fn private_sockets(
    settings: &MemberSettings,
) -> Result<PeerSockets, Box<dyn std::error::Error + Send + Sync>> {
    let listen = vec!["https://127.0.0.1:0".parse()?];
    if settings.platform.is_some() {
        // A simulation opens no socket, and so needs no TLS provider.
        return Ok(PeerSockets::new(listen, None, None));
    }
    let authority = PeerAuthority::generate()?;
    let expires = WallTime(settings.seams.clock.wall().0 + REPLAY_TIMEOUT);
    let (server, client) = authority.issue(&authority.certificate, expires)?;
    Ok(PeerSockets::new(listen, Some(server), Some(client)))
}

fn copy_dir(from: &Path, to: &Path) -> std::io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        match (from.join(&name), to.join(&name)) {
            (from, to) if from.is_dir() => copy_dir(&from, &to)?,
            (from, to) => drop(fs::copy(from, to)?),
        }
    }
    Ok(())
}
