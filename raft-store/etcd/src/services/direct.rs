//! Routes calls of the most frequently used services without axum's router, which would add a dozen
//! allocations to each call and wrap its bodies three times.
//!
//! Invariant: as in etcd, calls need HTTP/2 and the content type of gRPC. Browsers use the former only
//! with TLS, and send the latter to other sites only if these allow it, so no web page can call a
//! service.

use crate::proto::servers::kv_server::KvServer;
use crate::proto::servers::lease_server::LeaseServer;
use crate::services::kv::KvService;
use crate::services::lease::LeaseService;
use crate::services::watch::WatchServer;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, Either, ready};
use hyper::body::Body as HttpBody;
use std::convert::Infallible;
use std::task::{Context, Poll};
use tonic::body::Body;
use tonic::codegen::http::{Request, Response, StatusCode, Version, header};
use tonic::codegen::{Service, StdError};
use tonic::service::Routes;

/// Dispatches calls; see the module documentation.
#[derive(Clone, Debug)]
pub(crate) struct Direct {
    pub(crate) kv: KvServer<KvService>,
    pub(crate) watch: WatchServer,
    pub(crate) lease: LeaseServer<LeaseService>,
    /// Router for all services, including these.
    pub(crate) others: Routes,
}

type Answered = Result<Response<Body>, Infallible>;

impl<B> Service<Request<B>> for Direct
where
    B: HttpBody<Data = Bytes> + Send + 'static,
    B::Error: Into<StdError> + Send + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Either<BoxFuture<'static, Answered>, <Routes as Service<Request<B>>>::Future>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        // The other services are always ready.
        Service::<Request<B>>::poll_ready(&mut self.others, cx)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        if !is_call(&request) && names_service(request.uri().path()) {
            let mut refused = Response::new(Body::empty());
            *refused.status_mut() = StatusCode::NOT_FOUND;
            return Either::Left(ready(Ok(refused)).boxed());
        }
        let service = request.uri().path().strip_prefix("/etcdserverpb.");
        match service.and_then(|service| service.split_once('/')) {
            Some(("KV", _)) => Either::Left(self.kv.call(request)),
            Some(("Watch", _)) => Either::Left(self.watch.call(request)),
            Some(("Lease", _)) => Either::Left(self.lease.call(request)),
            _ => Either::Right(self.others.call(request)),
        }
    }
}

fn is_call<B>(request: &Request<B>) -> bool {
    let kind = request.headers().get(header::CONTENT_TYPE);
    request.version() == Version::HTTP_2
        && kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
}

/// Whether a path has the name of a gRPC service and its package, such as `/etcdserverpb.KV/Put`.
fn names_service(path: &str) -> bool {
    path.split('/').nth(1).is_some_and(|service| service.contains('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn web_pages_cannot_send_a_call() {
        for (version, kind, is) in [
            (Version::HTTP_2, "application/grpc", true),
            (Version::HTTP_2, "application/grpc+proto", true),
            (Version::HTTP_2, "text/plain", false),
            (Version::HTTP_11, "application/grpc", false),
        ] {
            let request = Request::builder().version(version).header(header::CONTENT_TYPE, kind);
            assert_eq!(is_call(&request.body(()).unwrap()), is, "{version:?} {kind}");
        }
    }
}
