//! How the kinds of applications change between releases, two of which may share a store.
//!
//! An object has two forms. The *stored* one is what all releases share: it has the former names of renamed
//! fields, the fields of other releases, and the storage version. The *presented* one is what this release's type
//! describes. Every read presents the stored form, and every write stores the presented one, so nothing in
//! between knows of other releases.
//!
//! Invariants: a write keeps the stored fields that the type does not have, unless the type lists them as removed.
//! Presenting never fails: an object that does not fit the type is presented as far as possible, so that its
//! metadata can be changed and it can be deleted.

mod conversion;
mod fields;
pub(crate) mod merge;

pub(crate) use conversion::{Conversion, difference};
pub(crate) use fields::{REMOVED, RENAMED_FROM};

use super::complete::complete;
use crate::object::split_api_version;
use crate::{Error, FieldReason, KindInfo, Object};
use serde_json::Value;
use std::panic::{AssertUnwindSafe, catch_unwind};

impl KindInfo {
    /// Whether the kind is a Rust type of the application, which another release of the application may define
    /// differently. Its objects cannot be used as they are stored: read them with [`KindInfo::decode_stored`].
    #[must_use]
    #[doc(hidden)]
    pub fn evolves(&self) -> bool {
        !self.is_built_in() && !self.keeps_nulls()
    }

    /// Whether the kind is in one of the API groups of the built-in kinds.
    #[must_use]
    #[doc(hidden)]
    pub fn is_built_in(&self) -> bool {
        match self.group.strip_suffix(".k8s.io") {
            Some(name) => matches!(
                name,
                "admissionregistration"
                    | "apiextensions"
                    | "apiregistration"
                    | "certificates"
                    | "coordination"
                    | "discovery"
                    | "flowcontrol.apiserver"
                    | "networking"
                    | "node"
                    | "rbac.authorization"
                    | "resource"
                    | "scheduling"
                    | "storage"
            ),
            None => match self.group.as_str() {
                "" | "apps" | "autoscaling" | "batch" | "policy" => true,
                group => group == "quorate.dev" && self.kind == "NodeUsage",
            },
        }
    }

    /// Checks that an object which was read from the store fits the application's type.
    ///
    /// # Errors
    /// [`Error::Invalid`] with the object and the field that does not fit.
    #[doc(hidden)]
    pub fn check_decodable(&self, object: &Object) -> Result<(), Error> {
        if !self.evolves() {
            return Ok(());
        }
        if let Some(conversion) = self.conversion_of(&object.api_version) {
            return conversion.up(object).map(drop);
        }
        match (self.check)(object) {
            Err(fault) if fault.reason != FieldReason::Unknown => {
                Err(Error::invalid(object, vec![fault]))
            }
            _ => Ok(()),
        }
    }

    /// Whether objects are converted to and from this `apiVersion` by Rust types.
    #[must_use]
    #[doc(hidden)]
    pub fn converts(&self, api_version: &str) -> bool {
        self.conversion_of(api_version).is_some()
    }

    /// Converts an object to an `apiVersion` that the kind [converts](KindInfo::converts). For any other, the
    /// object is unchanged.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the object does not fit the type.
    #[doc(hidden)]
    pub fn to_version(&self, object: &Object, api_version: &str) -> Result<Object, Error> {
        match self.conversion_of(api_version).filter(|_| object.api_version != api_version) {
            Some(conversion) => conversion.down(object),
            None => Ok(object.clone()),
        }
    }

    /// Converts an object from a writer to the kind's own version and field names. What the writer's version
    /// cannot express is taken from `old`, the object that it replaces.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the object is in another version, and does not fit the type of that.
    #[doc(hidden)]
    pub fn to_own_version(
        &self,
        mut object: Object,
        old: Option<&Object>,
    ) -> Result<Object, Error> {
        let Some(conversion) = self.conversion_of(&object.api_version) else {
            self.rename(&mut object);
            return Ok(object);
        };
        conversion.info.rename(&mut object);
        complete(&conversion.info, &mut object)?;
        let converted = conversion.up(&object)?;
        let keeping = |old| {
            let (down, up) = (|it: &_| conversion.down(it), |it: &_| conversion.up(it));
            merge::across(&converted, old, down, up)
        };
        Ok(old.and_then(keeping).unwrap_or(converted))
    }

    /// Gives the renamed fields in the JSON of an object their present names.
    #[doc(hidden)]
    pub fn rename_fields(&self, object: &mut Value) {
        if let (Some(schema), Value::Object(object)) = (self.derived_schema(), object) {
            fields::rename(schema, object);
        }
    }

    /// Converts a stored object to the presented form.
    pub(crate) fn present(&self, object: &mut Object) {
        let conversion = self.conversion_of(&object.api_version);
        let info = conversion.map_or(self, |conversion| &conversion.info);
        // Between versions without a conversion, only `apiVersion` differs.
        object.api_version = info.api_version();
        info.rename(object);
        info.fill_unchecked(object);
        info.prune(object);
        if let Some(converted) = conversion.and_then(|conversion| conversion.up(object).ok()) {
            *object = converted;
            self.fill_unchecked(object);
        }
    }

    /// The stored form of an object that replaces `stored`.
    pub(crate) fn to_stored(&self, next: &Object, stored: Option<Object>) -> Result<Object, Error> {
        let stored_in = stored.as_ref().map(|stored| self.conversion_of(&stored.api_version));
        if let Some(stored) = stored.as_ref().filter(|_| self.converts(&next.api_version)) {
            // It could not be converted, so only its metadata can have changed.
            return Ok(Object { metadata: next.metadata.clone(), ..stored.clone() });
        }
        // What a later release has stored in this version is not converted back.
        let is_migrated = matches!(stored_in, Some(None));
        let storage = self.conversions().iter().find(|it| it.is_storage && !is_migrated);
        let info = storage.map_or(self, |conversion| &conversion.info);
        let stored = stored.filter(|it| is_migrated || it.api_version == info.api_version());
        let forms = stored.map(|stored| info.whole_and_known(stored));
        let mut object = match storage {
            Some(storage) => storage.store(next, forms.as_ref().map(|(_, known)| known))?,
            None => next.clone(),
        };
        if let Some((whole, known)) = forms {
            merge::fields(&known.body, &mut object.body, &whole.body);
            object.api_version = whole.api_version;
        }
        if let Some(schema) = info.derived_schema() {
            fields::restore_names(schema, &mut object.body);
        }
        Ok(object)
    }

    /// Sets the defaults in an object that may not fit the type. The function that sets them may rely on that it
    /// does, and panic.
    pub(crate) fn fill_unchecked(&self, object: &mut Object) {
        drop(catch_unwind(AssertUnwindSafe(|| self.fill(object))));
    }

    /// The schema, if it was derived from the type and so describes all of it.
    pub(crate) fn derived_schema(&self) -> Option<&Value> {
        self.custom.as_ref().filter(|custom| custom.is_derived).map(|custom| &custom.schema)
    }

    /// A stored object with all fields that have to be kept, and with only those that the type has.
    fn whole_and_known(&self, mut whole: Object) -> (Object, Object) {
        self.rename(&mut whole);
        self.fill_unchecked(&mut whole);
        if let Some(schema) = self.derived_schema() {
            fields::drop_removed(schema, &mut whole.body);
        }
        let mut known = whole.clone();
        self.prune(&mut known);
        (whole, known)
    }

    fn rename(&self, object: &mut Object) {
        if let Some(schema) = self.derived_schema() {
            fields::rename(schema, &mut object.body);
        }
    }

    /// Removes the fields that the type does not have.
    fn prune(&self, object: &mut Object) {
        if let Some(schema) = self.derived_schema() {
            fields::prune(schema, &mut object.body);
        }
        while let Err(fault) = (self.check)(object)
            && fault.reason == FieldReason::Unknown
            && fields::remove(&mut object.body, &fault.path)
        {}
    }

    fn conversions(&self) -> &[Conversion] {
        self.custom.as_ref().map_or(&[], |custom| &custom.conversions)
    }

    fn conversion_of(&self, api_version: &str) -> Option<&Conversion> {
        self.conversions().iter().find(|it| it.info.version == split_api_version(api_version).1)
    }
}
