//! Reads for admission. The local member serves them without a round trip, because they are needed
//! for every new object. So they may miss what was stored a moment ago.

use quorate_resources::{Error, Object, Objects, PageRequest, decode_stored};
use quorate_store::{Consistency, RangeRequest};
use quorate_types::{GroupKind, ObjectKey};
use std::sync::Arc;

/// Page size of these reads. The store answers reads of this size inline; larger ones go to another
/// thread, which costs more than the read.
const PAGE_SIZE: usize = 100;

/// All objects of a kind, in one namespace or all; empty if the kind is not registered.
pub(crate) async fn list(
    objects: &Objects,
    kind: GroupKind,
    namespace: Option<&str>,
) -> Result<Vec<Object>, Error> {
    if objects.registry().kind(&kind).is_none() {
        return Ok(Vec::new());
    }
    let mut request = PageRequest::new(kind, namespace);
    (request.consistency, request.limit) = (Consistency::Serializable, PAGE_SIZE);
    let mut found = Vec::new();
    loop {
        let page = objects.page(request.clone()).await?;
        found.extend(page.items);
        let Some(next) = page.next else { return Ok(found) };
        (request.after, request.revision) = (Some(next), page.revision);
    }
}

/// The objects of a cluster-scoped kind whose JSON contains this text. Others are not decoded.
pub(crate) async fn list_with(
    objects: &Objects,
    kind: GroupKind,
    text: &str,
) -> Result<Vec<Object>, Error> {
    let Some(info) = objects.registry().kind(&kind) else { return Ok(Vec::new()) };
    let mut request = RangeRequest::prefix(info.storage_prefix()).limit(PAGE_SIZE);
    request.consistency = Consistency::Serializable;
    let found = objects.store().range(request).await?;
    if found.more {
        return list(objects, kind, None).await;
    }
    let has_text = |json: &[u8]| String::from_utf8_lossy(json).contains(text);
    found.kvs.iter().filter(|kv| has_text(&kv.value)).map(decode_stored).collect()
}

/// An object, if it exists and its kind is registered. Unless it is `optional`, a linearizable read checks again
/// if the local member does not have it. It is read once for all objects that are prepared together.
pub(crate) async fn get(
    objects: &Objects,
    kind: &GroupKind,
    key: &ObjectKey,
    optional: bool,
) -> Result<Arc<Option<Object>>, Error> {
    let Some(info) = objects.registry().kind(kind) else { return Ok(Arc::new(None)) };
    let key = info.storage_key(key);
    let read = async {
        let mut request = RangeRequest::key(key.clone());
        request.consistency = Consistency::Serializable;
        let mut found = objects.store().range(request).await?;
        if found.kvs.is_empty() && !optional {
            found = objects.store().range(RangeRequest::key(key.clone())).await?;
        }
        found.kvs.first().map(decode_stored).transpose()
    };
    objects.read_once(&format!("{key} {optional}"), read).await
}
