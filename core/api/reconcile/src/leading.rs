//! Runs something only on the leader.

pub use quorate_coordination::while_leading;
