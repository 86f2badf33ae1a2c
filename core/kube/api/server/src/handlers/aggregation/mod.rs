//! API aggregation: passes the requests for a group and version on to the server that its APIService names.
//!
//! `registration` follows the APIServices, `monitor` checks each server and fetches its documents, `backend` forwards
//! requests, `discovery` and `openapi` add to the local documents, and `cleanup` deletes what a server has in a deleted
//! namespace.
//!
//! Invariants: only requests for its own group and version ever wait for an aggregated server; what it says about itself
//! is limited in size and time, and cannot change what is said about other groups; built-in groups are never passed on,
//! except for `metrics.k8s.io` while its server is available.

mod backend;
mod cleanup;
mod discovery;
mod identity;
mod monitor;
mod openapi;
mod registration;

pub(crate) use backend::Backend;

use crate::pki::KeyPair;
use crate::protocol::flow_control::CpuPool;
use crate::protocol::media::Form;
use crate::protocol::request::query::decode;
use crate::protocol::request::targets::REVIEWS;
use crate::protocol::request::{Route, targets};
use crate::protocol::response::{Failure, Reply, reply};
use crate::protocol::{media, served_version};
use bytes::Bytes;
use http_body_util::{BodyExt, Collected};
use hyper::header::CONTENT_TYPE;
use hyper::{Method, StatusCode};
use identity::ClientCertificate;
use quorate_resources::Registry;
use quorate_seams::sync::RwLock;
use std::collections::BTreeSet;
use std::sync::Arc;
use thiserror::Error;

/// Why an aggregated server gave no answer, or the front proxy's certificate cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct AggregatorError(String);

/// The aggregated API servers of a cluster, as one API server sees them. Clones share their state.
///
/// It knows none until [`Api::run_aggregator`](crate::Api::run_aggregator) runs.
#[derive(Clone, Debug, Default)]
pub struct Aggregator(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    /// In the order of discovery.
    backends: RwLock<Vec<Arc<Backend>>>,
    certificate: Arc<ClientCertificate>,
    v2: Arc<openapi::MergedV2>,
}

impl Aggregator {
    /// Sets or replaces the client certificate of the front proxy. Aggregated servers believe the headers that name the
    /// user only if it is signed by the authority in the ConfigMap `extension-apiserver-authentication`.
    ///
    /// # Errors
    /// The certificate or its key cannot be read.
    pub fn set_certificate(&self, pair: &KeyPair) -> Result<(), AggregatorError> {
        self.0.certificate.set(pair).map_err(|error| {
            AggregatorError(format!("the certificate of the front proxy is invalid: {error}"))
        })
    }

    /// Whether an APIService with a Service is registered for a group and version.
    #[must_use]
    pub fn serves(&self, group: &str, version: &str) -> bool {
        self.find(group, version).is_some()
    }

    /// Reads a path below `/apis`, with its query, from its aggregated server, with all permissions.
    ///
    /// # Errors
    /// No server is registered for it, or that is not available, refuses, or takes more than ten seconds.
    pub async fn get(&self, path: &str) -> Result<Bytes, AggregatorError> {
        let backend = self.backend(path).ok_or_else(|| {
            let api: Vec<&str> = path.split('/').skip(2).take(2).collect();
            AggregatorError(format!("no APIService serves {}", api.join("/")))
        })?;
        backend.documents().map_err(|error| AggregatorError(error.to_string()))?;
        let read = backend.fetch(Method::GET, path).await;
        read.map_err(|error| AggregatorError(error.to_string()))
    }

    /// The groups and versions that a server with this registry serves itself, and never passes on.
    #[must_use]
    pub fn local_versions(registry: &Registry) -> BTreeSet<(String, String)> {
        let kinds = served_version::listed(registry)
            .map(|(group, version, _)| (group.to_owned(), version.to_owned()));
        let reviews = REVIEWS.iter().map(|review| (review.group.to_owned(), "v1".to_owned()));
        kinds.chain(reviews).collect()
    }

    /// The servers that requests go to.
    fn backends(&self) -> Vec<Arc<Backend>> {
        let mut all = self.0.backends.read().clone();
        // The measurements of the nodes stand in for a metrics-server that does not work.
        all.retain(|one| {
            (&*one.group, &*one.version) != (targets::USAGE_GROUP, targets::USAGE_VERSION)
                || one.documents().is_ok()
        });
        all
    }

    fn find(&self, group: &str, version: &str) -> Option<Arc<Backend>> {
        self.backends().into_iter().find(|one| one.group == group && one.version == version)
    }

    /// The server that answers a path, if this one does not.
    pub(crate) fn backend(&self, path: &str) -> Option<Arc<Backend>> {
        if self.0.backends.read().is_empty() {
            return None;
        }
        let mut parts = path.split('/').filter(|part| !part.is_empty()).map(decode);
        parts.next().filter(|root| root == "apis")?;
        self.find(&parts.next()?, &parts.next()?)
    }

    /// Whether aggregated servers add to the document of a route.
    pub(crate) fn extends(&self, route: &Route<'_>) -> bool {
        match route {
            Route::Groups | Route::OpenApiIndex | Route::OpenApiV2 => !self.backends().is_empty(),
            Route::Group(group) => self.backends().iter().any(|one| one.group == *group),
            Route::OpenApi(group, version) => self.serves(group, version),
            _ => false,
        }
    }

    /// Adds to the local document of such a route, which is JSON.
    pub(crate) async fn extend(
        &self,
        route: &Route<'_>,
        form: Form,
        local: Result<Reply, Failure>,
        cpu_pool: &CpuPool,
    ) -> Result<Reply, Failure> {
        if let Route::OpenApi(group, version) = route {
            let own = self.find(group, version).and_then(|one| one.documents().ok()?.v3.clone());
            return own.map_or(local, |own| Ok(reply::bytes("application/json", own.bytes)));
        }
        let (head, body) = match local {
            Ok(local) if local.status() == StatusCode::OK => local.into_parts(),
            Err(Failure::NoSuchPath) => reply::bytes("application/json", Bytes::new()).into_parts(),
            other => return other,
        };
        let local = body.collect().await.map(Collected::to_bytes).unwrap_or_default();
        let (backends, v2) = (self.backends(), Arc::clone(&self.0.v2));
        let is_protobuf = form == Form::Document && matches!(route, Route::OpenApiV2);
        let work: Box<dyn FnOnce() -> Bytes + Send> = match (route, form) {
            (Route::OpenApiV2, _) => Box::new(move || v2.get(local, &backends, is_protobuf)),
            (Route::OpenApiIndex, _) => Box::new(move || openapi::index(&local, &backends)),
            (Route::Group(name), _) => {
                let name = name.clone();
                Box::new(move || discovery::group(&local, &name, &backends))
            }
            (_, Form::Groups(_)) => Box::new(move || discovery::aggregated(&local, &backends)),
            _ => Box::new(move || discovery::groups(&local, &backends)),
        };
        let failed = || Failure::Internal("panic while merging documents".to_owned());
        let mut reply =
            reply::bytes(media::DOCUMENT[1], cpu_pool.run(work).await.ok_or_else(failed)?);
        if let Some(media_type) = head.headers.get(CONTENT_TYPE).filter(|_| !is_protobuf) {
            reply.headers_mut().insert(CONTENT_TYPE, media_type.clone());
        }
        Ok(reply)
    }
}
