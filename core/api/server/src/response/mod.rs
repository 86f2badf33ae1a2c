//! Writes responses: objects, tables and errors, compressed if the client accepts that.

pub(crate) mod body_error;
mod failure;
pub(crate) mod gzip;
pub(crate) mod reply;
pub(crate) mod table;

pub(crate) use body_error::{BodyError, SentBody};
pub(crate) use failure::Failure;
pub(crate) use gzip::Streamed;
pub(crate) use reply::{Reply, ResponseBody};
pub(crate) use table::{Include, Style};
