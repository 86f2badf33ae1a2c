//! What agent, shim and reapers tell each other, over sockets and in files.

pub(crate) mod container;
pub(crate) mod container_deadline;
pub(crate) mod convert;
pub(crate) mod environment;
pub(crate) mod exec_request;
pub(crate) mod isolation;
pub(crate) mod launch;
pub(crate) mod private_root;
pub(crate) mod records;
pub(crate) mod wire;
