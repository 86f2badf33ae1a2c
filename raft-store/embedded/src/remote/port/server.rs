//! Passes the requests of accepted connections to the services.

use super::{PING_INTERVAL, PING_TIMEOUT, framing};
use crate::remote::Services;
use crate::remote::network::MAX_REQUEST_BYTES;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use http_body_util::{BodyExt, Limited, StreamBody};
use hyper::body::{Body, Frame};
use hyper::{Request, Response, StatusCode};
use quorate_http::Http2Limits;
use quorate_transport::{Serving, Socket, serve};
use std::error::Error;
use std::io;
use std::task::{Context, Poll};

type BoxError = Box<dyn Error + Send + Sync>;
type ReplyBody = StreamBody<BoxStream<'static, io::Result<Frame<Bytes>>>>;

pub(super) fn run(
    connections: BoxStream<'static, Socket>,
    services: Services,
) -> BoxFuture<'static, ()> {
    let mut serving = Serving::with_limits(Http2Limits::INSTANCE_SERVER);
    serving.http1 = false;
    serving.keep_alive = Some((PING_INTERVAL, PING_TIMEOUT));
    serve(connections.map(Ok), Router(services), serving).boxed()
}

#[derive(Clone)]
struct Router(Services);

impl<B> tower_service::Service<Request<B>> for Router
where
    B: Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
{
    type Response = Response<ReplyBody>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let services = self.0.clone();
        let (head, body) = request.into_parts();
        let body = FutureExt::boxed(Limited::new(body, MAX_REQUEST_BYTES).collect());
        Box::pin(async move {
            let request = body.await?.to_bytes();
            let name = head.uri.path().trim_start_matches('/');
            let Some(mut replies) = services.dispatch(name, request) else {
                return Ok(respond(StatusCode::NOT_FOUND, stream::empty().boxed()));
            };
            // The headers wait for the first reply, so that both share a packet.
            let Some(first) = replies.next().await else {
                return Ok(respond(StatusCode::OK, stream::empty().boxed()));
            };
            Ok(respond(StatusCode::OK, stream::iter([first]).chain(replies).boxed()))
        })
    }
}

fn respond(status: StatusCode, replies: BoxStream<'static, Bytes>) -> Response<ReplyBody> {
    let frames = replies.map(|reply| framing::encode(&reply).map(Frame::data));
    let mut response = Response::new(StreamBody::new(StreamExt::boxed(frames)));
    *response.status_mut() = status;
    response
}
