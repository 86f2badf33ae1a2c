//! A `kube::Client` without a network, for controllers that are written for kube-rs.
//!
//! Requests are passed to [`Api::handle`] directly. Only those that upgrade their connection (`exec`,
//! `attach`, `port-forward`) get one: a pipe in memory with HTTP at both ends.

use crate::{Api, BoxError, abort_on_error};
use bytes::Bytes;
use futures::future::BoxFuture;
use http_body_util::BodyExt;
use http_body_util::combinators::UnsyncBoxBody;
use hyper::header::UPGRADE;
use hyper::service::service_fn;
use hyper::{Request, Response, client, server};
use hyper_util::rt::TokioIo;
use kube::client::Body;
use quorate_seams::spawn_detached;
use std::convert::Infallible;
use std::task::{Context, Poll};
use tower_service::Service;

/// The default namespace of the client.
const NAMESPACE: &str = "default";
/// Buffer size of a pipe in each direction.
const PIPE: usize = 64 << 10;

type Answer = Response<UnsyncBoxBody<Bytes, BoxError>>;

impl Api {
    /// A kube-rs client for this API in the same process. It needs no credentials. Its requests are
    /// authorized like all others; see [`Api::on_behalf`].
    ///
    /// ```
    /// use quorate_resources::Objects;
    /// use quorate_seams::Seams;
    /// use quorate_server::Api;
    /// use quorate_store::MemoryStore;
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let seams = Seams::system();
    /// let store = MemoryStore::new(seams.clock.clone());
    /// let api = Api::new(Objects::new(store, quorate_kinds::registry().into(), seams));
    /// let version = api.client().apiserver_version().await?;
    /// assert_eq!(version.major, "1");
    /// # Ok::<(), kube::Error>(()) }).unwrap();
    /// ```
    ///
    /// # Panics
    /// If called outside a tokio runtime, where the client runs a task.
    #[must_use]
    pub fn client(&self) -> kube::Client {
        kube::Client::new(InProcess(self.clone()), NAMESPACE)
    }
}

/// The API as the service to which a client sends its requests.
#[derive(Clone, Debug)]
struct InProcess(Api);

impl Service<Request<Body>> for InProcess {
    type Response = Answer;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Answer, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let api = self.0.clone();
        Box::pin(async move {
            if request.headers().contains_key(UPGRADE) {
                return piped(api, request).await;
            }
            let answer = abort_on_error(api.handle(request).await);
            Ok(answer.map(|body| body.map_err(BoxError::from).boxed_unsync()))
        })
    }
}

/// Sends a request through a connection of its own. Both ends live as long as the response or the upgraded
/// connection.
async fn piped(api: Api, request: Request<Body>) -> Result<Answer, BoxError> {
    let (near, far) = tokio::io::duplex(PIPE);
    let answer = service_fn(move |request| {
        let api = api.clone();
        async move { Ok::<_, Infallible>(abort_on_error(api.handle(request).await)) }
    });
    let far = server::conn::http1::Builder::new().serve_connection(TokioIo::new(far), answer);
    drop(spawn_detached(far.with_upgrades()));
    let (mut sender, near) = client::conn::http1::handshake(TokioIo::new(near)).await?;
    drop(spawn_detached(near.with_upgrades()));
    let answer = sender.send_request(request).await?;
    Ok(answer.map(|body| body.map_err(BoxError::from).boxed_unsync()))
}
