//! Turns the directory of a cluster in one process into that of a member which can have peers elsewhere.
//!
//! Invariant: after a crash at any step, the next call goes on, and no release takes the directory for a new one.

use super::LocalLauncher;
use super::member::DurableMember;
use super::staging::rename;
use crate::{Error, Identity, MemberLauncher, MemberSettings, RunningMember};
use futures::future::join_all;
use quorate_types::MemberId;
use std::net::Ipv4Addr;
use std::time::Duration;

/// The member that remains.
pub(super) const FIRST: MemberId = MemberId(1);
/// How long it may take to find a leader and catch up with it.
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// Does nothing if the directory is new, or has that form already. `joins`: the member is to join another cluster.
pub(super) async fn convert(settings: &MemberSettings, joins: bool) -> Result<(), Error> {
    let MemberSettings { layout, seams, .. } = settings;
    let (disk, root) = (&*seams.disk, layout.root());
    if disk.exists(&layout.file()) {
        let refuse = |reason: &str| Err(Error::Layout { path: root.into(), reason: reason.into() });
        if joins {
            return refuse(
                "contains a cluster of its own, which cannot be merged into another: join with an empty directory",
            );
        }
        let identity: Identity = layout.mirrored_file().read(seams)?;
        // The same checks as at a start in one process.
        layout.read(seams, identity.members)?;
        layout.check_not_in_use(&*seams.clock).await?;
        if !identity.former_ranges().is_empty() || !disk.exists(&layout.member(FIRST)) {
            return refuse(
                "contains a cluster whose last start was interrupted: start it once as before",
            );
        }
        if identity.members > 1 {
            reduce_to_first(identity, settings).await?;
        }
        rename(seams, &layout.file(), &layout.former_file())?;
    }
    if disk.exists(&layout.former_file()) && disk.exists(&layout.member(FIRST)) {
        rename(seams, &layout.member(FIRST), &layout.only_member())?;
        tracing::info!("the cluster of this process can now have servers on other machines");
    }
    Ok(())
}

/// Removes all members but the first, which has every committed write once it is ready.
async fn reduce_to_first(identity: Identity, settings: &MemberSettings) -> Result<(), Error> {
    let octet = identity.range();
    let host = |number: u8| Ipv4Addr::new(127, octet, 0, number.saturating_add(1));
    let launcher = LocalLauncher::new(identity, host, settings.clone());
    let started = join_all(launcher.ids().into_iter().map(|id| launcher.start_member(id))).await;
    let members = started.into_iter().collect::<Result<Vec<_>, _>>()?;
    let mut outcome = remove_others(&members[0]).await;
    for member in &members {
        outcome = outcome.and(member.shut_down().await);
    }
    outcome
}

async fn remove_others(first: &DurableMember) -> Result<(), Error> {
    let member = &first.member;
    member.wait_ready(READY_TIMEOUT).await?;
    for other in member.members().into_iter().filter(|other| other.id != FIRST) {
        let removed = member.remove(other.id).await;
        member.wait_ready(READY_TIMEOUT).await?;
        // A leader that is removed cannot answer if the last voter has taken over before the commit.
        if member.members().iter().any(|left| left.id == other.id) {
            removed.map_err(|error| Error::member(other.id, error))?;
        }
    }
    Ok(())
}
