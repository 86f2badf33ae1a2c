//! What admission plugins share, and the plugin that belongs to no single kind.

pub(crate) mod default_class;
pub(crate) mod local_read;
pub(crate) mod references;
