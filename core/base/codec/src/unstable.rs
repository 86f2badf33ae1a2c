//! Unstable: only for Quorate's own crates, and for the code of `#[derive(Key)]`.

pub use crate::message::to_message;
pub use crate::rewrite::normalized;
pub use crate::shape::Place;
pub use crate::value::{TOO_DEEP, is_same};
