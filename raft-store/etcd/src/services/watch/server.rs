//! The server side of the Watch service without generated code, which would encode, frame and pass
//! on each message separately; one change causes as many messages as there are watches.

use super::session::Session;
use crate::codec::Codec;
use crate::context::Context;
use crate::errors::status;
use crate::proto::etcdserverpb as pb;
use crate::services::auth::Credentials;
use futures::FutureExt;
use futures::future::BoxFuture;
use http_body_util::StreamBody;
use hyper::body::Body as HttpBody;
use std::convert::Infallible;
use std::sync::Arc;
use std::task::{self, Poll};
use tonic::body::Body;
use tonic::codec::Codec as _;
use tonic::codegen::http::{HeaderMap, HeaderValue, Request, Response, header};
use tonic::codegen::{Service, StdError};
use tonic::metadata::{GRPC_CONTENT_TYPE, MetadataMap, MetadataValue};
use tonic::server::NamedService;
use tonic::{Status, Streaming};

/// The path of the only method.
const WATCH: &str = "/etcdserverpb.Watch/Watch";

/// Serves the Watch service; see the module documentation.
#[derive(Clone, Debug)]
pub(crate) struct WatchServer(pub(crate) Context);

impl NamedService for WatchServer {
    const NAME: &'static str = "etcdserverpb.Watch";
}

impl WatchServer {
    fn answer<B>(&self, request: Request<B>) -> Result<Response<Body>, Status>
    where
        B: HttpBody + Send + 'static,
        B::Error: Into<StdError>,
    {
        if request.uri().path() != WATCH {
            return Err(Status::unimplemented(""));
        }
        let (parts, body) = request.into_parts();
        check_plain(&parts.headers)?;
        let metadata = MetadataMap::from_headers(parts.headers);
        let credentials = Credentials::of(&metadata, &parts.extensions);
        let watches = self.0.member.core().watch_set().map_err(status)?;
        let decoder = Codec::<(), pb::WatchRequest>::default().decoder();
        let requests = Streaming::new_request(decoder, body, None, None);
        let session = Session::new(Arc::clone(&self.0), credentials, watches, requests);
        let frames = Body::new(StreamBody::new(session.frames()));
        let mut response = Response::new(self.0.backlog.watch(frames));
        response.headers_mut().insert(header::CONTENT_TYPE, GRPC_CONTENT_TYPE);
        Ok(response)
    }
}

/// Refuses compressed requests, as the generated services do.
fn check_plain(headers: &HeaderMap) -> Result<(), Status> {
    let encoding = headers.get("grpc-encoding").map(HeaderValue::as_bytes);
    let Some(other) = encoding.filter(|encoding| *encoding != b"identity") else { return Ok(()) };
    let other = String::from_utf8_lossy(other);
    let mut refusal = Status::unimplemented(format!(
        "Content is compressed with `{other}` which isn't supported"
    ));
    let taken = MetadataValue::from_static("identity");
    refusal.metadata_mut().insert("grpc-accept-encoding", taken);
    Err(refusal)
}

impl<B> Service<Request<B>> for WatchServer
where
    B: HttpBody + Send + 'static,
    B::Error: Into<StdError>,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut task::Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let server = self.clone();
        async move { Ok(server.answer(request).unwrap_or_else(Status::into_http)) }.boxed()
    }
}
