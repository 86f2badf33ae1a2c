//! Calls a webhook: one request and one response, both JSON over HTTPS. A redirect is a failure.

use super::{PodReach, gate, trust};
use crate::BoxError;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::header::{ACCEPT, CONTENT_TYPE, HOST};
use hyper::{Request, Uri};
use quorate_http::Connection;
use quorate_resources::{ObjectKey, Objects};
use quorate_seams::timeout;
use quorate_types::limits::MAX_MANIFEST_BYTES;
use quorate_types::{ContextError, ErrorContext};
use rustls::ClientConfig;
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;

/// The port of HTTPS.
const PORT: u16 = 443;
/// How much of an invalid response an error message quotes.
const MAX_QUOTED_BYTES: usize = 200;

/// A configured webhook. Errors in its configuration are reported when it is called.
#[derive(Clone, Debug)]
pub(crate) struct WebhookClient {
    target: Target,
    host: String,
    path: String,
    tls: Result<Arc<ClientConfig>, ContextError>,
    /// Whether its certificate is verified with the system's authorities, because the configuration
    /// contains none.
    is_public: bool,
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
        let is_public = bundle.is_empty();
        let tls = trust::config(&bundle);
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
                is_public,
            });
        }
        let url = text(&config["url"]).parse::<Uri>().context("url")?;
        let host = url.host().ok_or("url: host is missing")?;
        Ok(Self {
            host: host.trim_start_matches('[').trim_end_matches(']').to_owned(),
            target: Target::Host(url.port_u16().unwrap_or(PORT)),
            path: clean(url.path()),
            tls,
            is_public,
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
        let answer = answer.await.unwrap_or_else(|| Err("context deadline exceeded".into()));
        answer.with_context(|| format!("failed to call webhook: Post {url:?}"))
    }

    async fn post(
        &self,
        objects: &Objects,
        reach: &PodReach,
        path: &str,
        question: &Value,
    ) -> Result<Value, BoxError> {
        let tls = self.tls.clone()?;
        let outbound = match &self.target {
            Target::Host(port) => gate::to_url(&self.host, *port).await?,
            Target::Service(key, port) => gate::to_service(objects, reach, key, *port).await?,
        };
        let (stream, _permit) = outbound.into_parts();
        let opened = Connection::open(stream, Some((tls, &self.host))).await;
        let mut connection = opened.map_err(|error| match self.is_public {
            true => ContextError::new(format!(
                "{error}; clientConfig.caBundle is empty: set it to the webhook's certificate authority"
            )).with_source(error), false => ContextError::wrap(error),
        })?;
        let json = "application/json";
        let request = Request::post(path)
            .header(HOST, &self.host)
            .header(ACCEPT, json)
            .header(CONTENT_TYPE, json)
            .body(Full::new(Bytes::from(question.to_string())))?;
        let response = connection.send(request).await?;
        let status = response.status();
        let body =
            Limited::new(response.into_body(), MAX_MANIFEST_BYTES).collect().await?.to_bytes();
        let quote =
            || String::from_utf8_lossy(&body[..body.len().min(MAX_QUOTED_BYTES)]).into_owned();
        if !status.is_success() {
            return Err(format!("the server returned {status}: {}", quote()).into());
        }
        serde_json::from_slice(&body).map_err(|error| format!("{error} in {:?}", quote()).into())
    }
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
