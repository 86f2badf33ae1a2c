//! The response to a request that has got none from the owner's service.

use super::Body;
use crate::{CallError, CallErrorKind};
use bytes::Bytes;
use http::header::{CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderMap, HeaderValue, Response, StatusCode};
use http_body_util::Full;

const GRPC: &str = "application/grpc";

pub(super) fn is_grpc(headers: &HeaderMap) -> bool {
    headers.get(CONTENT_TYPE).is_some_and(|it| it.as_bytes().starts_with(GRPC.as_bytes()))
}

/// Its text is fixed: the names and addresses of instances are for the log, not for outside clients.
pub(super) fn respond(error: &CallError, is_grpc: bool) -> Response<Body> {
    let (status, code, text) = match error.kind() {
        CallErrorKind::NotFound => (StatusCode::NOT_FOUND, "5", "there is no such item"),
        CallErrorKind::Invalid => (StatusCode::BAD_REQUEST, "3", "the request cannot be passed on"),
        CallErrorKind::Failed => {
            (StatusCode::INTERNAL_SERVER_ERROR, "13", "the service has failed")
        }
        _ if error.may_have_run() => (StatusCode::BAD_GATEWAY, "2", "the owner has not answered"),
        _ => (StatusCode::SERVICE_UNAVAILABLE, "14", "no owner has taken the request"),
    };
    let mut response = Response::new(Body::default());
    let headers = response.headers_mut();
    if is_grpc {
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(GRPC));
        headers.insert("grpc-status", HeaderValue::from_static(code));
        headers.insert("grpc-message", HeaderValue::from_static(text));
        return response;
    }
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    if status == StatusCode::SERVICE_UNAVAILABLE {
        headers.insert(RETRY_AFTER, HeaderValue::from_static("1"));
    }
    *response.status_mut() = status;
    response.map(|_| Body::new(Full::new(Bytes::from_static(text.as_bytes()))))
}
