//! The wrapper that makes a key of any serde type.

use super::{Key, to_vec};
use crate::shape::Place;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::fmt::Debug;
use std::hash::{Hash, Hasher};

/// A key of any type that serde can write, such as a path, a URL or an id of another crate. It is stored exactly as the
/// wrapped value would be.
///
/// Keys are equal if their stored bytes are, and sort as these bytes do. The `Ord` and `Eq` of `T` are not used: the paths
/// `a/b` and `a//b` are two keys, and a time that is written as text sorts as that text.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ByEncoding<T>(pub T);

impl<T: Serialize> ByEncoding<T> {
    /// `None` for a value that cannot be stored.
    fn bytes(&self) -> Option<Vec<u8>> {
        to_vec(&self.0).ok()
    }
}

impl<T: Serialize + DeserializeOwned + Clone + Debug + Send + Sync + 'static> Key
    for ByEncoding<T>
{
    fn describe(place: &mut Place<'_>) {
        place.unknown();
    }
}

impl<T: Serialize> Ord for ByEncoding<T> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.bytes().cmp(&other.bytes())
    }
}

impl<T: Serialize> PartialOrd for ByEncoding<T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<T: Serialize> PartialEq for ByEncoding<T> {
    fn eq(&self, other: &Self) -> bool {
        self.bytes() == other.bytes()
    }
}

impl<T: Serialize> Eq for ByEncoding<T> {}

impl<T: Serialize> Hash for ByEncoding<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.bytes().hash(state);
    }
}

impl<T> From<T> for ByEncoding<T> {
    fn from(value: T) -> Self {
        Self(value)
    }
}
