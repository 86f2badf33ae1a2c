//! What exists only for earlier releases.

pub(crate) mod former;
