//! Writes responses: objects and errors.

pub(crate) mod body_error;
mod failure;
pub(crate) mod reply;

pub(crate) use body_error::{BodyError, SentBody};
pub(crate) use failure::Failure;
pub(crate) use reply::{Reply, ResponseBody, Streamed};
