//! The error of a node.

/// A node cannot run, cannot be reached, or refuses a request.
#[derive(Debug, thiserror::Error)]
#[error("node {node}: {source}")]
#[non_exhaustive]
pub struct NodeError {
    /// The name of the node.
    pub node: String,
    /// The cause.
    pub source: Box<dyn std::error::Error + Send + Sync>,
}

impl NodeError {
    /// An error of this node, from a cause or a message.
    pub fn new(node: &str, source: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        Self { node: node.to_owned(), source: source.into() }
    }
}
