//! What exists only for earlier releases.

pub(crate) mod apply;
pub(crate) mod former;

// It was released as `canonical::check`, although that part knows no Rust types.
pub use crate::check_built_in as canonical_check;
