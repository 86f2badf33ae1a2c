//! Custom and external metrics from a server of Kubernetes' metrics APIs.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_api_client::{Call, Channel, ClientOptions, OptionsError};
use quorate_controllers::{Metrics, MetricsError, PodSample};
use quorate_kinds::{LabelSelector, label_selector};
use quorate_macros::async_impl;
use quorate_resources::timestamp;
use quorate_seams::SystemClock;
use quorate_types::{ObjectKey, Quantity, Requirement, Selector};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

/// Characters that must be escaped in a path.
const ESCAPED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'*');

/// A source of metrics for `ClusterBuilder::metrics`: a server that implements
/// `custom.metrics.k8s.io/v1beta2` and `external.metrics.k8s.io/v1beta1`, such as the adapters of KEDA and Prometheus.
///
/// CPU and memory are still measured by the nodes of the cluster. `quorate` has it with the feature `worker`.
#[derive(Clone)]
pub struct MetricsServer {
    get: Arc<dyn Fn(String) -> Response + Send + Sync>,
}

/// The body of a successful response, or why there is none.
type Response = Pin<Box<dyn Future<Output = Result<Vec<u8>, String>> + Send>>;

impl fmt::Debug for MetricsServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MetricsServer").finish_non_exhaustive()
    }
}

impl MetricsServer {
    /// Uses the server behind these options: its URL or several equivalent ones, the authority to trust, and a token.
    ///
    /// # Errors
    /// The authority cannot be used.
    pub fn new(options: ClientOptions) -> Result<Self, OptionsError> {
        let channel = Channel::new(options, SystemClock::shared())?;
        Ok(Self::through(move |path| {
            let channel = channel.clone();
            Box::pin(async move {
                let answer = channel.ask(&Call::get(path)).await;
                let (status, body) = answer.map_err(|error| error.to_string())?;
                if !status.is_success() {
                    let text = String::from_utf8_lossy(&body);
                    return Err(format!("the metrics server responded with {status}: {text}"));
                }
                Ok(body)
            })
        }))
    }

    /// Reads each path, with its query, by a function.
    #[doc(hidden)]
    pub fn through(get: impl Fn(String) -> Response + Send + Sync + 'static) -> Self {
        Self { get: Arc::new(get) }
    }

    /// Requests the values at a path.
    async fn items(&self, what: &str, call: Call) -> Result<Vec<Value>, MetricsError> {
        let unavailable = |reason| MetricsError::Unavailable { what: what.to_owned(), reason };
        let body = (self.get)(call.path().to_owned()).await.map_err(unavailable)?;
        let list = serde_json::from_slice::<Value>(&body);
        let mut list = list.map_err(|error| unavailable(error.to_string()))?;
        match list.get_mut("items").map(Value::take) {
            Some(Value::Array(items)) => Ok(items),
            _ => Err(unavailable("the metrics server's response is not a list".to_owned())),
        }
    }
}

#[async_impl]
impl Metrics for MetricsServer {
    async fn pods(
        &self,
        namespace: &str,
        selector: &Selector,
        metric: &str,
    ) -> Result<BTreeMap<String, PodSample>, MetricsError> {
        let path = custom(&[namespace, "pods", "*", metric]);
        let call = Call::get(path).with("labelSelector", &selector_text(selector));
        let items = self.items(metric, call).await?;
        let sample = |item: &Value| {
            let name = item["describedObject"]["name"].as_str()?.to_owned();
            let time = item["timestamp"].as_str().and_then(timestamp::parse)?;
            let window = item["windowSeconds"].as_i64().or(item["window"].as_i64()).unwrap_or(60);
            Some((name, PodSample { value: value(item)?, time, window }))
        };
        Ok(items.iter().filter_map(sample).collect())
    }

    async fn object(
        &self,
        kind: &str,
        object: &ObjectKey,
        metric: &str,
    ) -> Result<Quantity, MetricsError> {
        let registry = quorate_kinds::registry();
        let resource = match registry.by_name(kind) {
            Some(info) => info.qualified_plural(),
            // Most plurals are formed like this; if it is wrong, the server says so.
            None => format!("{}s", kind.to_lowercase()),
        };
        let namespace = object.namespace.as_deref().unwrap_or_default();
        let path = match kind {
            "Namespace" => custom(&[&object.name, "metrics", metric]),
            _ => custom(&[namespace, &resource, &object.name, metric]),
        };
        let what = format!("{metric} of {kind} {object}");
        let items = self.items(&what, Call::get(path)).await?;
        let reason = || "the metrics server has no value for it".to_owned();
        let found = items.first().and_then(value);
        found.ok_or_else(|| MetricsError::Unavailable { what, reason: reason() })
    }

    async fn external(
        &self,
        namespace: &str,
        metric: &str,
        selector: Option<&LabelSelector>,
    ) -> Result<Vec<Quantity>, MetricsError> {
        let refused = |error: quorate_types::SelectorError| MetricsError::Unavailable {
            what: metric.to_owned(),
            reason: error.to_string(),
        };
        let selector =
            selector.map(label_selector).transpose().map_err(refused)?.unwrap_or_default();
        let path = path("/apis/external.metrics.k8s.io/v1beta1/namespaces", &[namespace, metric]);
        let call = Call::get(path).with("labelSelector", &selector_text(&selector));
        let items = self.items(metric, call).await?;
        Ok(items.iter().filter_map(value).collect())
    }
}

fn value(item: &Value) -> Option<Quantity> {
    item["value"].as_str()?.parse().ok()
}

fn custom(parts: &[&str]) -> String {
    path("/apis/custom.metrics.k8s.io/v1beta2/namespaces", parts)
}

/// Joins and escapes the parts of a path: names of metrics may contain any character.
fn path(base: &str, parts: &[&str]) -> String {
    let mut path = base.to_owned();
    for part in parts {
        path.push('/');
        path.extend(utf8_percent_encode(part, ESCAPED));
    }
    path
}

/// A selector in the syntax of `kubectl -l`.
fn selector_text(selector: &Selector) -> String {
    let text = |requirement: &Requirement| match requirement {
        Requirement::In(key, values) if values.len() == 1 => format!("{key}={}", values[0]),
        Requirement::In(key, values) => format!("{key} in ({})", values.join(",")),
        Requirement::NotIn(key, values) => format!("{key} notin ({})", values.join(",")),
        Requirement::Exists(key) => key.clone(),
        Requirement::DoesNotExist(key) => format!("!{key}"),
        Requirement::GreaterThan(key, bound) => format!("{key}>{bound}"),
        Requirement::LessThan(key, bound) => format!("{key}<{bound}"),
        // There are no other operators so far.
        _ => String::new(),
    };
    let all: Vec<String> = selector.requirements().iter().map(text).collect();
    all.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::spawn;
    use serde_json::json;
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::{TcpListener, TcpStream};

    /// Answers one request like an adapter, or with 404 if it is not one of the expected requests.
    async fn answer(stream: TcpStream) {
        let mut stream = BufReader::new(stream);
        let (mut asked, mut line) = (String::new(), String::new());
        stream.read_line(&mut asked).await.unwrap();
        while line != "\r\n" {
            line.clear();
            stream.read_line(&mut line).await.unwrap();
        }
        let item = json!({
            "describedObject": { "kind": "Pod", "name": "web-1" }, "metric": { "name": "m" },
            "timestamp": "2026-01-01T00:00:00Z", "windowSeconds": 30, "value": "1500m",
        });
        let expected = [
            "GET /apis/external.metrics.k8s.io/v1beta1/namespaces/shop/queue%7Cjobs?labelSelector=queue%3Da ",
            "GET /apis/custom.metrics.k8s.io/v1beta2/namespaces/shop/pods/*/rate?labelSelector=app%3Dweb%2Ctier%20in%20%28a%2Cb%29 ",
            "GET /apis/custom.metrics.k8s.io/v1beta2/namespaces/shop/ingresses.networking.k8s.io/main/hits ",
        ];
        let known = expected.iter().any(|expected| asked.starts_with(expected));
        let (status, body) = if known {
            ("200 OK", json!({ "items": [item] }).to_string())
        } else {
            ("404 Not Found", format!("nobody measures {asked}"))
        };
        let length = body.len();
        let head = format!("HTTP/1.1 {status}\r\ncontent-length: {length}\r\n\r\n");
        stream.write_all((head + &body).as_bytes()).await.unwrap();
    }

    #[tokio::test]
    async fn requests_follow_the_custom_and_external_metrics_apis() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let _server = spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                answer(stream).await;
            }
        });
        let server = MetricsServer::new(ClientOptions::new([url]).unwrap()).unwrap();
        let value = Quantity::from_milli(1500);
        let queue = LabelSelector {
            match_labels: Some(BTreeMap::from([("queue".to_owned(), "a".to_owned())])),
            ..LabelSelector::default()
        };
        assert_eq!(server.external("shop", "queue|jobs", Some(&queue)).await, Ok(vec![value]));
        let pods = Selector::parse("app=web,tier in (a,b)").unwrap();
        let samples = server.pods("shop", &pods, "rate").await.unwrap();
        let sample = PodSample { value, time: 1_767_225_600, window: 30 };
        assert_eq!(samples, BTreeMap::from([("web-1".to_owned(), sample)]));
        let main = ObjectKey::namespaced("shop", "main");
        assert_eq!(server.object("Ingress", &main, "hits").await, Ok(value));
        let error = server.object("Ingress", &main, "none").await.unwrap_err().to_string();
        assert!(error.contains("none of Ingress shop/main") && error.contains("404"), "{error}");
    }
}
