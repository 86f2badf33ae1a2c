//! Stored objects that do not fit the Rust type of their kind. Clients get them as they are, with a warning, so
//! that they can correct or delete them.

use quorate_resources::{KindInfo, Metadata, Object};
use serde_json::Value;

/// The most objects that one response warns about.
const MAX_WARNINGS: usize = 10;

/// A warning for each of the objects that cannot be decoded.
pub(super) fn warnings(info: &KindInfo, objects: &[Object]) -> Vec<String> {
    if !info.evolves() {
        return Vec::new();
    }
    let errors = objects.iter().filter_map(|object| info.check_decodable(object).err());
    errors.take(MAX_WARNINGS).map(|error| format!("stored {error}")).collect()
}

/// The live object with the metadata that a client has sent, if it cannot be decoded and nothing else differs.
pub(super) fn with_metadata(info: &KindInfo, live: &Object, sent: &Value) -> Option<Object> {
    info.check_decodable(live).err()?;
    let sent = Object::from_value(sent.clone()).ok().filter(|sent| sent.body == live.body)?;
    let metadata = Metadata { namespace: live.metadata.namespace.clone(), ..sent.metadata };
    Some(Object { metadata, ..live.clone() })
}
