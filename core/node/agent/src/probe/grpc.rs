//! Probes that use gRPC's health checking protocol. It consists of one call:
//! `grpc.health.v1.Health/Check`.

use bytes::{BufMut, Bytes, BytesMut};
use http_body_util::{BodyExt, Full, Limited};
use hyper::Request;
use hyper::header::{CONTENT_TYPE, HeaderMap, TE, USER_AGENT};
use prost::Message;
use quorate_http::{Connection, Io};
use std::fmt::Display;

/// `HealthCheckResponse.ServingStatus.SERVING`.
const SERVING: i32 = 1;
/// Length of the header of a message: a compression flag and the message's length.
const FRAME: usize = 5;
/// Largest response that is read.
const MAX_RESPONSE_BYTES: usize = 4096;

#[derive(Clone, PartialEq, Message)]
struct HealthCheckRequest {
    #[prost(string, tag = "1")]
    service: String,
}

#[derive(Clone, PartialEq, Message)]
struct HealthCheckResponse {
    #[prost(int32, tag = "1")]
    status: i32,
}

/// Checks whether a service is serving; the empty name stands for the whole server.
pub(super) async fn serving(stream: impl Io, authority: &str, service: &str) -> Result<(), String> {
    let failed = |reason: &dyn Display| format!("grpc {authority} {service:?}: {reason}");
    let mut connection = Connection::http2(stream).await.map_err(|error| failed(&error))?;
    let request = request(authority, service).map_err(|error| failed(&error))?;
    let response = connection.send(request).await.map_err(|error| failed(&error))?;
    // A response without a message carries its status in the headers.
    refusal(response.headers()).map_err(|reason| failed(&reason))?;
    let body = Limited::new(response.into_body(), MAX_RESPONSE_BYTES).collect().await;
    let body = body.map_err(|error| failed(&error))?;
    if let Some(trailers) = body.trailers() {
        refusal(trailers).map_err(|reason| failed(&reason))?;
    }
    let bytes = body.to_bytes();
    let message = bytes.get(FRAME..).ok_or_else(|| failed(&"the response has no message"))?;
    let answer = HealthCheckResponse::decode(message).map_err(|error| failed(&error))?;
    if answer.status == SERVING {
        return Ok(());
    }
    Err(failed(&format!("status {}, not SERVING", answer.status)))
}

fn request(authority: &str, service: &str) -> Result<Request<Full<Bytes>>, hyper::http::Error> {
    let message = HealthCheckRequest { service: service.to_owned() }.encode_to_vec();
    let mut body = BytesMut::with_capacity(FRAME + message.len());
    body.put_u8(0);
    body.put_u32(u32::try_from(message.len()).unwrap_or(u32::MAX));
    body.extend_from_slice(&message);
    Request::post(format!("http://{authority}/grpc.health.v1.Health/Check"))
        .header(CONTENT_TYPE, "application/grpc")
        .header(TE, "trailers")
        .header(USER_AGENT, "kube-probe/quorate")
        .body(Full::new(body.freeze()))
}

/// The error that the gRPC status reports, if any.
fn refusal(headers: &HeaderMap) -> Result<(), String> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    match text("grpc-status") {
        "" | "0" => Ok(()),
        code => Err(format!("gRPC status {code} {}", text("grpc-message"))),
    }
}
