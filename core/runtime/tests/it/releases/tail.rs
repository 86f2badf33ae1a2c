//! Two values that mark where the tail of a recorded log begins. They repeat no text, so compression leaves them readable.

/// The prefix of the map that has them, under the keys `flushed` and `unflushed`.
pub(crate) const MAP: &str = "/markers/";
/// Written just before the last flush.
pub(crate) const FLUSHED: &str = "Qx7vK2mZp9LwR4tY";
/// Written just after the last flush.
pub(crate) const UNFLUSHED: &str = "Hb3nJ8cWf5DgS6uE";
