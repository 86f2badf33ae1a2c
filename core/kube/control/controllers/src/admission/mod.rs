//! What admission plugins share.

pub(crate) mod default_class;
pub(crate) mod local_read;
