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
mod render;
mod resize;
mod review;
mod scale;
mod status;
mod streaming_list;
pub(crate) mod table;
mod token;
mod token_request;
mod undecodable;
mod watch;
mod written;

pub(crate) use pods::bindings;
pub(crate) use review::review;

use crate::handlers::Call;
use crate::protocol::media::Encoding;
use crate::protocol::protobuf;
use crate::protocol::request::Target;
use crate::protocol::response::{Failure, Reply, reply};
use crate::served::Served;
use hyper::Method;
use quorate_resources::ObjectKey;

const ENDPOINTS_DEPRECATED: &str =
    "v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice";

/// Handles a request for objects, and warns about deprecated API versions.
pub(crate) async fn objects(
    api: &Served,
    call: &Call,
    target: &Target<'_>,
) -> Result<Reply, Failure> {
    if call.accepted.encoding == Encoding::Protobuf && target.info.custom.is_some() {
        return Err(Failure::NotAcceptable);
    }
    let answer = encoded(call, answer(api, call, target).await?).await?;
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
        Encoding::Protobuf if call.method == Method::GET && call.query.flag("watch")? => {
            Ok(protobuf::response::watch(answer))
        }
        Encoding::Protobuf => protobuf::response::whole(answer).await,
        Encoding::Json | Encoding::Yaml => Ok(answer),
    }
}

async fn answer(api: &Served, call: &Call, target: &Target<'_>) -> Result<Reply, Failure> {
    let Some(name) = &target.name else { return collection(api, call, target).await };
    let key = ObjectKey { namespace: target.namespace.clone(), name: name.clone() };
    match target.subresource {
        None => object(api, call, target, &key).await,
        Some(_) => Box::pin(subresource(api, call, target, key)).await,
    }
}

async fn subresource(
    api: &Served,
    call: &Call,
    target: &Target<'_>,
    key: ObjectKey,
) -> Result<Reply, Failure> {
    match target.subresource.as_deref() {
        Some("status") if target.info.status => {
            approval::may_use_signer("sign", api, call, target, &key).await?;
            part(api, call, target, &key, "status").await
        }
        Some(namespace::PART) if namespace::is_one(target.info) && call.method == Method::PUT => {
            change::put(api, call, target, &key, namespace::PART).await
        }
        Some(approval::PART) if approval::is_request(target.info) => {
            approval::may_use_signer("approve", api, call, target, &key).await?;
            part(api, call, target, &key, approval::PART).await
        }
        Some("scale") if target.info.scale.is_some() => scale::scale(api, call, target, &key).await,
        Some("token") if is_account(target) && call.method == Method::POST => {
            token_request::create(api, call, target, &key).await
        }
        Some("binding") if is_pod(target) && call.method == Method::POST => {
            pods::bind(api, call, target, &key).await
        }
        Some("eviction") if is_pod(target) && call.method == Method::POST => {
            eviction::evict(api, call, target, &key).await
        }
        Some(ephemeral::PART) if is_pod(target) => {
            part(api, call, target, &key, ephemeral::PART).await
        }
        Some(resize::PART) if is_pod(target) => part(api, call, target, &key, resize::PART).await,
        _ => Err(Failure::NoSuchPath),
    }
}

fn is_pod(target: &Target<'_>) -> bool {
    target.info.group.is_empty() && target.info.kind == "Pod"
}

fn is_account(target: &Target<'_>) -> bool {
    target.info.group.is_empty() && target.info.kind == "ServiceAccount"
}

async fn collection(api: &Served, call: &Call, target: &Target<'_>) -> Result<Reply, Failure> {
    let scoped = target.namespace.is_some() || !target.info.namespaced;
    match call.method {
        Method::GET if call.query.flag("watch")? => {
            Box::pin(watch::watch(api, call, target, None)).await
        }
        Method::GET => Box::pin(list::list(api, call, target)).await,
        Method::POST if scoped => Box::pin(create::create(api, call, target)).await,
        Method::DELETE if scoped && !namespace::is_one(target.info) => {
            Box::pin(delete::collection(api, call, target)).await
        }
        _ => Err(Failure::NoSuchVerb),
    }
}

async fn object(
    api: &Served,
    call: &Call,
    target: &Target<'_>,
    key: &ObjectKey,
) -> Result<Reply, Failure> {
    match call.method {
        Method::GET if call.query.flag("watch")? => {
            Box::pin(watch::watch(api, call, target, Some(&key.name))).await
        }
        Method::GET => list::get(api, call, target, key).await,
        Method::PUT => Box::pin(change::put(api, call, target, key, "")).await,
        Method::PATCH => Box::pin(patch::patch(api, call, target, key, "")).await,
        Method::DELETE => Box::pin(delete::delete(api, call, target, key)).await,
        _ => Err(Failure::NoSuchVerb),
    }
}

async fn part(
    api: &Served,
    call: &Call,
    target: &Target<'_>,
    key: &ObjectKey,
    part: &'static str,
) -> Result<Reply, Failure> {
    match call.method {
        Method::GET => list::get(api, call, target, key).await,
        Method::PUT => change::put(api, call, target, key, part).await,
        Method::PATCH => patch::patch(api, call, target, key, part).await,
        _ => Err(Failure::NoSuchVerb),
    }
}
