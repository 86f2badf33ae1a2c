//! Forwards a request to a pod, and its response to the client.
//!
//! Invariant: no request gets two responses, and none is lost because a pod terminates. If the pod refused it, or it has no
//! body and an idempotent method (`GET` and the like), it is sent to another pod.

use crate::deadline::Deadline;
use crate::headers::{self, ClientInfo};
use crate::pod_connection::{PodConnection, Protocol, SendError};
use crate::pool::{Borrowed, Pool, Relayed, Sent, Tasks};
use crate::server::ConnectionSlot;
use crate::settings::Settings;
use crate::upload::Upload;
use crate::upload_budget::UploadBudget;
use crate::upstream::Upstream;
use http_body_util::{Either, Empty, Full};
use hyper::body::{Body, Bytes, Incoming};
use hyper::header::{CONTENT_TYPE, HOST, HeaderValue};
use hyper::http::request::Parts;
use hyper::rt::Executor;
use hyper::upgrade::OnUpgrade;
use hyper::{Request, Response, StatusCode, Uri, Version};
use hyper_util::rt::TokioIo;
use quorate_network::Connection;
use quorate_seams::Seams;
use std::sync::Arc;
use tokio::io::copy_bidirectional;

/// Limit on the attempts to get a response to one request.
const MAX_ATTEMPTS: usize = 8;

/// The response to a client.
pub(crate) type Answer = Response<Either<Relayed, Full<Bytes>>>;

/// Forwards requests to pods.
#[derive(Debug)]
pub(crate) struct Forwarder {
    pub(crate) pool: Arc<Pool>,
    pub(crate) seams: Seams,
    /// The tasks of connections that were upgraded to another protocol.
    pub(crate) upgraded: Tasks,
}

/// A response of the proxy itself.
pub(crate) fn own(status: StatusCode) -> Answer {
    let reason = status.canonical_reason().unwrap_or_default();
    let mut answer =
        Response::new(Either::Right(Full::from(format!("{} {reason}\n", status.as_u16()))));
    *answer.status_mut() = status;
    let text = HeaderValue::from_static("text/plain; charset=utf-8");
    answer.headers_mut().insert(CONTENT_TYPE, text);
    answer
}

/// What is needed to send a request to a pod, and to send it again.
struct ProxyRequest<'s> {
    settings: &'s Settings,
    protocol: Protocol,
    head: Parts,
    /// `None` for a request without a body.
    body: Option<Upload>,
    /// Whether it is safe to execute the request twice.
    repeatable: bool,
}

impl Forwarder {
    /// Forwards a request to the pods of an upstream. `host` is the host that the client has requested.
    pub(crate) async fn forward(
        &self,
        to: &Arc<Upstream>,
        settings: &Settings,
        mut request: Request<Incoming>,
        asked: &ClientInfo,
        host: &HeaderValue,
        uploads: &Arc<UploadBudget>,
    ) -> Answer {
        let is_multiplexed = request.version() == Version::HTTP_2;
        let protocol = headers::upgrade(request.headers());
        let protocol = protocol.filter(|_| request.version() == Version::HTTP_11);
        let place = request.extensions_mut().remove::<ConnectionSlot>();
        let client = protocol.is_some().then(|| (hyper::upgrade::on(&mut request), place));
        let (mut head, body) = request.into_parts();
        let http2 =
            protocol.is_none() && (settings.protocol.http2 || to.speaks_http2(&head.headers));
        headers::strip(&mut head.headers);
        headers::join_cookies(&mut head.headers);
        if let Some(protocol) = protocol {
            headers::set_upgrade(&mut head.headers, protocol);
        }
        headers::forwarded(&mut head.headers, asked, host);
        let protocol = Protocol { http2, ..settings.protocol };
        address(&mut head, settings.upstream_host.as_ref().unwrap_or(host), protocol);
        let body = if body.is_end_stream() {
            None
        } else {
            let permit = is_multiplexed.then(|| uploads.permit(asked.by));
            let upload =
                Upload::new(body, &self.seams.clock, settings.max_body_bytes, http2, permit);
            let Some(upload) = upload else { return own(StatusCode::TOO_MANY_REQUESTS) };
            Some(upload)
        };
        let repeatable = body.is_none() && client.is_none() && head.method.is_idempotent();
        let question = ProxyRequest { settings, protocol, head, body, repeatable };
        match self.ask(to, question, asked).await {
            Ok((answer, pod)) => self.relay(answer, pod, client),
            Err(status) => own(status),
        }
    }

    /// Tries one pod after another until one responds.
    async fn ask(
        &self,
        to: &Arc<Upstream>,
        question: ProxyRequest<'_>,
        asked: &ClientInfo,
    ) -> Result<(Response<Incoming>, Borrowed), StatusCode> {
        let ProxyRequest { settings, protocol, .. } = question;
        let (clock, mut tried) = (&self.seams.clock, Vec::new());
        let mut status = StatusCode::SERVICE_UNAVAILABLE;
        // The pod may have closed an idle connection: then try the same pod again on a new one.
        let mut again = None;
        let mut hold = self.pool.dialer.activator().hold(&to.pods, asked.by).await;
        let mut attempts = 0;
        while attempts < MAX_ATTEMPTS {
            let fresh = again.is_some();
            let random = self.seams.random.next_u64();
            let chosen =
                again.take().or_else(|| to.pods.choose(random, clock.now(), &tried, asked.by));
            let Some(mut chosen) = chosen else {
                let Some(hold) = &mut hold else { break };
                if !hold.retry().await {
                    break;
                }
                tried.clear();
                continue;
            };
            hold.as_ref().inspect(|hold| hold.keep_for(&mut chosen));
            let pod = chosen.address();
            let has_others = || to.pods.any(|other| other != pod && !tried.contains(&other));
            let idle = if fresh { None } else { self.pool.reuse(pod, protocol).await };
            let connection = match idle {
                Some(idle) => Ok(idle),
                // Boxed: this future is large, and hardly any request needs it.
                None => {
                    Box::pin(self.pool.open(pod, protocol, settings.connect_timeout, &has_others))
                        .await
                }
            };
            let Ok(mut connection) = connection else {
                to.pods.eject(pod, clock.now());
                tried.push(pod);
                status = StatusCode::BAD_GATEWAY;
                // A held request has a time limit instead.
                attempts += usize::from(hold.is_none());
                continue;
            };
            attempts += 1;
            if let Some(answer) = self.attempt(&mut connection, &question).await? {
                let pool = Arc::clone(&self.pool);
                return Ok((
                    answer,
                    Borrowed { pool, connection, pod: chosen, upload: question.body },
                ));
            }
            status = StatusCode::BAD_GATEWAY;
            if fresh {
                to.pods.eject(pod, clock.now());
                tried.push(pod);
            } else {
                again = Some(chosen);
            }
        }
        Err(status)
    }

    /// Sends a request once. Returns `None` if it has failed and may be sent again.
    async fn attempt(
        &self,
        connection: &mut PodConnection,
        question: &ProxyRequest<'_>,
    ) -> Result<Option<Response<Incoming>>, StatusCode> {
        let clock = &*self.seams.clock;
        let upload = question.body.as_ref();
        let body: Sent = match upload {
            Some(upload) => Either::Left(upload.attempt().ok_or(StatusCode::BAD_GATEWAY)?),
            None => Either::Right(Empty::new()),
        };
        let deadline = Deadline { begun: clock.now(), settings: question.settings, upload };
        let sent = connection
            .send(Request::from_parts(question.head.clone(), body), clock, deadline)
            .await;
        let (error, may_repeat) = match sent {
            _ if upload.is_some_and(Upload::is_too_large) => {
                return Err(StatusCode::PAYLOAD_TOO_LARGE);
            }
            _ if upload.is_some_and(Upload::is_over_budget) => {
                return Err(StatusCode::TOO_MANY_REQUESTS);
            }
            Ok(answer) => {
                if let Some(upload) = upload {
                    upload.commit();
                }
                return Ok(Some(answer));
            }
            Err(SendError::TimedOut) => return Err(StatusCode::GATEWAY_TIMEOUT),
            Err(SendError::Refused(error)) => (error, true),
            Err(SendError::Lost(error)) => (error, question.repeatable),
        };
        tracing::debug!(%error, "pod did not respond");
        if may_repeat { Ok(None) } else { Err(StatusCode::BAD_GATEWAY) }
    }

    fn relay(
        &self,
        mut answer: Response<Incoming>,
        from: Borrowed,
        client: Option<(OnUpgrade, Option<ConnectionSlot>)>,
    ) -> Answer {
        let changed = answer.status() == StatusCode::SWITCHING_PROTOCOLS;
        let protocol = changed.then(|| headers::upgrade(answer.headers())).flatten();
        headers::strip(answer.headers_mut());
        // An intermediary sends its own version, not the pod's (RFC 9112, section 2.3). hyper adapts it to the client.
        *answer.version_mut() = Version::HTTP_11;
        if let (Some((client, place)), Some(protocol)) = (client, protocol) {
            headers::set_upgrade(answer.headers_mut(), protocol);
            let pod = hyper::upgrade::on(&mut answer);
            self.upgraded.execute(join(client, pod, (from.pod, place)));
            return answer.map(|_| Either::Right(Full::default()));
        }
        if changed {
            // The client has not asked for an upgrade.
            return own(StatusCode::BAD_GATEWAY);
        }
        answer.map(|body| Either::Left(Relayed::new(body, from)))
    }
}

/// Writes the request line and the host in the form that the pod's protocol needs.
fn address(head: &mut Parts, host: &HeaderValue, protocol: Protocol) {
    let path = head.uri.path_and_query().cloned();
    let path = path.unwrap_or_else(|| hyper::http::uri::PathAndQuery::from_static("/"));
    if !protocol.http2 {
        head.headers.insert(HOST, host.clone());
        (head.uri, head.version) = (Uri::from(path), Version::HTTP_11);
        return;
    }
    head.headers.remove(HOST);
    let scheme = if protocol.tls { "https" } else { "http" };
    let whole =
        Uri::builder().scheme(scheme).authority(host.as_bytes()).path_and_query(path.clone());
    (head.uri, head.version) = (whole.build().unwrap_or_else(|_| path.into()), Version::HTTP_2);
}

/// Copies bytes in both directions until one side ends.
async fn join(client: OnUpgrade, pod: OnUpgrade, _counted: (Connection, Option<ConnectionSlot>)) {
    if let (Ok(client), Ok(pod)) = tokio::join!(client, pod) {
        // Either side may close its connection at any time.
        let _ = copy_bidirectional(&mut TokioIo::new(client), &mut TokioIo::new(pod)).await;
    }
}
