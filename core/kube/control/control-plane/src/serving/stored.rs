//! Data that all processes of a cluster share, such as keys. It is in the store, outside the part that the API can
//! read.

use quorate_resources::{Error, Objects};
use quorate_seams::Seams;
use quorate_server::pki::{Authority, PkiError};
use quorate_store::{Compare, RangeRequest, Txn};
use quorate_types::Revision;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Reads the value at a key, and the revision at which it was written. If there is none, creates it first.
pub(crate) async fn read_or_make<T: Serialize + DeserializeOwned>(
    objects: &Objects,
    key: &'static str,
    make: impl Fn(&Seams) -> Result<T, PkiError>,
) -> Result<(T, Revision), Error> {
    let store = objects.store();
    loop {
        let found = store.range(RangeRequest::key(key)).await?;
        if let Some(kv) = found.kvs.first() {
            let read = serde_json::from_slice(&kv.value).map_err(|error| malformed(key, error))?;
            return Ok((read, kv.mod_revision));
        }
        let made = make(objects.seams()).map_err(|error| malformed(key, error))?;
        let made = serde_json::to_vec(&made).map_err(|error| malformed(key, error))?;
        match store.txn(Txn::put(key, made).when(Compare::absent(key))).await {
            Err(error) if !error.is_transient() => return Err(error.into()),
            // It was written, or another process was faster, or the outcome is unknown: read it again.
            _ => {}
        }
    }
}

/// Renews the certificate of the authority in the value at a key, if there is one and its dates do not fit. The value
/// has the fields `authority` and `authority_key`.
pub(crate) async fn renew_authority(objects: &Objects, key: &'static str) -> Result<(), Error> {
    let found = objects.store().range(RangeRequest::key(key)).await?;
    let Some(kv) = found.kvs.first() else { return Ok(()) };
    let mut value: Value =
        serde_json::from_slice(&kv.value).map_err(|error| malformed(key, error))?;
    let text = |field: &str| value[field].as_str().unwrap_or_default();
    let renewed = Authority::from_pem(text("authority"), text("authority_key"))
        .and_then(|authority| authority.renewed(objects.seams().clock.wall()));
    if let Some(renewed) = renewed.map_err(|error| malformed(key, error))? {
        value["authority"] = renewed.certificate().into();
        // If the comparison fails, another server was faster.
        let unchanged = Compare::mod_revision(key, kv.mod_revision);
        objects.store().txn(Txn::put(key, value.to_string()).when(unchanged)).await?;
    }
    Ok(())
}

/// The error for a value that cannot be decoded or created.
pub(crate) fn malformed(key: &str, error: impl ToString) -> Error {
    Error::Malformed { what: key.to_owned(), message: error.to_string() }
}
