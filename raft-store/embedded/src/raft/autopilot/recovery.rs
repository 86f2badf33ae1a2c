//! Makes a stopped instance the only voter of a new incarnation.

use super::context::Context;
use super::state::{Lineage, State, random_id};
use super::{Autopilot, AutopilotSettings};
use crate::raft::recovery::{back_up_stopped, restore_alone};
use crate::raft::staging::Staging;
use crate::{Error, MemberSettings};
use quorate_macros::boxed;
use quorate_types::{ClusterId, MemberId, Revision};
use std::path::Path;

impl Autopilot {
    /// Restores a backup into the locked directory of a stopped instance, which must have no member. At its next start,
    /// the instance is the only voter of a new incarnation, which the other instances join.
    ///
    /// # Errors
    /// [`Error::Refused`] if a member of the cluster still runs. After any error, nothing has changed.
    #[boxed]
    pub async fn restore(
        own: &AutopilotSettings,
        settings: &MemberSettings,
        backup: &Path,
    ) -> Result<(), Error> {
        if settings.seams.disk.exists(&settings.layout.only_member()) {
            let reason = "contains a store, which may be newer than the backup: to go on with it, force a new cluster; \
                          to go back to the backup, move the directory away";
            return Err(Error::Layout {
                path: settings.layout.root().into(),
                reason: reason.to_owned(),
            });
        }
        recover(own, settings, Some(backup)).await
    }

    /// As [`Self::restore`], with all that the instance's own member has in place of a backup.
    #[boxed]
    pub async fn force_new_cluster(
        own: &AutopilotSettings,
        settings: &MemberSettings,
    ) -> Result<(), Error> {
        recover(own, settings, None).await
    }
}

/// Replaces the store in one step, and sets the former one aside.
pub(super) async fn recover(
    own: &AutopilotSettings,
    settings: &MemberSettings,
    backup: Option<&Path>,
) -> Result<(), Error> {
    let context = Context::open(own.clone(), settings.clone()).await?;
    let latest = latest_beginning(&context).await;
    context.close().await;
    let latest = latest?;
    let address = &context.own.address;
    let staging = Staging::begin(settings).await?;
    let scratch = staging.scratch()?;
    let backup = match backup {
        Some(backup) => backup.to_owned(),
        None => {
            let (cluster, id) = complete_member(&context)?;
            back_up_stopped(
                settings,
                context.member_options(cluster, id),
                address.clone(),
                &scratch,
            )
            .await?
        }
    };
    let cluster = ClusterId(random_id(&settings.seams));
    let id = MemberId(random_id(&settings.seams));
    let first = restore_alone(
        &staging,
        &backup,
        &context.member_options(cluster, id),
        address.clone(),
        latest,
    )
    .await?;
    let lineage = Some(Lineage { cluster, began: first, is_restored: true });
    State { lineage, member: Some(id), has_log: true, is_incomplete: false, ..context.state() }
        .write(&staging.settings)?;
    drop(scratch);
    staging.commit()
}

/// The member in the directory, unless it has never caught up, or is known to be removed or superseded.
fn complete_member(context: &Context) -> Result<(ClusterId, MemberId), Error> {
    let state = context.state();
    match context.stored_member()? {
        Some((cluster, id)) if state.member == Some(id) && !state.is_incomplete => {
            Ok((cluster, id))
        }
        _ => {
            let reason = "has no complete copy of the store: force the new cluster on an instance that was a voter";
            Err(Error::Layout {
                path: context.settings.layout.root().into(),
                reason: reason.to_owned(),
            })
        }
    }
}

/// The beginning of the latest lineage that any instance knows. Fails if a member runs: it may have a majority, or
/// get one back.
async fn latest_beginning(context: &Context) -> Result<Revision, Error> {
    let greetings: Vec<_> = context.search().await.into_iter().flatten().collect();
    if let Some(running) = greetings.iter().find(|it| it.member.is_some()) {
        let reason = format!(
            "a member of the cluster still runs at {}, and this could make two clusters: to bring this instance back, \
             just start it; to go on from here instead, stop all voters and standbys first",
            running.address
        );
        return Err(Error::Refused { reason });
    }
    let lineages = greetings.iter().filter_map(|it| it.lineage).chain(context.lineage());
    Ok(lineages.map(|it| it.began).max().unwrap_or_default())
}
