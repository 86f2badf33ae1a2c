//! What a server-side apply is given.

use crate::kind::codec::{self, Codec};
use crate::{Error, Kind, Object};
use serde_json::Value;

/// The fields that a manager wants an object to have: JSON, an [`Object`], or a reference to a value of a [`Kind`].
///
/// A typed value stands for all its fields that are not `None`. To apply fewer, use JSON.
pub trait ApplyConfiguration {
    /// Converts it. `implied` has the `apiVersion` and `kind` that JSON may leave out.
    #[doc(hidden)]
    fn into_object(self, implied: Option<[&str; 2]>) -> Result<Object, Error>;
}

impl ApplyConfiguration for Object {
    fn into_object(self, _: Option<[&str; 2]>) -> Result<Object, Error> {
        Ok(self)
    }
}

impl ApplyConfiguration for Value {
    fn into_object(mut self, implied: Option<[&str; 2]>) -> Result<Object, Error> {
        if let (Self::Object(fields), Some([api_version, kind])) = (&mut self, implied) {
            fields.entry("apiVersion").or_insert(api_version.into());
            fields.entry("kind").or_insert(kind.into());
        }
        // A label that is null would become an empty one.
        self.get_mut("metadata").into_iter().for_each(crate::schema::drop_nulls);
        Object::from_value(self).map_err(|fault| Error::Malformed {
            what: "the applied configuration".to_owned(),
            message: fault.to_string(),
        })
    }
}

impl<K: Kind> ApplyConfiguration for &K {
    fn into_object(self, _: Option<[&str; 2]>) -> Result<Object, Error> {
        let mut object = Object::from_kind(self)?;
        codec::drop_meaningless_nulls(Codec::of::<K>(), None, &mut object);
        Ok(object)
    }
}
