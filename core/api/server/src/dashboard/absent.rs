//! Replaces the dashboard if its feature is disabled.

use crate::response::reply::Reply;
use hyper::Request;

/// `None`: the API answers all requests.
pub(crate) fn answer<B>(_: &Request<B>) -> Option<Reply> {
    None
}
