//! Reads for admission. The local member serves them without a round trip, because they are needed
//! for every new object. So they may miss what was stored a moment ago.

use quorate_resources::{Error, Object, Objects, PageRequest, decode_stored};
use quorate_store::{Consistency, RangeRequest};
use quorate_types::{GroupKind, ObjectKey};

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
    let has_text = |json: &[u8]| json.windows(text.len()).any(|part| part == text.as_bytes());
    found.kvs.iter().filter(|kv| has_text(&kv.value)).map(decode_stored).collect()
}

/// Whether an object exists. If the local member does not have it, a linearizable read checks
/// again. Objects of a kind that is not registered count as existing.
pub(crate) async fn exists(
    objects: &Objects,
    kind: &GroupKind,
    key: &ObjectKey,
) -> Result<bool, Error> {
    let Some(info) = objects.registry().kind(kind) else { return Ok(true) };
    for consistency in [Consistency::Serializable, Consistency::Linearizable] {
        let mut request = RangeRequest::key(info.storage_key(key)).keys_only();
        request.consistency = consistency;
        if !objects.store().range(request).await?.kvs.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}
