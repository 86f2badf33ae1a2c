//! Names of objects, kinds and members.

#[doc(hidden)]
pub use quorate_types::*;
#[doc(inline)]
pub use quorate_types::{GroupKind, MemberId, ObjectKey};
