//! Writes responses: objects, tables and errors, compressed if the client accepts that.

pub(crate) mod body_error;
pub(crate) mod failure;
pub(crate) mod gzip;
pub(crate) mod reply;
pub(crate) mod table;
