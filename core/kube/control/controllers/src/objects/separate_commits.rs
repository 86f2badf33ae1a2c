//! Commits many independent changes, so that a rejected change does not block the others.

use quorate_reconcile::{Context, Error};
use quorate_resources::{Change, Object};

/// Commits the changes in as few transactions as possible. Deleting an object that is already gone
/// succeeds.
///
/// # Errors
/// One of the changes was rejected; all others were made. Of several errors, one due to an outdated
/// snapshot is returned only if there is no other.
pub(crate) async fn commit_separately(cx: &Context, changes: Vec<Change>) -> Result<(), Error> {
    committed_objects(cx, changes).await.map(drop)
}

/// Like [`commit_separately`], but returns the objects as they are after the changes, without
/// deleted ones.
///
/// # Errors
/// As for [`commit_separately`].
pub(crate) async fn committed_objects(
    cx: &Context,
    changes: Vec<Change>,
) -> Result<Vec<Object>, Error> {
    if changes.is_empty() {
        return Ok(Vec::new());
    }
    let deletes: Vec<bool> =
        changes.iter().map(|change| matches!(change, Change::Delete { .. })).collect();
    let groups = changes.into_iter().map(|change| vec![change]).collect();
    let (mut objects, mut worst) = (Vec::new(), None::<Error>);
    for (result, deletes) in cx.commit_each(groups).await?.into_iter().zip(deletes) {
        match result {
            Ok(committed) => objects.extend(committed.objects.into_iter().flatten()),
            Err(error) if deletes && is_not_found(&error) => {}
            Err(error) => {
                if worst.as_ref().is_none_or(|worst| worst.is_stale() && !error.is_stale()) {
                    worst = Some(error);
                }
            }
        }
    }
    worst.map_or(Ok(objects), Err)
}

/// Whether the error is that the changed object does not exist.
pub(crate) fn is_not_found(error: &Error) -> bool {
    matches!(error, Error::Object(error) if error.is_not_found())
}
