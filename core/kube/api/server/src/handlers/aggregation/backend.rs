//! One aggregated server, and the requests to it. Each has a connection of its own.

use super::discovery;
use super::identity::{self, ClientCertificate};
use crate::access::User;
use crate::handlers::forward::{Forwarded, Upstream};
use crate::outbound::{PodReach, gate, trust};
use crate::protocol::flow_control::{FairSemaphore, StreamKey, StreamPermit, StreamTable};
use crate::protocol::media::Encoding;
use crate::protocol::response::{Failure, Reply, reply};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::StreamExt;
use hyper::Method;
use hyper::header::{ACCEPT, HeaderValue, LOCATION};
use quorate_kinds::APIService;
use quorate_kinds::k8s_openapi::apimachinery::pkg::apis::meta::v1::APIResource;
use quorate_resources::{Error, Kind, ObjectKey, Objects};
use quorate_seams::sync::{Mutex, RwLock};
use quorate_seams::{Clock, timeout};
use quorate_tls::{AnyServer, HTTP1};
use quorate_types::{ContextError, ErrorContext};
use rustls::ClientConfig;
use rustls::client::danger::ServerCertVerifier;
use serde_json::Value;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// How long it may take until the response to a client's request begins.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a request of this server itself may take, with its body.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest response to such a request.
const MAX_FETCHED_BYTES: usize = 8 << 20;
/// How much of an error response a message quotes.
const MAX_QUOTED_BYTES: usize = 200;
/// How many requests may wait for the server's response; one user gets at most half of them.
const MAX_WAITING: usize = 256;

/// The server of an APIService.
#[derive(Debug)]
pub(crate) struct Backend {
    pub(super) group: String,
    pub(super) version: String,
    /// The `spec` of the APIService.
    pub(super) spec: Value,
    pub(super) objects: Objects,
    reach: PodReach,
    tls: Result<Arc<ClientConfig>, ContextError>,
    waiting: FairSemaphore,
    /// The requests of users until their responses end. They do not count among the streams to the server's node.
    streams: StreamTable,
    /// What the server has said about itself, or why it is not available.
    pub(super) state: RwLock<Result<Arc<Documents>, ContextError>>,
    /// Asks for an early check.
    pub(super) failed: Notify,
    /// Deleted namespaces in which the server may still have objects.
    pub(super) deleted: Mutex<BTreeSet<String>>,
    /// Tells that there are such namespaces, and that the server is available.
    pub(super) cleanup: Notify,
}

/// What a server says about itself.
#[derive(Clone, Debug, Default)]
pub(super) struct Documents {
    pub(super) resources: Vec<APIResource>,
    /// The paths and definitions for OpenAPI v2.
    pub(super) v2: Option<Arc<Value>>,
    pub(super) v3: Option<HashedDocument>,
}

#[derive(Clone, Debug)]
pub(super) struct HashedDocument {
    pub(super) bytes: Bytes,
    pub(super) hash: u64,
}

impl Backend {
    /// Reads the `spec` of an APIService. It takes over from the backend for an earlier one, if any, so that requests
    /// need not wait for a check.
    pub(super) fn new(
        spec: Value,
        objects: &Objects,
        reach: &PodReach,
        certificate: &Arc<ClientCertificate>,
        earlier: Option<&Self>,
    ) -> Self {
        let unchecked = || Err("it has not been checked yet".into());
        Self {
            group: text(&spec["group"]).to_owned(),
            version: text(&spec["version"]).to_owned(),
            objects: objects.clone(),
            reach: reach.clone(),
            tls: tls(&spec, certificate),
            waiting: FairSemaphore::new(MAX_WAITING),
            streams: earlier.map(|it| it.streams.clone()).unwrap_or_default(),
            state: RwLock::new(earlier.map_or_else(unchecked, |it| it.state.read().clone())),
            failed: Notify::new(),
            deleted: Mutex::new(earlier.map(|it| it.deleted.lock().clone()).unwrap_or_default()),
            cleanup: Notify::new(),
            spec,
        }
    }

    /// The key of its APIService.
    pub(super) fn key(&self) -> ObjectKey {
        ObjectKey::cluster(format!("{}.{}", self.version, self.group))
    }

    /// The path under which it serves.
    pub(super) fn root(&self) -> String {
        format!("/apis/{}/{}", self.group, self.version)
    }

    pub(super) fn clock(&self) -> &dyn Clock {
        &*self.objects.seams().clock
    }

    /// What the server says about itself. The error says why it is not available.
    pub(super) fn documents(&self) -> Result<Arc<Documents>, ContextError> {
        let state = self.state.read().clone();
        state.with_context(|| format!("APIService {} is not available", self.key().name))
    }

    /// Answers the request of a user, who is authorized.
    pub(crate) async fn answer(
        &self,
        mut request: Forwarded,
        path: &str,
        user: &User,
    ) -> Result<Reply, Failure> {
        let documents = self.documents().map_err(|reason| self.failure(503, reason.to_string()))?;
        let is_root = path.split('/').filter(|part| !part.is_empty()).count() == 3;
        if is_root && matches!(request.method, Method::GET | Method::HEAD) {
            // Clients ask every group for this before they do anything, so it must not wait.
            return Ok(reply::value(200, &discovery::resources(self, &documents), Encoding::Json));
        }
        identity::describe(user, &mut request.headers)
            .map_err(|error| Failure::BadRequest(error.to_string()))?;
        let permit = self.waiting.acquire_in_time(self.clock(), user.name.as_str().into()).await;
        let _permit = permit.ok_or(Failure::Busy)?;
        let stream = self.streams.acquire(StreamKey {
            user: user.name.clone(),
            namespace: user.as_service_account().map(|(namespace, _)| namespace.to_owned()),
            target: format!("APIService {:?}", self.key().name),
        });
        let stream = stream.map_err(|refusal| self.failure(429, refusal.to_string()))?;
        let sent = self.send(request, path, Some(stream));
        let sent = timeout(self.clock(), RESPONSE_TIMEOUT, sent).await;
        let upstream =
            sent.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into())).map_err(|error| {
                self.failed.notify_one();
                self.failure(503, format!("error trying to reach service: {error}"))
            })?;
        let response = &upstream.response;
        if response.status().is_redirection() && response.headers().contains_key(LOCATION) {
            // The client would follow it with its credentials.
            let message = "the backend attempted to redirect this request, which is not permitted";
            return Err(self.failure(502, message.to_owned()));
        }
        Ok(upstream.into_reply(|piece| piece))
    }

    /// Sends a request of this server itself, and reads the body of a successful response.
    pub(super) async fn fetch(&self, method: Method, path: &str) -> io::Result<Bytes> {
        let mut request = Forwarded::own(method);
        request.headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
        identity::describe(&identity::aggregator(), &mut request.headers)
            .map_err(io::Error::other)?;
        let fetched = async {
            let upstream = self.send(request, path, None).await?;
            let status = upstream.response.status();
            let (mut pieces, mut body) = (upstream.into_body(), Vec::new());
            while let Some(piece) = pieces.next().await {
                body.extend_from_slice(&piece?);
                if body.len() > MAX_FETCHED_BYTES {
                    let message = format!("the response has more than {MAX_FETCHED_BYTES} bytes");
                    return Err(io::Error::other(message));
                }
            }
            if !status.is_success() {
                let quote = String::from_utf8_lossy(&body[..body.len().min(MAX_QUOTED_BYTES)]);
                return Err(io::Error::other(format!("the server returned {status}: {quote}")));
            }
            Ok(body.into())
        };
        let fetched = timeout(self.clock(), FETCH_TIMEOUT, fetched).await;
        fetched.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into()))
    }

    async fn send(
        &self,
        request: Forwarded,
        path: &str,
        permit: Option<StreamPermit>,
    ) -> io::Result<Upstream> {
        let named = &self.spec["service"];
        let (namespace, name) = (text(&named["namespace"]), text(&named["name"]));
        let (key, port) = (ObjectKey::namespaced(namespace, name), named["port"].as_i64());
        let port = port.and_then(|port| u16::try_from(port).ok()).unwrap_or(443);
        let outbound = gate::to_service(&self.objects, &self.reach, &key, port).await?;
        let tls = self.tls.clone().map_err(io::Error::other)?;
        request
            .send(outbound.counted(permit), Some(tls), &format!("{name}.{namespace}.svc"), path)
            .await
    }

    fn failure(&self, code: u16, message: String) -> Failure {
        Error::Rejected { kind: APIService::group_kind(), key: self.key(), code, message }.into()
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn tls(
    spec: &Value,
    certificate: &Arc<ClientCertificate>,
) -> Result<Arc<ClientConfig>, ContextError> {
    let verifier: Arc<dyn ServerCertVerifier> = if spec["insecureSkipTLSVerify"] == true {
        Arc::new(AnyServer::default())
    } else {
        let bundle = STANDARD.decode(text(&spec["caBundle"]));
        trust::verifier(&bundle.context("caBundle")?)?
    };
    let builder = quorate_tls::client_builder().map_err(ContextError::wrap)?;
    let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
    let mut config = builder.with_client_cert_resolver(Arc::clone(certificate) as _);
    config.alpn_protocols = vec![HTTP1.to_vec()];
    Ok(Arc::new(config))
}
