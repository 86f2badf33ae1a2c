//! Stored objects that do not fit the Rust type of their kind. Clients get them as they are, with a warning, so
//! that they can correct or delete them.

use crate::served::storage::Item;
use quorate_resources::{KindInfo, Metadata, Object};
use serde_json::Value;

/// The most objects that one response warns about.
const MAX_WARNINGS: usize = 10;

/// Adds a warning if an object cannot be decoded.
pub(super) fn warn(info: &KindInfo, item: &Item, warnings: &mut Vec<String>) {
    if !info.evolves() || warnings.len() == MAX_WARNINGS || item.is_current() {
        return;
    }
    if let Err(error) = item.decode().and_then(|object| info.check_decodable(&object)) {
        warnings.push(format!("stored {error}"));
    }
}

/// The live object with the metadata that a client has sent, if it cannot be decoded and nothing else differs.
pub(super) fn with_metadata(info: &KindInfo, live: &Object, sent: &Value) -> Option<Object> {
    info.check_decodable(live).err()?;
    let sent = Object::from_value(sent.clone()).ok().filter(|sent| sent.body == live.body)?;
    let metadata = Metadata { namespace: live.metadata.namespace.clone(), ..sent.metadata };
    Some(Object { metadata, ..live.clone() })
}
