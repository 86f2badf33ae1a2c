//! Calls a webhook: one request and one response, both JSON over HTTPS. A redirect is a failure.

use super::pool::{Connection, Peer, Pool};
use super::service::Endpoint;
use super::{PodReach, gate, trust};
use crate::BoxError;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{ACCEPT, CONTENT_TYPE, HOST};
use hyper::{Request, Response, Uri};
use quorate_http::Sender;
use quorate_resources::{ObjectKey, Objects};
use quorate_seams::timeout;
use quorate_types::limits::MAX_MANIFEST_BYTES;
use quorate_types::{ContextError, ErrorContext};
use rustls::ClientConfig;
use serde_json::Value;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The port of HTTPS.
const PORT: u16 = 443;
/// A response may be as long as a manifest, plus this many times its request: converted objects may grow, or be indented.
const MAX_GROWTH: usize = 8;
/// How much of an invalid response an error message quotes.
const MAX_QUOTED_BYTES: usize = 200;

/// A configured webhook. Errors in its configuration are reported when it is called.
#[derive(Clone, Debug)]
pub(crate) struct WebhookClient {
    target: Target,
    host: String,
    path: String,
    /// The trusted certificates. If there are none, those of the system are trusted.
    bundle: Arc<[u8]>,
    tls: OnceLock<Result<Arc<ClientConfig>, ContextError>>,
}

#[derive(Clone, Debug)]
enum Target {
    Host(u16),
    Service(ObjectKey, u16),
}

impl WebhookClient {
    /// Reads a `clientConfig`.
    pub(crate) fn of(config: &Value) -> Result<Self, ContextError> {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let bundle = STANDARD.decode(text(&config["caBundle"])).unwrap_or_default();
        let bundle = Arc::from(bundle);
        let tls = OnceLock::new();
        let service = &config["service"];
        if service.is_object() {
            let (namespace, name) = (text(&service["namespace"]), text(&service["name"]));
            let port = service["port"].as_i64().and_then(|port| u16::try_from(port).ok());
            return Ok(Self {
                host: format!("{name}.{namespace}.svc"),
                target: Target::Service(
                    ObjectKey::namespaced(namespace, name),
                    port.unwrap_or(PORT),
                ),
                path: clean(&text(&service["path"])),
                tls,
                bundle,
            });
        }
        let url = text(&config["url"]).parse::<Uri>().context("url")?;
        let host = url.host().ok_or("url: host is missing")?;
        Ok(Self {
            host: host.trim_start_matches('[').trim_end_matches(']').to_owned(),
            target: Target::Host(url.port_u16().unwrap_or(PORT)),
            path: clean(url.path()),
            tls,
            bundle,
        })
    }

    /// Sends a request, and waits for the response for a limited time.
    ///
    /// # Errors
    /// The messages are those of Go's HTTP client, because people search for them.
    pub(crate) async fn ask(
        &self,
        objects: &Objects,
        reach: &PodReach,
        question: &Value,
        limit: Duration,
    ) -> Result<Value, ContextError> {
        let (Target::Host(port) | Target::Service(_, port)) = &self.target;
        let path = format!("{}?timeout={}s", self.path, limit.as_secs());
        let url = format!("https://{}:{port}{path}", self.host);
        let answer =
            timeout(&*objects.seams().clock, limit, self.post(objects, reach, &path, question));
        let answer = answer.await.unwrap_or_else(|| {
            pool_of(objects).close_all(&self.host);
            Err("context deadline exceeded".into())
        });
        answer.with_context(|| format!("failed to call webhook: Post {url:?}"))
    }

    async fn post(
        &self,
        objects: &Objects,
        reach: &PodReach,
        path: &str,
        question: &Value,
    ) -> Result<Value, BoxError> {
        let endpoint = match &self.target {
            Target::Host(port) => Endpoint { host: self.host.clone(), port: *port, pod: None },
            Target::Service(key, port) => gate::endpoint_of(objects, key, *port).await?,
        };
        let is_service = matches!(self.target, Target::Service(..));
        let peer = Peer {
            endpoint,
            is_service,
            name: self.host.clone(),
            bundle: Arc::clone(&self.bundle),
        };
        let body = Bytes::from(serde_json::to_vec(question)?);
        let max_bytes = MAX_MANIFEST_BYTES + MAX_GROWTH * body.len();
        let json = "application/json";
        let request = Request::post(path)
            .header(HOST, &self.host)
            .header(ACCEPT, json)
            .header(CONTENT_TYPE, json)
            .body(Full::new(body))?;
        let pool = pool_of(objects);
        let (connection, response) =
            self.send(pool.take(&peer), reach, &peer.endpoint, request).await?;
        let status = response.status();
        let body = Limited::new(response.into_body(), max_bytes).collect().await?.to_bytes();
        pool.put(peer, connection, &*objects.seams().clock);
        let quote =
            || String::from_utf8_lossy(&body[..body.len().min(MAX_QUOTED_BYTES)]).into_owned();
        if !status.is_success() {
            return Err(format!("{}: {}", describe(status), quote()).into());
        }
        serde_json::from_slice(&body).map_err(|error| format!("{error} in {:?}", quote()).into())
    }

    /// Sends a request on an idle connection, or on a new one if there is none or the server has closed it. Reviews may
    /// be repeated: a write that meets a conflict repeats them, too.
    async fn send(
        &self,
        idle: Option<Connection>,
        reach: &PodReach,
        endpoint: &Endpoint,
        request: Request<Full<Bytes>>,
    ) -> Result<(Connection, Response<Incoming>), BoxError> {
        if let Some(mut connection) = idle
            && let Ok(response) = send_again(&mut connection, request.clone()).await
        {
            return Ok((connection, response));
        }
        let tls = self.tls.get_or_init(|| trust::config(&self.bundle)).clone()?;
        let outbound = match &self.target {
            Target::Host(port) => gate::to_url(&self.host, *port).await?,
            Target::Service(..) => gate::to_endpoint(reach, endpoint).await?,
        };
        let (stream, _) = outbound.into_parts();
        let opened = Connection::open(stream, Some((tls, &self.host))).await;
        let mut connection = opened.map_err(|error| {
            if !self.bundle.is_empty() {
                return ContextError::wrap(error);
            }
            let hint =
                "clientConfig.caBundle is empty: set it to the webhook's certificate authority";
            ContextError::new(format!("{error}; {hint}")).with_source(error)
        })?;
        let response = connection.send(request).await?;
        Ok((connection, response))
    }
}

fn pool_of(objects: &Objects) -> Arc<Pool> {
    objects.shared("webhooks", Pool::default)
}

async fn send_again(
    connection: &mut Connection,
    request: Request<Full<Bytes>>,
) -> hyper::Result<Response<Incoming>> {
    // The task of the connection may still be finishing the last response.
    if let Sender::Http1(sender) = &mut connection.sender {
        sender.ready().await?;
    }
    connection.send(request).await
}

/// A path as Kubernetes requests it, after Go's `path.Clean`. envtest, for one, configures `//mutate`.
fn clean(path: &str) -> String {
    let mut segments = Vec::new();
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => _ = segments.pop(),
            _ => segments.push(segment),
        }
    }
    format!("/{}", segments.join("/"))
}

/// What client-go says of a status code.
fn describe(status: hyper::StatusCode) -> String {
    let words = match status.as_u16() {
        400 => "rejected our request for an unknown reason",
        401 => "has asked for the client to provide credentials",
        404 => "could not find the requested resource",
        405 => "does not allow this method on the requested resource",
        422 => "rejected our request due to an error in our request",
        503 => "is currently unable to handle the request",
        _ => return format!("the server returned {status}"),
    };
    format!("the server {words} ({status})")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn paths_are_cleaned_as_by_kubernetes() {
        for (given, requested) in
            [("", "/"), ("//mutate", "/mutate"), ("/a/b/", "/a/b"), ("/../a/./b/../c", "/a/c")]
        {
            for config in [
                json!({ "url": format!("https://127.0.0.1{given}") }),
                json!({ "service": { "path": given } }),
            ] {
                assert_eq!(WebhookClient::of(&config).unwrap().path, requested);
            }
        }
    }
}
