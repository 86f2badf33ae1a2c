//! What exists only for programs that were written for earlier releases.

use crate::MemberStore;

/// The former name of [`MemberStore`].
#[deprecated(note = "renamed to `MemberStore`")]
pub type Core = MemberStore;
