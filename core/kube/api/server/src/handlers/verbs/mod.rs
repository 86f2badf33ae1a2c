//! Requests for objects, with one file per verb. Each but `get` is boxed, so that no request copies the future of another.

mod apply;
mod approval;
mod change;
mod chunks;
mod claim;
mod create;
mod delete;
mod ephemeral;
mod event;
mod eviction;
mod incoming;
mod indexed;
mod list;
mod managed;
mod namespace;
mod patch;
mod pods;
mod reader;
mod redefined;
mod render;
mod resize;
mod review;
mod scale;
mod status;
pub(crate) mod table;
mod token;
mod token_request;
mod undecodable;
mod unpaged;
mod watch;
mod watch_event;
mod written;

pub(crate) use chunks::for_each_selected;
pub(crate) use pods::bindings;
pub(crate) use review::review;

use crate::handlers::Call;
use crate::protocol::media::Encoding;
use crate::protocol::protobuf;
use crate::protocol::request::Target;
use crate::protocol::response::{Failure, Reply, reply};
use crate::served::Served;
use hyper::Method;
use quorate_resources::{KindInfo, ObjectKey};

const ENDPOINTS_DEPRECATED: &str =
    "v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice";

/// A request for objects, with the kinds that were served when it arrived.
struct Context<'r> {
    api: &'r Served,
    call: &'r Call,
    target: &'r Target<'r>,
}

impl<'r> Context<'r> {
    /// The kind in the version in which the request writes: its own for a definition, otherwise the stored one.
    fn kind(&self) -> &'r KindInfo {
        self.call.kind(self.target.info)
    }
}

/// Handles a request for objects, and warns about deprecated API versions.
pub(crate) async fn objects(
    api: &Served,
    call: &Call,
    target: &Target<'_>,
) -> Result<Reply, Failure> {
    if call.accepted.encoding == Encoding::Protobuf && target.info.custom.is_some() {
        return Err(Failure::NotAcceptable);
    }
    let answer = encoded(call, answer(&Context { api, call, target }).await?).await?;
    let version =
        target.served_version.as_ref().map_or(&*target.info.version, |served| &*served.version);
    let custom = target.info.custom.as_ref();
    let deprecation = custom.and_then(|custom| custom.deprecations.get(version)).cloned();
    let is_endpoints = target.info.group.is_empty() && target.info.kind == "Endpoints";
    let deprecation = deprecation.or_else(|| is_endpoints.then(|| ENDPOINTS_DEPRECATED.to_owned()));
    Ok(reply::warn(answer, deprecation.as_slice()))
}

/// A response in the encoding that the client has requested.
async fn encoded(call: &Call, answer: Reply) -> Result<Reply, Failure> {
    match call.accepted.encoding {
        Encoding::Protobuf => protobuf::response::convert(answer).await,
        Encoding::Json | Encoding::Yaml => Ok(answer),
    }
}

async fn answer(cx: &Context<'_>) -> Result<Reply, Failure> {
    let Some(name) = &cx.target.name else { return collection(cx).await };
    let key = ObjectKey { namespace: cx.target.namespace.clone(), name: name.clone() };
    match cx.target.subresource {
        None => object(cx, &key).await,
        Some(_) => Box::pin(subresource(cx, key)).await,
    }
}

async fn subresource(cx: &Context<'_>, key: ObjectKey) -> Result<Reply, Failure> {
    let Context { call, target, .. } = *cx;
    match target.subresource.as_deref() {
        Some("status") if cx.kind().status => {
            approval::may_use_signer(cx, &key, "sign").await?;
            part(cx, &key, "status").await
        }
        Some(namespace::PART) if namespace::is_one(target.info) && call.method == Method::PUT => {
            change::put(cx, &key, namespace::PART).await
        }
        Some(approval::PART) if approval::is_request(target.info) => {
            approval::may_use_signer(cx, &key, "approve").await?;
            part(cx, &key, approval::PART).await
        }
        Some("scale") if cx.kind().scale.is_some() => scale::scale(cx, &key).await,
        Some("token") if is_account(target) && call.method == Method::POST => {
            token_request::create(cx, &key).await
        }
        Some("binding") if is_pod(target) && call.method == Method::POST => {
            pods::bind(cx, &key, &call.object()?).await
        }
        Some("eviction") if is_pod(target) && call.method == Method::POST => {
            eviction::evict(cx, &key).await
        }
        Some(name @ (ephemeral::PART | resize::PART)) if is_pod(target) => {
            part(cx, &key, name).await
        }
        _ => Err(Failure::NoSuchPath),
    }
}

fn is_pod(target: &Target<'_>) -> bool {
    target.info.group.is_empty() && target.info.kind == "Pod"
}

fn is_account(target: &Target<'_>) -> bool {
    target.info.group.is_empty() && target.info.kind == "ServiceAccount"
}

async fn collection(cx: &Context<'_>) -> Result<Reply, Failure> {
    let scoped = cx.target.namespace.is_some() || !cx.target.info.namespaced;
    match cx.call.method {
        Method::GET if cx.call.query.flag("watch")? => {
            redefined::ends(cx, Box::pin(watch::watch(cx, None)).await?)
        }
        Method::GET => Box::pin(list::list(cx)).await,
        Method::POST if scoped => Box::pin(create::create(cx)).await,
        Method::DELETE if scoped && !namespace::is_one(cx.target.info) => {
            Box::pin(delete::collection(cx)).await
        }
        _ if !scoped && cx.target.info.is_defined() => Err(Failure::NoSuchPath),
        _ => Err(Failure::NoSuchVerb),
    }
}

async fn object(cx: &Context<'_>, key: &ObjectKey) -> Result<Reply, Failure> {
    match cx.call.method {
        Method::GET if cx.call.query.flag("watch")? => {
            redefined::ends(cx, Box::pin(watch::watch(cx, Some(&key.name))).await?)
        }
        Method::GET => list::get(cx, key).await,
        Method::PUT => Box::pin(change::put(cx, key, "")).await,
        Method::PATCH => Box::pin(patch::patch(cx, key, "")).await,
        Method::DELETE => Box::pin(delete::delete(cx, key)).await,
        _ => Err(Failure::NoSuchVerb),
    }
}

async fn part(cx: &Context<'_>, key: &ObjectKey, part: &str) -> Result<Reply, Failure> {
    match cx.call.method {
        Method::GET => list::get(cx, key).await,
        Method::PUT => change::put(cx, key, part).await,
        Method::PATCH => patch::patch(cx, key, part).await,
        _ => Err(Failure::NoSuchVerb),
    }
}
