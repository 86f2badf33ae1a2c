//! Passes a request to the handler of its route.

use super::{Api, Inner};
use crate::handlers::endpoints::health::health;
use crate::handlers::endpoints::{components, key_value, logs, node_proxy, paths, statusz, usage};
use crate::handlers::{Call, admission, verbs};
use crate::protocol::flow_control::offload;
use crate::protocol::media;
use crate::protocol::media::Form;
use crate::protocol::request::Route;
use crate::protocol::request::route::route;
use crate::protocol::response::{Failure, Reply, reply};
use crate::served::openapi::Document;
use crate::served::{Served, discovery};
use crate::{access, metrics};
use hyper::Method;
use quorate_kinds::KUBERNETES_MINOR as MINOR;
use serde_json::json;
use tracing::Instrument;

/// The commit that the program was built from. Git's name for none is all zeros; clients expect hexadecimal digits.
const COMMIT: &str = match option_env!("QUORATE_COMMIT") {
    Some(commit) if !commit.is_empty() => commit,
    _ => "0000000000000000000000000000000000000000",
};

impl Api {
    /// Rare handlers are boxed: a future is as large as its largest branch, and is copied whole.
    pub(super) async fn dispatch(
        &self,
        served: &Served,
        call: &Call,
        route: Route<'_>,
    ) -> Result<Reply, Failure> {
        if access::is_signing_request(call, || call.peek()) {
            return Box::pin(access::sign(call, &call.caller, || call.object())).await;
        }
        match route {
            Route::Nothing if self.reads_own(call, "/") => {
                Ok(reply::value(200, &discovery::root(served.registry()), call.accepted.encoding))
            }
            Route::Nothing if self.reads_own(call, "/statusz") => {
                Ok(statusz::statusz(served, call))
            }
            Route::Bindings(namespace) => Box::pin(verbs::bindings(served, call, &namespace)).await,
            Route::Objects(target) if target.is_pod_log() => {
                Box::pin(logs::log(self.inner.providers.logs.clone(), served, call, &target)).await
            }
            Route::Objects(target) if key_value::is_target(&target) => {
                Box::pin(key_value::answer(served, call, &target)).await
            }
            Route::Objects(target) => {
                if target.subresource.as_deref() == Some("token") {
                    Box::pin(access::may_request_token(&call.caller, &target, || call.peek()))
                        .await?;
                    Box::pin(admission::admit_token(served, call, &target)).await?;
                }
                verbs::objects(served, call, &target).await
            }
            Route::Review(target) => Box::pin(verbs::review(call, &target)).await,
            Route::Usage(target) => Box::pin(usage::usage(served, call, &target)).await,
            Route::Components(name) => {
                Box::pin(components::answer(served, call, name.as_deref())).await
            }
            Route::Node(target) => Box::pin(node_proxy::answer(served, call, &target)).await,
            Route::Nothing if access::is_oidc_path(&call.path) => {
                access::oidc_document(call, &call.caller)
            }
            Route::Nothing if call.path == access::Revocation::PATH => {
                Box::pin(access::revocations(call, &call.caller, || call.object())).await
            }
            Route::Nothing => Box::pin(paths::answer(&self.inner.providers.paths, call)).await,
            _ if call.method != Method::GET => Err(Failure::NoSuchVerb),
            Route::Metrics => {
                let Inner { metrics, providers, flow_control, .. } = &*self.inner;
                metrics::page(
                    metrics,
                    &providers.metrics,
                    flow_control,
                    served,
                    &call.flow.cpu_pool,
                )
                .await
            }
            Route::Health(path, check) => health(served, call, path, check.as_deref()).await,
            other => document(served, call, other),
        }
    }

    /// Whether a request reads this path, and the application does not serve that itself.
    fn reads_own(&self, call: &Call, path: &str) -> bool {
        let is_taken = || self.inner.providers.paths.iter().any(|paths| paths.contains(path));
        call.path == path && call.method == Method::GET && !is_taken()
    }

    /// Handles a request with a large body on the threads for long work: decoding and validation cost far more time
    /// than reading.
    pub(super) async fn dispatch_on_worker(
        &self,
        served: &Served,
        call: &Call,
    ) -> Result<Reply, Failure> {
        let (api, served, mut own) = (self.clone(), served.clone(), call.clone());
        // Every poll already holds a permit; taking another one would deadlock.
        own.flow.cpu_pool = call.flow.cpu_pool.with_permit();
        let answer =
            async move { api.dispatch(&served, &own, route(&own.path, served.registry())).await };
        let answered = offload(&call.flow.cpu_pool, Box::pin(answer.in_current_span())).await;
        answered.unwrap_or_else(|| {
            Err(Failure::Internal("panic while handling the request".to_owned()))
        })
    }
}

/// Responses that are the same for all users.
fn document(served: &Served, call: &Call, route: Route<'_>) -> Result<Reply, Failure> {
    let registry = served.registry();
    let value = |value| Ok(reply::value(200, &value, call.accepted.encoding));
    let tagged = |media_type, it: &Document| {
        Ok(reply::tagged(media_type, it.bytes.clone(), it.tag, call.cached))
    };
    match (route, call.accepted.form) {
        (Route::Version, _) => value(version()),
        (route @ (Route::Core | Route::Groups), Form::Groups(version)) => {
            let core = matches!(route, Route::Core);
            Ok(served.discovery().reply(registry, core, version, call.cached))
        }
        (Route::Core, _) => value(discovery::core()),
        (Route::Groups, _) => value(discovery::groups(registry)),
        (Route::Group(group), _) => {
            discovery::group(registry, &group).ok_or(Failure::NoSuchPath).and_then(value)
        }
        (Route::GroupVersion(group, version), _) => {
            let found = discovery::resources(registry, &group, &version);
            found.ok_or(Failure::NoSuchPath).and_then(value)
        }
        (Route::OpenApiV2, Form::Document) => {
            tagged(media::DOCUMENT[1], served.documents().v2_protobuf())
        }
        (Route::OpenApiV2, _) => tagged("application/json", served.documents().v2()),
        (Route::OpenApiIndex, _) => value(served.documents().index()),
        (Route::OpenApi(group, version), _) => {
            let found = served.documents().of(&group, &version).ok_or(Failure::NoSuchPath)?;
            tagged("application/json", found)
        }
        _ => Err(Failure::NoSuchPath),
    }
}

fn version() -> serde_json::Value {
    json!({
        "major": "1", "minor": MINOR,
        "gitVersion": format!("v1.{MINOR}.0+quorate-{}", env!("CARGO_PKG_VERSION")),
        "emulationMajor": "1", "emulationMinor": MINOR,
        "gitCommit": COMMIT, "gitTreeState": "clean", "buildDate": "2026-01-01T00:00:00Z",
        "goVersion": "", "compiler": "rustc",
        "platform": format!("{}/{}", std::env::consts::OS, std::env::consts::ARCH),
    })
}
