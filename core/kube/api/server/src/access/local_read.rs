//! Reads for every request: served by this server's own member of the store, without waiting for others.

use quorate_resources::{Error, GroupKind, Object, ObjectKey, Objects, decode_stored};
use quorate_store::{Consistency, RangeRequest};

/// An object of the core group in this server's member of the store; `None` if there is none, or no such kind.
pub(super) async fn get_local(
    objects: &Objects,
    kind: &str,
    key: &ObjectKey,
) -> Result<Option<Object>, Error> {
    let Some(info) = objects.registry().kind(&GroupKind::new("", kind)) else { return Ok(None) };
    let mut request = RangeRequest::key(info.storage_key(key));
    request.consistency = Consistency::Serializable;
    let found = objects.store().range(request).await?;
    found.kvs.first().map(decode_stored).transpose()
}
