//! The built-in filters and scores that need only a pod and a node. Those that need other pods or claims are in
//! `planner`. [`BuiltIn`](crate::BuiltIn) presents each as a [`Plugin`](crate::Plugin).

pub(crate) mod fit;
mod node_check;
pub(crate) mod runtime_class;
pub(crate) mod scores;

pub(crate) use node_check::NodeCheck;
