//! The subresource `proxy` of pods and Services: forwards HTTP requests.
//!
//! Invariants: the pod or Service does not receive the client's credentials; a page in a response cannot act as one
//! of this server, because browsers treat it as a page without an origin.

use super::service;
use crate::PodConnection;
use crate::request::Call;
use crate::response::{BodyError, Failure, Reply};
use crate::served::Served;
use bytes::Bytes;
use futures::stream::{StreamExt, unfold};
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::Incoming;
use hyper::header::{
    ACCEPT_ENCODING, AUTHORIZATION, CONNECTION, CONTENT_LENGTH, CONTENT_SECURITY_POLICY, COOKIE,
    HOST, HeaderMap, HeaderName, HeaderValue, LOCATION, SET_COOKIE, TRANSFER_ENCODING, UPGRADE,
};
use hyper::{Request, Response};
use quorate_http::Connection;
use quorate_kinds::Pod;
use quorate_resources::{Error, GroupKind, Kind, ObjectKey};
use quorate_seams::{Task, timeout};
use quorate_tls::{AnyServer, client_config};
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// How long it may take until the response begins.
const LIMIT: Duration = Duration::from_secs(60);
/// Headers that are not forwarded, because they concern one connection or this server only.
const OWN: [HeaderName; 8] = [
    ACCEPT_ENCODING,
    AUTHORIZATION,
    CONNECTION,
    CONTENT_LENGTH,
    COOKIE,
    HOST,
    TRANSFER_ENCODING,
    UPGRADE,
];
/// Allows a page to run scripts, but gives it no origin.
const SANDBOX: &str = "sandbox allow-forms allow-scripts";

/// A port of a pod or a Service, with the requested path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ProxyTarget {
    is_service: bool,
    key: ObjectKey,
    port: String,
    secure: bool,
    /// The path up to `proxy`.
    prefix: String,
    path: String,
}

impl ProxyTarget {
    /// Reads the parts of a path: plural, name with scheme and port such as `https:web:443`, and the rest.
    pub(crate) fn parse(namespace: &str, plural: &str, name: &str, whole: &str) -> Option<Self> {
        let is_service = match plural {
            "services" => true,
            "pods" => false,
            _ => return None,
        };
        let parts: Vec<&str> = name.split(':').collect();
        let (scheme, name, port) = match parts[..] {
            [name] => ("", name, ""),
            [name, port] => ("", name, port),
            [scheme, name, port] => (scheme, name, port),
            _ => return None,
        };
        // The rest of the path, after the seven parts up to `proxy`, is forwarded unchanged.
        let path = (0..7).fold(whole, |rest, _| {
            let rest = rest.trim_start_matches('/');
            &rest[rest.find('/').unwrap_or(rest.len())..]
        });
        Some(Self {
            is_service,
            key: ObjectKey::namespaced(namespace, name),
            port: port.to_owned(),
            secure: scheme == "https",
            prefix: whole[..whole.len() - path.len()].to_owned(),
            path: if path.is_empty() { "/".to_owned() } else { path.to_owned() },
        })
    }

    async fn connect(&self, api: &Served, call: &Call) -> io::Result<PodConnection> {
        let objects = api.objects(false);
        if self.is_service {
            return service::connect(objects, &call.reach, &self.key, &self.port).await;
        }
        let pod = objects.get(&Pod::group_kind(), &self.key).await.map_err(io::Error::other)?;
        let pod: Pod = pod.decode().map_err(io::Error::other)?;
        let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
        let mut ports = containers.flat_map(|container| container.ports.iter().flatten());
        let named =
            ports.find(|port| self.port.is_empty() || port.name.as_ref() == Some(&self.port));
        let named = named.and_then(|port| u16::try_from(port.container_port).ok());
        let port = self.port.parse().ok().or(named).unwrap_or(80);
        let pods =
            call.reach.get().ok_or_else(|| io::Error::other("access to pods is not configured"))?;
        pods.connect(&self.key, port).await.map_err(io::Error::other)
    }

    fn failed(&self, reason: impl ToString) -> Failure {
        let kind = GroupKind::new("", if self.is_service { "Service" } else { "Pod" });
        let message = format!("error trying to reach {}: {}", self.key.name, reason.to_string());
        Failure::Objects(Error::Rejected { kind, key: self.key.clone(), code: 503, message })
    }
}

/// Forwards a request, and returns its response.
pub(crate) async fn forward(
    api: &Served,
    call: &Call,
    query: Option<&str>,
    headers: &HeaderMap,
    target: &ProxyTarget,
) -> Result<Reply, Failure> {
    let clock = api.objects(false).seams().clock.clone();
    let answered = timeout(&*clock, LIMIT, ask(api, call, query, headers, target)).await;
    let (response, runs) = answered
        .unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into()))
        .map_err(|error| target.failed(error))?;
    let (mut head, body) = response.into_parts();
    for name in [CONNECTION, CONTENT_LENGTH, SET_COOKIE, TRANSFER_ENCODING] {
        head.headers.remove(name);
    }
    head.headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(SANDBOX));
    let moved = head.headers.get(LOCATION).and_then(|to| to.to_str().ok());
    if let Some(path) = moved.filter(|path| path.starts_with('/') && !path.starts_with("//"))
        && let Ok(path) = HeaderValue::from_str(&format!("{}{path}", target.prefix))
    {
        head.headers.insert(LOCATION, path);
    }
    let frames = unfold((body, runs), |(mut body, runs)| async move {
        let frame = body.frame().await?.map_err(io::Error::other);
        Some((frame, (body, runs)))
    });
    let body_error = BodyError::default();
    let frames = body_error.record(frames).map(Ok);
    head.extensions.insert(body_error);
    Ok(Response::from_parts(head, StreamBody::new(frames).boxed_unsync()))
}

async fn ask(
    api: &Served,
    call: &Call,
    query: Option<&str>,
    headers: &HeaderMap,
    target: &ProxyTarget,
) -> io::Result<(Response<Incoming>, Task<hyper::Result<()>>)> {
    let stream = target.connect(api, call).await?;
    let host = target.key.name.clone();
    // As in Kubernetes, the certificates of pods are not verified: whoever may use the proxy chooses the destination.
    let tls = target.secure.then(|| client_config(Arc::new(AnyServer::default()), &[]));
    let tls = tls.transpose().map_err(io::Error::other)?;
    let mut connection = Connection::open(stream, tls.map(|tls| (tls.into(), &*host))).await?;
    let path = match query {
        Some(query) => format!("{}?{query}", target.path),
        None => target.path.clone(),
    };
    let mut request = Request::new(Full::new(Bytes::clone(&call.body)));
    *request.method_mut() = call.method.clone();
    *request.uri_mut() = path.parse().map_err(io::Error::other)?;
    for (name, value) in headers {
        let is_own = OWN.contains(name) || name.as_str().starts_with("impersonate-");
        if !is_own {
            request.headers_mut().append(name, value.clone());
        }
    }
    request.headers_mut().insert(HOST, HeaderValue::from_str(&host).map_err(io::Error::other)?);
    let response = connection.send(request).await.map_err(io::Error::other)?;
    Ok((response, connection.task))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rest_of_a_path_begins_behind_the_subresource_whatever_a_pod_is_called() {
        let start = "/api/v1/namespaces/proxies/pods/proxy-0/proxy";
        for (rest, path) in [("", "/"), ("/", "/"), ("/a/proxy?", "/a/proxy?")] {
            let whole = format!("{start}{rest}");
            let target = ProxyTarget::parse("proxies", "pods", "proxy-0", &whole).unwrap();
            assert_eq!((&*target.prefix, &*target.path), (start, path));
        }
    }
}
