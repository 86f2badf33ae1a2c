//! The names of kinds and of objects.

use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::fmt;

/// An API group and the kind in it; the core group is the empty string.
#[derive(Clone, Debug, Eq, Hash, Serialize, Deserialize)]
#[allow(clippy::derived_hash_with_manual_eq, reason = "equality is that of the fields")]
pub struct GroupKind {
    /// API group, `apps` for example; empty for the core group.
    pub group: String,
    /// Kind in the group, `Deployment` for example.
    pub kind: String,
}

impl GroupKind {
    /// Names a kind.
    #[must_use]
    pub fn new(group: impl Into<String>, kind: impl Into<String>) -> Self {
        Self { group: group.into(), kind: kind.into() }
    }

    /// Compares like the fields, but never passes the core group to `memcmp`. An empty `String` points
    /// to unmapped memory, on which glibc's version for AVX-512 is many times slower.
    #[inline]
    fn sort_key(&self) -> (Option<&str>, &str) {
        ((!self.group.is_empty()).then_some(self.group.as_str()), &self.kind)
    }
}

impl PartialEq for GroupKind {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        self.sort_key() == other.sort_key()
    }
}

impl Ord for GroupKind {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        self.sort_key().cmp(&other.sort_key())
    }
}

impl PartialOrd for GroupKind {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for GroupKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.group.is_empty() {
            f.write_str(&self.kind)
        } else {
            write!(f, "{}.{}", self.kind, self.group)
        }
    }
}

/// The name of an object within its kind; the namespace is `None` for cluster-scoped kinds.
///
/// Orders by namespace first, so that one namespace is one range of a sorted map.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ObjectKey {
    /// Namespace, `None` for cluster-scoped kinds.
    pub namespace: Option<String>,
    /// Name, unique within kind and namespace.
    pub name: String,
}

impl ObjectKey {
    /// Names an object in a namespace.
    #[must_use]
    pub fn namespaced(namespace: impl Into<String>, name: impl Into<String>) -> Self {
        Self { namespace: Some(namespace.into()), name: name.into() }
    }

    /// Names a cluster-scoped object.
    #[must_use]
    pub fn cluster(name: impl Into<String>) -> Self {
        Self { namespace: None, name: name.into() }
    }
}

impl fmt::Display for ObjectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.namespace {
            Some(namespace) => write!(f, "{namespace}/{}", self.name),
            None => f.write_str(&self.name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_compare_by_group_and_then_by_kind() {
        let all = [("", ""), ("", "Node"), ("", "Pod"), ("apps", "Node"), ("batch", "Job")];
        for (a, b) in all.into_iter().flat_map(|a| all.map(|b| (a, b))) {
            let (one, other) = (GroupKind::new(a.0, a.1), GroupKind::new(b.0, b.1));
            assert_eq!((one.cmp(&other), one == other), (a.cmp(&b), a == b));
        }
    }
}
