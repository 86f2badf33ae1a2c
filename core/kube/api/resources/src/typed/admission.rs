//! Admission plugins for one kind, with its Rust type.
//!
//! Invariant: fields that the type does not have are kept; only what the plugin changes is applied to the
//! object.

use crate::kind::codec::{self, Codec};
use crate::{Admission, AdmissionRule, Claims, Error, Kind, Object, Objects, Operation, merge};
use async_trait::async_trait;
use serde_json::json;
use std::fmt::Debug;
use std::marker::PhantomData;
use std::time::Duration;

/// Rejects, changes or counts objects of one kind before they are written.
#[async_trait]
pub trait TypedAdmission<K: Kind>: Send + Sync + Debug + 'static {
    /// Name for error messages.
    fn name(&self) -> &'static str;

    /// Like [`Admission::admit`], for objects of this kind only. A stored object that does not fit the type is
    /// deleted without a call, and is repaired with `None` as `old`.
    ///
    /// # Errors
    /// The object is rejected.
    async fn admit(
        &self,
        objects: &Objects,
        operation: Operation,
        object: &mut K,
        old: Option<&K>,
    ) -> Result<Claims, Error>;

    /// Like [`Admission::admit_timeout`].
    fn admit_timeout(&self) -> Option<Duration> {
        Some(crate::objects::admission::TIMEOUT)
    }
}

/// Makes a typed plugin an [`Admission`] plugin that ignores objects of other kinds.
#[derive(Debug)]
pub struct ForKind<K, P> {
    plugin: P,
    kind: PhantomData<fn() -> K>,
}

impl<K: Kind, P: TypedAdmission<K>> ForKind<K, P> {
    /// The plugin for [`Objects::with_admission`].
    pub fn new(plugin: P) -> Self {
        Self { plugin, kind: PhantomData }
    }
}

#[quorate_macros::async_impl]
impl<K: Kind, P: TypedAdmission<K>> Admission for ForKind<K, P> {
    fn name(&self) -> &'static str {
        self.plugin.name()
    }

    fn admission_rules(&self) -> Option<Vec<AdmissionRule<'static>>> {
        Some(AdmissionRule::all(K::KIND))
    }

    fn admit_timeout(&self) -> Option<Duration> {
        self.plugin.admit_timeout()
    }

    async fn admit(
        &self,
        objects: &Objects,
        operation: Operation,
        object: &mut Object,
        old: Option<&Object>,
    ) -> Result<Claims, Error> {
        if object.group_kind() != K::group_kind() {
            return Ok(Claims::default());
        }
        let info = objects.registry().kind(&K::group_kind());
        let undecodable = old.filter(|old| info.is_some_and(|it| it.check_decodable(old).is_err()));
        if undecodable.is_some_and(|old| object.metadata.is_deleting() && old.body == object.body) {
            return Ok(Claims::default());
        }
        let mut value: K = object.decode()?;
        let old = old.filter(|_| undecodable.is_none());
        let old = old.map(Object::decode::<K>).transpose()?;
        let before = Object::from_kind(&value)?;
        let claims = self.plugin.admit(objects, operation, &mut value, old.as_ref()).await?;
        let mut after = Object::from_kind(&value)?;
        if after != before {
            let merged = merge::three_way(&json!(before), &json!(after), &json!(object), &[]);
            let mut merged =
                Object::from_value(merged).map_err(|fault| Error::invalid(object, vec![fault]))?;
            if let Some(codec) = Codec::of::<K>() {
                codec.keep_unchanged(&mut after, object);
                codec::drop_meaningless_nulls(Some(codec), info, &mut after);
                let status = merged
                    .body
                    .remove_entry("status")
                    .filter(|_| !after.body.contains_key("status"));
                merged.body = after.body.into_iter().chain(status).collect();
            }
            *object = merged;
        }
        Ok(claims)
    }
}
