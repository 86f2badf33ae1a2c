//! Unstable: only for Quorate's own crates.

pub use crate::agreement::{Participant, RECORD, StartRewrite, Writer};
pub use crate::start::{rewrite_while_leading, start_as};
