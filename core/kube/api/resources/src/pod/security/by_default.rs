//! The default standard of new namespaces.

use super::Level;

/// An admission plugin that labels each new namespace with a standard to enforce, unless it has
/// such a label already. Everybody who may change namespaces may change the label. Existing
/// namespaces and `kube-system` are left as they are.
#[derive(Clone, Copy, Debug)]
pub struct EnforcedByDefault(pub(crate) Level);

impl EnforcedByDefault {
    /// Sets the level that new namespaces enforce.
    #[must_use]
    pub fn new(level: Level) -> Self {
        Self(level)
    }
}
