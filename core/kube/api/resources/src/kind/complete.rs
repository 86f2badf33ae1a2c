//! Gives an object from a writer its stored form, with its defaults. Pure.

use super::codec::{self, Codec};
use super::validate;
use crate::object::{metadata, nesting};
use crate::{Error, FieldError, FieldReason, KindInfo, Object, canonical};
use serde_json::Map;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Converts an object from a user to its stored form: removes what is not stored, and sets
/// defaults. Fails for unknown fields and wrong types.
pub(crate) fn complete(info: &KindInfo, object: &mut Object) -> Result<(), Error> {
    complete_after(info, object, None)
}

/// Like [`complete`], for an object that may replace another one.
pub(crate) fn complete_after(
    info: &KindInfo,
    object: &mut Object,
    old: Option<&Object>,
) -> Result<(), Error> {
    complete_head(info, object);
    // First, because decoding a recursive type, such as a schema, takes much stack for each level.
    nesting::check(object)?;
    if let Some(fault) = read(info, object, old) {
        return Err(Error::invalid(object, vec![fault]));
    }
    let Err(mut fault) = (info.check)(object) else {
        info.fill(object);
        return Ok(());
    };
    if fault.reason == FieldReason::Invalid && info.message(object).is_some() {
        // Such as bad base64, or a number that is too large: Kubernetes cannot decode these either.
        fault.reason = FieldReason::Type;
    }
    *object = filled(info, object, fault).map_err(|fault| Error::invalid(object, vec![fault]))?;
    Ok(())
}

/// What every stored object has, whatever its kind.
fn complete_head(info: &KindInfo, object: &mut Object) {
    if !info.needs_webhook(object) {
        object.api_version = info.api_version();
    }
    drop_transient(object);
}

pub(crate) fn drop_transient(object: &mut Object) {
    for name in metadata::TRANSIENT_FIELDS {
        object.metadata.other.remove(*name);
    }
}

/// Like [`complete`], for a stored object with a new status. Usually it is enough to check the
/// status by itself, which saves time: most writes are the status updates of agents.
pub(crate) fn complete_status(
    info: &KindInfo,
    object: &mut Object,
    old: &Object,
) -> Result<(), Error> {
    if info.evolves() && codec::has_nulls(&object.body) {
        // Only the whole object can be decoded, to see which of them are values.
        return complete_after(info, object, Some(old));
    }
    complete_head(info, object);
    let (api_version, kind) = (object.api_version.clone(), object.kind.clone());
    let mut alone = Object { api_version, kind, ..Object::default() };
    alone.body.extend(object.body.remove_entry("status"));
    let is_fine = read(info, &mut alone, None).is_none() && (info.check)(&alone).is_ok();
    object.body.append(&mut alone.body);
    if !is_fine {
        // The type requires more than a status, or the status is invalid.
        return complete_after(info, object, Some(old));
    }
    let Some(message) = info.message(object) else {
        info.fill(object);
        return Ok(());
    };
    (info.default)(object);
    canonical::complete_status(message, object.body.entry("status").or_insert(Map::new().into()));
    Ok(())
}

/// The object with its defaults, if these contain every required field that is missing. Otherwise its error.
fn filled(info: &KindInfo, object: &Object, fault: FieldError) -> Result<Object, FieldError> {
    if fault.reason != FieldReason::Required {
        return Err(fault);
    }
    let mut filled = object.clone();
    // The function that sets the defaults may rely on the missing field, and panic.
    let outcome = catch_unwind(AssertUnwindSafe(|| info.fill(&mut filled)));
    outcome.map_err(|_| fault)?;
    (info.check)(&filled)?;
    Ok(filled)
}

/// Removes what stands for a missing field: nulls that are no values, and zeros in built-in
/// kinds. Returns the first value that cannot be read, unless `old` was stored with it.
pub(crate) fn read(
    info: &KindInfo,
    object: &mut Object,
    old: Option<&Object>,
) -> Option<FieldError> {
    let Some(message) = info.message(object) else {
        if !info.keeps_nulls() {
            codec::drop_meaningless_nulls(Codec::registered(info), Some(info), object);
        }
        return None;
    };
    let mut faults = canonical::read(message, object);
    if let Some(old) = old.filter(|_| !faults.is_empty()) {
        validate::ratchet(&mut faults, &canonical::read(message, &mut old.clone()));
    }
    faults.into_iter().next()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{object, site_definition};
    use crate::{Kind, ObjectKey};
    use serde::{Deserialize, Serialize};
    use serde_json::{Value, json};

    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Backup {
        spec: BackupSpec,
    }

    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct BackupSpec {
        volume: String,
        hours: u32,
        copies: u32,
    }

    impl Kind for Backup {
        const GROUP: &'static str = "example.com";
        const VERSION: &'static str = "v1";
        const KIND: &'static str = "Backup";
        const PLURAL: &'static str = "backups";
        const NAMESPACED: bool = false;
    }

    /// A kind whose type requires two fields with defaults: one from the schema, one from the function.
    fn kind() -> KindInfo {
        let copies = json!({ "type": "integer", "default": 2 });
        let spec = json!({ "type": "object", "properties": { "copies": copies } });
        let default = |object: &mut Object| {
            let spec = object.body.get_mut("spec").and_then(Value::as_object_mut);
            spec.expect("its type requires it").entry("hours").or_insert(json!(24));
        };
        KindInfo { default, ..KindInfo::of::<Backup>() }
            .with_schema(json!({ "type": "object", "properties": { "spec": spec } }))
    }

    fn completed(spec: &Value) -> Result<Value, FieldError> {
        let mut backup = Object::new::<Backup>(ObjectKey::cluster("a"));
        backup.body.insert("spec".to_owned(), spec.clone());
        match complete(&kind(), &mut backup) {
            Ok(()) => Ok(backup.body["spec"].clone()),
            Err(error) => Err(error.causes()[0].clone()),
        }
    }

    #[test]
    fn required_fields_may_come_from_defaults() {
        let daily = json!({ "volume": "a", "hours": 24, "copies": 2 });
        assert_eq!(completed(&json!({ "volume": "a" })), Ok(daily.clone()));
        assert_eq!(completed(&json!({ "volume": "a", "copies": null })), Ok(daily));
        let own = json!({ "volume": "a", "hours": 1, "copies": 1 });
        assert_eq!(completed(&own), Ok(own));
    }

    /// A Helm release in Flux, for example, removes a value of its chart by setting it to null.
    #[test]
    fn a_null_that_a_definition_allows_is_a_value() {
        let text = |nullable| json!({ "type": "string", "default": "a", "nullable": nullable });
        let values = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
        let fields = json!({ "free": text(true), "set": text(false), "values": values });
        let spec = json!({ "type": "object", "properties": fields });
        let schema = json!({ "type": "object", "properties": { "spec": spec } });
        let info = crate::custom::define(&site_definition(&["v1"], &schema)).unwrap();
        let spec = json!({ "free": null, "set": null, "values": { "limits": null } });
        let mut release = object("example.com/v1", "Site", json!({ "spec": spec }));
        complete(&info, &mut release).unwrap();
        let expected = json!({ "free": null, "set": "a", "values": { "limits": null } });
        assert_eq!(release.body["spec"], expected);
    }

    #[test]
    fn required_fields_without_defaults_are_reported() {
        for (spec, path, words) in [
            (json!({ "hours": 1 }), "spec", "volume"),
            (json!({ "volume": "a", "hours": "x" }), "spec.hours", "u32"),
            (json!({ "volume": "a", "hour": 1 }), "spec.hour", "\"hours\""),
            (Value::Null, "", "spec"),
        ] {
            let fault = completed(&spec).unwrap_err();
            assert!(fault.path == path && fault.message.contains(words), "{spec}: {fault}");
        }
    }
}
