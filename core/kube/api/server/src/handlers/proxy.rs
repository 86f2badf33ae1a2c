//! The subresource `proxy` of pods and Services: forwards HTTP requests, and rewrites the links and redirects in the
//! responses. A redirect that would leave the proxy is refused.

mod cookie;
mod links;
mod redirect;

use super::forward::{Forwarded, Upstream};
use crate::handlers::Call;
use crate::handlers::admission::admit_proxy;
use crate::outbound::{PodAccess, gate};
use crate::protocol::request::targets::ProxyTarget;
use crate::protocol::response::{Failure, Reply, reply};
use crate::served::Served;
use hyper::Method;
use hyper::header::{CONTENT_ENCODING, CONTENT_TYPE, COOKIE, HeaderValue, LOCATION, SET_COOKIE};
use links::{Links, Page};
use quorate_kinds::Pod;
use quorate_resources::{Error, GroupKind, Kind, Object, Objects};
use quorate_seams::timeout;
use quorate_tls::{AnyServer, client_config};
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// How long it may take until the response begins.
const LIMIT: Duration = Duration::from_secs(60);

impl ProxyTarget {
    /// The pod that answers, and its port.
    async fn resolve(&self, objects: &Objects) -> io::Result<(Object, u16)> {
        if self.is_service {
            return gate::pod_of_service(objects, &self.key, &self.port).await;
        }
        let object = objects.get(&Pod::group_kind(), &self.key).await.map_err(io::Error::other)?;
        let pod: Pod = object.decode().map_err(io::Error::other)?;
        let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
        let mut ports = containers.flat_map(|container| container.ports.iter().flatten());
        let named =
            ports.find(|port| self.port.is_empty() || port.name.as_ref() == Some(&self.port));
        let named = named.and_then(|port| u16::try_from(port.container_port).ok());
        Ok((object, self.port.parse().ok().or(named).unwrap_or(80)))
    }

    fn kind(&self) -> &'static str {
        if self.is_service { "Service" } else { "Pod" }
    }

    fn failed(&self, code: u16, reason: impl ToString) -> Failure {
        let kind = GroupKind::new("", self.kind());
        let message = format!("error trying to reach {}: {}", self.key.name, reason.to_string());
        Failure::Objects(Error::Rejected { kind, key: self.key.clone(), code, message })
    }

    async fn ask(&self, pod: PodAccess, port: u16, mut request: Forwarded) -> io::Result<Upstream> {
        request.headers.extend(request.cookies.take().map(|all| (COOKIE, all)));
        let outbound = pod.connect(port).await.map_err(io::Error::other)?;
        // As in Kubernetes, the certificates of pods are not verified: whoever may use the proxy chooses the destination.
        let tls = self.secure.then(|| client_config(Arc::new(AnyServer::default()), &[]));
        let tls = tls.transpose().map_err(io::Error::other)?.map(Arc::new);
        let path = if self.path.is_empty() { "/" } else { &self.path };
        request.send(outbound, tls, &self.key.name, path).await
    }
}

/// Forwards a request, and returns its response.
pub(crate) async fn forward(
    api: &Served,
    call: &Call,
    request: Forwarded,
    target: &ProxyTarget,
) -> Result<Reply, Failure> {
    admit_proxy(api, call, target.kind(), &target.key, &target.path).await?;
    let reads = matches!(request.method, Method::GET | Method::HEAD);
    if reads && target.path.is_empty() && !request.is_upgrade() {
        // Relative links in the page need the slash.
        let query = request.query.map(|query| format!("?{query}")).unwrap_or_default();
        let location = HeaderValue::try_from(format!("{}/{query}", target.prefix));
        let mut moved = reply::text(301, "");
        moved.headers_mut().extend(location.ok().map(|location| (LOCATION, location)));
        return Ok(moved);
    }
    let objects = api.objects(false);
    let (pod, port) = target.resolve(objects).await.map_err(|error| target.failed(503, error))?;
    let pod = call.to_pod(&pod)?;
    let answered = timeout(&*objects.seams().clock, LIMIT, target.ask(pod, port, request)).await;
    let mut upstream = answered
        .unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into()))
        .map_err(|error| target.failed(503, error))?;
    let links = Links { prefix: target.prefix.clone(), host: target.key.name.clone() };
    let is_redirect = upstream.response.status().is_redirection();
    let headers = upstream.response.headers_mut();
    if let Some(to) = headers.get(LOCATION).map(|to| links.rewrite(to.as_bytes())) {
        if is_redirect && !redirect::stays_below(&target.prefix, &target.path, &to) {
            let reason = "it redirects to a location outside the proxy, which is not permitted";
            return Err(target.failed(502, reason));
        }
        // This replaces further headers of the name, too.
        let to = HeaderValue::try_from(to).map_err(|error| target.failed(502, error))?;
        headers.insert(LOCATION, to);
    }
    let media_type = headers.get(CONTENT_TYPE).map(|it| it.as_bytes().to_ascii_lowercase());
    let is_page = media_type.is_some_and(|it| it.starts_with(b"text/html"));
    let mut page = (is_page && !headers.contains_key(CONTENT_ENCODING)).then(|| Page::new(links));
    let cookies =
        headers.get_all(SET_COOKIE).iter().map(|it| cookie::confine(&target.prefix, it.as_bytes()));
    let cookies: Vec<_> =
        cookies.flat_map(HeaderValue::try_from).map(|it| (SET_COOKIE, it)).collect();
    let mut reply = upstream.into_reply(move |piece| match &mut page {
        Some(page) => page.rewrite(&piece).into(),
        None => piece,
    });
    reply.headers_mut().extend(cookies);
    Ok(reply)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rest_of_a_path_begins_behind_the_subresource_whatever_a_pod_is_called() {
        let start = "/api/v1/namespaces/proxies/pods/proxy-0/proxy";
        for (rest, path) in [("", ""), ("/", "/"), ("/a/proxy?", "/a/proxy?")] {
            let whole = format!("{start}{rest}");
            let target = ProxyTarget::parse("proxies", "pods", "proxy-0", &whole).unwrap();
            assert_eq!((&*target.prefix, &*target.path), (start, path));
        }
    }
}
