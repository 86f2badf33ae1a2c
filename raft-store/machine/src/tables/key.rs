//! What can stand for a key, or for its beginning, in a lookup.

use serde::Serialize;

/// A key of type `K`, or its borrowed form: `str` for `String`, and `[u8]` for `Vec<u8>`.
pub trait AsKey<K>: Serialize + ToOwned<Owned = K> {}

impl<K, Q: Serialize + ToOwned<Owned = K> + ?Sized> AsKey<K> for Q {}

/// The beginning of a key of type `K`: the first field of a tuple, a tuple of its first fields, or
/// the first characters of a string. `FIELDS` is their number, and is inferred.
///
/// If the key is a struct, implement this for the type of its first field.
#[diagnostic::on_unimplemented(
    message = "a key of type `{K}` does not begin with `{Self}`",
    note = "a prefix is the first field of a tuple, or a tuple of its first fields",
    note = "`get_all` finds the rows with a whole key of an index"
)]
pub trait Prefix<K, const FIELDS: usize = 1>: Serialize {
    /// The characters, if this is the beginning of a string and not a whole field.
    #[doc(hidden)]
    fn characters(&self) -> Option<&str> {
        None
    }
}

impl<Q: AsRef<str> + Serialize + ?Sized> Prefix<String, 0> for Q {
    fn characters(&self) -> Option<&str> {
        Some(self.as_ref())
    }
}

impl<Q: AsKey<A> + ?Sized, A, B> Prefix<(A, B)> for Q {}
impl<Q: AsKey<A> + ?Sized, A, B, C> Prefix<(A, B, C)> for Q {}
impl<Q: AsKey<A> + ?Sized, A, B, C, D> Prefix<(A, B, C, D)> for Q {}
impl<A: Serialize, B: Serialize, C> Prefix<(A, B, C), 2> for (A, B) {}
impl<A: Serialize, B: Serialize, C, D> Prefix<(A, B, C, D), 2> for (A, B) {}
impl<A: Serialize, B: Serialize, C: Serialize, D> Prefix<(A, B, C, D), 3> for (A, B, C) {}
