//! Salvages the store in a data directory, whichever kind of cluster has written it.

use crate::{Error, MemberSettings};
use quorate_member::{SalvageOptions, SalvageReport, Salvaged};
use quorate_types::MemberId;
use std::path::Path;

/// Writes what can be read of a stopped store to a new backup. Of several members in one directory,
/// it prefers those that have lost no current data, and takes the one with the latest revision.
pub async fn salvage(settings: &MemberSettings, backup: &Path) -> Result<SalvageReport, Error> {
    let MemberSettings { layout, machines, seams, .. } = settings;
    let refuse = |reason: String| Error::Layout { path: layout.root().to_owned(), reason };
    let rank = |it: &Salvaged| (it.report().has_all_current_data(), it.report().revision);
    let ids = seams.disk.list(&layout.root().join("members")).unwrap_or_default();
    let ids = ids.iter().filter_map(|id| id.parse().ok().map(MemberId));
    let mut dirs: Vec<_> = ids.map(|id| layout.member(id)).collect();
    if seams.disk.exists(&layout.only_member()) {
        dirs = vec![layout.only_member()];
    }
    let mut best = None;
    let mut failure = "contains no member".to_owned();
    for dir in dirs {
        let options = machines.install_for_salvage(SalvageOptions::new(&dir, backup));
        match quorate_member::salvage(options, seams.clone()).await {
            Ok(found) => best = best.into_iter().chain([found]).max_by_key(rank),
            Err(error) => {
                tracing::warn!(%error, "cannot salvage {}", dir.display());
                failure = error.to_string();
            }
        }
    }
    let best = best.ok_or_else(|| refuse(failure))?;
    best.write_backup().await.map_err(|error| refuse(error.to_string()))?;
    Ok(best.report().clone())
}
