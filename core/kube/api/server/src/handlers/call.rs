//! A request as its handler gets it.

use crate::access::Caller;
use crate::handlers::versions::WebhookConverter;
use crate::outbound::{PodAccess, PodReach, gate};
use crate::protocol::flow_control::Flow;
use crate::protocol::media::Form;
use crate::protocol::request::{DecodedBody, Head, body};
use crate::protocol::response::Failure;
use crate::protocol::served_version::ServedVersion;
use crate::served::Served;
use bytes::Bytes;
use quorate_resources::{KindInfo, Object, Objects, Request};
use serde_json::Value;
use std::ops::Deref;
use std::sync::Arc;

/// A request that has passed all [stages](crate::api) before its handler. It dereferences to its [`Head`].
#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub(crate) head: Head,
    /// Empty if it is a large object, which is in `decoded`.
    pub(crate) body: Bytes,
    /// The decoded body, if it is large.
    pub(crate) decoded: DecodedBody,
    pub(crate) caller: Caller,
    pub(crate) flow: Flow,
    /// Reaches webhooks that run in pods.
    pub(crate) reach: PodReach,
    /// Collects the warnings of admission.
    pub(crate) request: Request,
    /// The requested API version, if objects are stored in another one.
    pub(crate) served_version: Option<ServedVersion>,
}

impl Call {
    /// The objects for the writes of this request, which concern the given subresource, if any.
    pub(crate) fn writing(&self, api: &Served, part: &str, dry_run: bool) -> Objects {
        let mut request = self.request.clone().with_extension(Arc::new(self.caller.clone()));
        request.user = self.caller.user.info();
        (request.subresource, request.dry_run) = (part.to_owned(), dry_run);
        if let Some(served) = &self.served_version {
            request.api_version = served.api_version();
            request.converter = Some(Arc::new(WebhookConverter(self.reach.clone())));
        }
        api.objects(dry_run).requested(Arc::new(request))
    }

    /// Gives the user [access](gate::to_pod) to a pod.
    pub(crate) fn to_pod(&self, pod: &Object) -> Result<PodAccess, Failure> {
        gate::to_pod(&self.reach, &self.flow, &self.caller.user.name, pod)
    }

    /// Warnings for the client.
    pub(crate) fn warnings(&self) -> Vec<String> {
        [self.caller.warnings(), self.request.warnings()].concat()
    }

    /// Whether the client accepts the objects of a kind byte for byte as they are stored.
    pub(crate) fn wants_as_stored(&self, info: &KindInfo) -> bool {
        let custom = info.custom.as_ref();
        let is_converted =
            custom.is_some_and(|custom| custom.is_multiversion || custom.has_defaults);
        self.wants_objects() && !is_converted
    }

    /// Whether the client accepts objects of the stored version.
    pub(crate) fn wants_objects(&self) -> bool {
        self.served_version.is_none() && self.accepted.form == Form::Object
    }

    /// The kind of a definition in the version that the client uses. Other kinds are returned as they are.
    pub(crate) fn kind<'k>(&self, info: &'k KindInfo) -> &'k KindInfo {
        self.served_version.as_ref().map_or(info, |served| info.in_version(&served.version))
    }

    /// The API version that the client uses.
    pub(crate) fn api_version(&self, info: &KindInfo) -> String {
        self.served_version.as_ref().map_or_else(|| info.api_version(), ServedVersion::api_version)
    }

    /// Converts an object to the API version that the client uses.
    pub(crate) fn shown(&self, mut object: Value) -> Value {
        if let Some(served_version) = &self.served_version {
            served_version.to_served(&mut object);
        }
        object
    }

    /// Takes the object in the body to handle the request. A large one can be taken only once.
    pub(crate) fn object(&self) -> Result<Value, Failure> {
        match self.decoded.take() {
            Some(sent) => Ok(sent?.value),
            None => body::object(&self.media_type, &self.body),
        }
    }

    /// Like [`Call::object`], for an object or a patch whose fields are validated.
    pub(crate) fn sent(&self) -> Result<body::Sent, Failure> {
        let decode = || body::sent(&self.method, &self.media_type, &self.body);
        self.decoded.take().unwrap_or_else(decode)
    }

    /// Reads the object in the body before the request is handled.
    pub(crate) fn peek(&self) -> Result<Value, Failure> {
        match self.decoded.copy() {
            Some(object) => Ok(object),
            None => body::object(&self.media_type, &self.body),
        }
    }
}

impl Deref for Call {
    type Target = Head;

    fn deref(&self) -> &Head {
        &self.head
    }
}
