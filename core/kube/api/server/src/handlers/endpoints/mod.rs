//! What the API serves besides stored objects, with one file per endpoint.

pub(crate) mod components;
pub(crate) mod health;
pub(crate) mod key_value;
pub(crate) mod logs;
pub(crate) mod node_proxy;
pub(crate) mod paths;
pub(crate) mod statusz;
pub(crate) mod usage;
