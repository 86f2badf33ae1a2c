//! Reads for admission. The local member serves them without a round trip, because they are needed
//! for every new object. So they may miss what was stored a moment ago.

use quorate_resources::{Error, Excerpt, Object, Objects, decode_stored, decode_unmanaged};
use quorate_store::{KeyRange, RangeRequest};
use quorate_types::{GroupKind, ObjectKey};
use std::sync::Arc;

/// All objects of a kind, in one namespace or all; empty if the kind is not registered.
pub(crate) async fn list(
    objects: &Objects,
    kind: GroupKind,
    namespace: Option<&str>,
) -> Result<Vec<Object>, Error> {
    let Some(info) = objects.registry().kind(&kind) else { return Ok(Vec::new()) };
    let found = objects.read_local(info, objects.key_range(&kind, namespace)?).await?;
    found.kvs.iter().map(decode_stored).collect()
}

/// The objects of a cluster-scoped kind whose JSON contains this text. Others are not decoded.
pub(crate) async fn list_with(
    objects: &Objects,
    kind: GroupKind,
    text: &str,
) -> Result<Vec<Object>, Error> {
    let Some(info) = objects.registry().kind(&kind) else { return Ok(Vec::new()) };
    let found = objects.read_local(info, KeyRange::prefix(info.storage_prefix())).await?;
    found.kvs.iter().filter(|kv| !lacks_text(&kv.value, text)).map(decode_stored).collect()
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
        let mut found = objects.read_local(info, KeyRange::Key(key.clone().into())).await?;
        if found.kvs.is_empty() && !optional {
            found = objects.store().range(RangeRequest::key(key.clone())).await?.into();
        }
        found.kvs.first().map(|kv| decode_unmanaged(kv, Excerpt::Whole)).transpose()
    };
    objects.read_once(&format!("{key} {optional}"), read).await
}

/// The metadata of an object, if the local member has it and its JSON contains this text. It is read once for all
/// objects that are prepared together.
pub(crate) async fn metadata_with(
    objects: &Objects,
    kind: &GroupKind,
    key: &ObjectKey,
    text: &str,
) -> Result<Arc<Option<Object>>, Error> {
    let Some(info) = objects.registry().kind(kind) else { return Ok(Arc::new(None)) };
    let key = info.storage_key(key);
    let read = async {
        let found = objects.read_local(info, KeyRange::Key(key.clone().into())).await?;
        let found = found.kvs.first().filter(|kv| !lacks_text(&kv.value, text));
        found.map(|kv| decode_unmanaged(kv, Excerpt::Nothing)).transpose()
    };
    objects.read_once(&format!("{key} with {text}"), read).await
}

fn lacks_text(json: &[u8], text: &str) -> bool {
    str::from_utf8(json).is_ok_and(|json| !json.contains(text))
}
