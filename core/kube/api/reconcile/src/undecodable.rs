//! Keeps objects that cannot be decoded from their reconcilers, which would take them for deleted.

use crate::{Context, Error};
use quorate_types::{GroupKind, ObjectKey};

impl Context {
    /// Fails if one of the kinds has an object with this key that cannot be decoded, and records a warning for it.
    pub(crate) async fn require_decodable(
        &self,
        kinds: &[GroupKind],
        key: &ObjectKey,
    ) -> Result<(), Error> {
        for kind in kinds {
            let Err(error) = self.snapshot().check_decodable(kind, key) else { continue };
            let message = format!(
                "{error}; it is not reconciled until it is corrected, or a release runs that can read it"
            );
            let object = self.snapshot().object(kind, key);
            let warning = object.and_then(|object| self.warning(&object, "Undecodable", message));
            if let Err(error) = Box::pin(self.commit(Vec::from_iter(warning))).await {
                tracing::debug!(%kind, %key, %error, "cannot record an event");
            }
            return Err(error);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
