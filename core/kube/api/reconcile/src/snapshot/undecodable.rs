//! Tells objects that cannot be decoded from those that do not exist.

use super::Snapshot;
use crate::Error;
use quorate_resources::{Kind, Typed};
use quorate_types::{GroupKind, ObjectKey};
use std::sync::Arc;

impl Snapshot {
    /// One object, decoded; `None` only if it does not exist.
    ///
    /// # Errors
    /// It does not fit the type, or is damaged. The error names the object.
    pub fn try_get<K: Kind>(&self, key: &ObjectKey) -> Result<Option<Typed<K>>, Error> {
        if let Some(found) = self.get(key) {
            return Ok(Some(found));
        }
        let kind = K::group_kind();
        self.check_decodable(&kind, key)?;
        Ok(self.object(&kind, key).map(Typed::decode).transpose()?)
    }

    /// Fails if there is such an object, and it is damaged or does not fit the type of its kind.
    pub(crate) fn check_decodable(&self, kind: &GroupKind, key: &ObjectKey) -> Result<(), Error> {
        if let Some(error) =
            self.damaged.as_ref().and_then(|all| all.get(&(kind.clone(), key.clone())))
        {
            return Err(error.clone().into());
        }
        let Some(info) = self.registry.kind(kind).filter(|info| info.evolves()) else {
            return Ok(());
        };
        Ok(self.object(kind, key).map_or(Ok(()), |object| info.check_decodable(&object))?)
    }

    /// Records that the stored bytes of an object are not an object.
    pub(crate) fn mark_damaged(
        &mut self,
        kind: GroupKind,
        key: ObjectKey,
        error: quorate_resources::Error,
    ) {
        Arc::make_mut(self.damaged.get_or_insert_default()).insert((kind, key), error);
    }

    /// Records that an object was replaced or deleted.
    pub(crate) fn unmark_damaged(&mut self, kind: &GroupKind, key: &ObjectKey) {
        if let Some(all) = &mut self.damaged {
            let id = (kind.clone(), key.clone());
            if all.contains_key(&id) {
                Arc::make_mut(all).remove(&id);
            }
        }
    }

    /// Forgets all damaged objects, before a listing finds them again.
    pub(crate) fn forget_damaged(&mut self) {
        self.damaged = None;
    }
}
