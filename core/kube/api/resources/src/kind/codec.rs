//! What JSON means to the Rust type of a kind.
//!
//! Invariants: a typed value is converted to an object that is read back as that value, or is refused. Nothing here changes
//! what an object is decoded to.

mod ignored;
mod nulls;
mod unchanged;

pub(crate) use ignored::{has_field, refuse_ignored};
pub(crate) use nulls::{drop_meaningless_nulls, has_nulls, restore_nulls, retain_nulls};
pub(crate) use unchanged::keep_numbers;

use crate::object::decode;
use crate::{Error, FieldError, FieldReason, Kind, KindInfo, Object};
use quorate_codec::json::Tree;
use quorate_seams::sync::Mutex;
use serde::Serialize;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

type Fields = Map<String, Value>;

/// Decodes an object, and returns the body that its type writes. Bodies for which that is equal mean the same.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Codec(fn(&Object) -> Result<Fields, FieldError>);

/// The codecs of types, by the address of their [`KindInfo::check`]. A new field in that struct would break programs.
static CODECS: Mutex<BTreeMap<usize, Codec>> = Mutex::new(BTreeMap::new());

impl Codec {
    /// `None` for Kubernetes' types, for whose hundreds of structs no code is generated.
    pub(crate) fn of<K: Kind>() -> Option<Self> {
        if K::IS_KUBERNETES_TYPE {
            return None;
        }
        Some(Self(|object| match read::<K>(object)?.to_value() {
            Value::Object(body) => Ok(body),
            _ => Ok(Fields::new()),
        }))
    }

    /// Notes that a kind was made from this type.
    pub(crate) fn register<K: Kind>(info: &KindInfo) {
        CODECS.lock().extend(Self::of::<K>().map(|codec| (info.check as usize, codec)));
    }

    /// The codec of a kind that is a Rust type of the application.
    pub(crate) fn registered(info: &KindInfo) -> Option<Self> {
        info.evolves().then(|| CODECS.lock().get(&(info.check as usize)).copied()).flatten()
    }

    fn meaning(self, object: &Object) -> Result<Fields, FieldError> {
        (self.0)(object)
    }
}

/// Converts a typed value.
pub(crate) fn encode<K: Kind>(value: &K) -> Result<Object, Error> {
    if K::IS_KUBERNETES_TYPE {
        return object_of::<K>(serde_json::to_value(value).map_err(malformed::<K>)?);
    }
    let written = Tree::of(value).map_err(malformed::<K>)?;
    let object = object_of::<K>(written.to_value())?;
    let checked = match read::<K>(&object) {
        Ok(read) => body(written).check_read_as(&read),
        // The kind may have a default for it.
        Err(fault) if fault.reason == FieldReason::Required => written.check_maybe_read_as(None),
        Err(fault) => return Err(Error::invalid(&object, vec![fault])),
    };
    checked.map_err(|error| Error::invalid(&object, vec![fault(error)]))?;
    Ok(object)
}

/// Converts a value that nobody has asked to store, such as the result of a conversion while an object is read.
pub(crate) fn encode_unchecked<K: Kind>(value: &K) -> Result<Object, Error> {
    object_of::<K>(Tree::of(value).map_err(malformed::<K>)?.to_value())
}

/// The JSON of a new status for an object of the kind `K`. The status may have any type.
pub(crate) fn encode_status<K: Kind>(
    object: &Object,
    status: &impl Serialize,
) -> Result<Value, Error> {
    if K::IS_KUBERNETES_TYPE {
        return serde_json::to_value(status).map_err(malformed::<K>);
    }
    let refused = |mut error: quorate_codec::json::Error| {
        let is_field = !error.path.is_empty() && !error.path.starts_with('[');
        error.path.insert_str(0, if is_field { "status." } else { "status" });
        Error::invalid(object, vec![fault(error)])
    };
    let written = Tree::of(status).map_err(refused)?;
    let mut next = object.with_body(object.body.clone());
    next.body.insert("status".to_owned(), written.to_value());
    let read = read::<K>(&next).ok().and_then(|mut body| body.remove("status"));
    written.check_maybe_read_as(read.as_ref()).map_err(refused)?;
    Ok(next.body.remove("status").unwrap_or_default())
}

/// The body of the value that an object is decoded to.
fn read<K: Kind>(object: &Object) -> Result<Tree, FieldError> {
    let value: K = decode::object(object, decode::Fields::AnyAllowed)?;
    Tree::of(&value).map(body).map_err(fault)
}

fn body(mut object: Tree) -> Tree {
    for name in ["apiVersion", "kind", "metadata"] {
        object.remove(name);
    }
    object
}

fn object_of<K: Kind>(json: Value) -> Result<Object, Error> {
    let Value::Object(mut map) = json else {
        return Err(malformed::<K>("does not serialise to a JSON object"));
    };
    map.entry("apiVersion").or_insert_with(|| K::api_version().into());
    map.entry("kind").or_insert_with(|| K::KIND.into());
    Object::try_from(map).map_err(malformed::<K>)
}

fn malformed<K: Kind>(reason: impl ToString) -> Error {
    Error::Malformed { what: K::KIND.to_owned(), message: reason.to_string() }
}

fn fault(error: quorate_codec::json::Error) -> FieldError {
    FieldError::invalid(error.path, error.message)
}
