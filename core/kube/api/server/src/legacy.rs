//! Deprecated names of earlier releases.

use crate::access::Authenticated;

/// The former name of [`Authenticated`].
#[deprecated(note = "renamed to `Authenticated`")]
pub type Known = Authenticated;
