//! Converts between two versions of a kind, each of which is a Rust type.

use super::merge;
use crate::kind::codec::{self, Codec};
use crate::{Error, FieldError, FieldReason, Kind, KindInfo, Object, field};
use quorate_metrics::guard::Call;
use serde_json::{Map, Value};

type Convert = fn(&Object) -> Result<Object, Error>;

/// Another version of a kind.
#[derive(Clone, Debug)]
pub(crate) struct Conversion {
    /// The kind in the other version.
    pub(crate) info: KindInfo,
    /// Whether objects are stored in the other version.
    pub(crate) is_storage: bool,
    up: Convert,
    down: Convert,
    /// Gives an object of the kind's own version the form in which its type is serialized.
    normalize: Convert,
}

impl Conversion {
    pub(crate) fn new<K, Other>(is_storage: bool) -> Self
    where
        K: Kind + From<Other>,
        Other: Kind + From<K>,
    {
        Self {
            info: KindInfo { group: K::GROUP.to_owned(), ..KindInfo::of::<Other>() },
            is_storage,
            up: convert::<Other, K>,
            down: convert::<K, Other>,
            normalize: convert::<K, K>,
        }
    }

    /// Converts an object to the kind's own version.
    pub(super) fn up(&self, object: &Object) -> Result<Object, Error> {
        guarded(self.up, object)
    }

    /// Converts an object to the other version.
    pub(super) fn down(&self, object: &Object) -> Result<Object, Error> {
        guarded(self.down, object)
    }

    /// Converts an object to the other version for the store, where it replaces `stored`. Fails if a value would
    /// be lost.
    pub(super) fn store(&self, next: &Object, stored: Option<&Object>) -> Result<Object, Error> {
        let (wanted, converted) = (guarded(self.normalize, next)?, self.down(next)?);
        if let Some(stored) = stored
            && self.up(stored).is_ok_and(|before| before.body == wanted.body)
        {
            return Ok(Object { body: stored.body.clone(), ..converted });
        }
        if let Some(path) = difference("", &wanted.body, &self.up(&converted)?.body) {
            let version = &self.info.version;
            let message = format!(
                "cannot have this value while objects are stored as {version}: it would be lost"
            );
            let fault = FieldError::new(path, FieldReason::Forbidden, message);
            return Err(Error::invalid(next, vec![fault]));
        }
        let keeping =
            |stored| merge::across(&converted, stored, |it| self.up(it), |it| self.down(it));
        Ok(stored.and_then(keeping).unwrap_or(converted))
    }
}

/// Converts the body. Metadata is the same in all versions.
fn convert<A: Kind, B: Kind + From<A>>(object: &Object) -> Result<Object, Error> {
    let mut converted = codec::encode_unchecked(&B::from(object.decode::<A>()?))?;
    codec::drop_meaningless_nulls(Codec::of::<B>(), None, &mut converted);
    let body = converted.body;
    let api_version = crate::kind::api_version(&object.group_kind().group, B::VERSION);
    Ok(Object { api_version, kind: object.kind.clone(), metadata: object.metadata.clone(), body })
}

/// Conversions run in caches and watches, which must outlive a panic for one object.
fn guarded(convert: Convert, object: &Object) -> Result<Object, Error> {
    Call::new("kind", &object.kind, "convert")
        .on(&object.metadata.name)
        .run(|| convert(object))
        .unwrap_or_else(|_| {
            let fault =
                FieldError::invalid("apiVersion", "the conversion from this version panicked");
            Err(Error::invalid(object, vec![fault]))
        })
}

/// The path of the first field that differs.
pub(crate) fn difference(
    path: &str,
    one: &Map<String, Value>,
    other: &Map<String, Value>,
) -> Option<String> {
    let name = one.keys().chain(other.keys()).find(|name| one.get(*name) != other.get(*name))?;
    let path = field::child(path, name);
    match (one.get(name), other.get(name)) {
        (Some(Value::Object(one)), Some(Value::Object(other))) => difference(&path, one, other),
        _ => Some(path),
    }
}
