//! The annotations that keep the pods of StatefulSets from running twice after a restore.
//!
//! A restored cluster does not know where a pod has moved since its backup. So none starts until every node has stopped
//! the pods that the cluster does not know.

/// On a Node that may still run such pods. Its agent removes it once they have ended. The value names the incarnation.
pub const UNCONFIRMED: &str = "quorate.dev/unconfirmed-after-restore";

/// On a pod whose containers must not start, for as long as any Node is [`UNCONFIRMED`]. Those that run go on.
pub const HELD: &str = "quorate.dev/held-after-restore";
