//! Reads and writes objects over HTTP, with the errors of the in-process handle.

use crate::call::escaped;
use crate::status::{malformed, refusal, unanswered};
use crate::{Call, Channel, ClientOptions, OptionsError, Selection, Watch};
use hyper::Method;
use quorate_resources::custom::definition_kind;
use quorate_resources::{
    DeleteOptions, Error, KindInfo, Object, ObjectList, Propagation, Registry,
};
use quorate_seams::SharedClock;
use quorate_types::{GroupKind, ObjectKey, Revision};
use serde::Serialize;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

/// Most objects in one page of a list.
const PAGE: &str = "500";
/// The time limit for the deletion of a CustomResourceDefinition: the server deletes its objects first.
const DEFINITION_GONE: Duration = Duration::from_secs(40);

/// The objects behind an HTTP API. Cheap to clone; clones share their connections.
///
/// The methods and their errors are those of [`quorate_resources::Objects`]. A write whose response
/// was lost fails with an unknown outcome ([`Error::certainty`]) and is not repeated.
///
/// ```
/// # use {quorate_api_client::{Client, Selection}, quorate_resources::{Error, GroupKind}};
/// # async fn example(client: &Client) -> Result<(), Error> {
/// let pods = Selection::of(GroupKind::new("", "Pod")).namespace("shop");
/// let list = client.list(&pods).await?;
/// let changes = client.watch(&pods, list.revision).await?;
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct Client {
    channel: Channel,
    registry: Arc<Registry>,
}

impl Client {
    /// A client for the kinds of a registry. It connects when the first request is sent.
    ///
    /// # Errors
    /// The trusted authority cannot be used.
    pub fn new(
        options: ClientOptions,
        registry: Arc<Registry>,
        clock: SharedClock,
    ) -> Result<Self, OptionsError> {
        Ok(Self { channel: Channel::new(options, clock)?, registry })
    }

    /// The channel, for requests that are not about objects.
    #[must_use]
    pub fn channel(&self) -> &Channel {
        &self.channel
    }

    /// Reads one object.
    ///
    /// # Errors
    /// [`Error::NotFound`], or no server responds.
    pub async fn get(&self, kind: &GroupKind, key: &ObjectKey) -> Result<Object, Error> {
        let info = self.registry.require(kind)?;
        self.object(Call::get(path(info, key.namespace.as_deref(), &key.name)), kind, key).await
    }

    /// Creates an object; returns it as it is stored.
    ///
    /// # Errors
    /// As [`quorate_resources::Objects::create`].
    pub async fn create(&self, object: &Object) -> Result<Object, Error> {
        let (kind, key) = (object.group_kind(), object.key());
        let path = path(self.registry.require(&kind)?, key.namespace.as_deref(), "");
        self.object(write(Method::POST, path, object)?, &kind, &key).await
    }

    /// Replaces everything but the status.
    ///
    /// # Errors
    /// As [`quorate_resources::Objects::update`].
    pub async fn update(&self, object: &Object) -> Result<Object, Error> {
        self.put(object, "").await
    }

    /// Replaces the status and nothing else.
    ///
    /// # Errors
    /// As [`quorate_resources::Objects::update_status`].
    pub async fn update_status(&self, object: &Object) -> Result<Object, Error> {
        self.put(object, "/status").await
    }

    async fn put(&self, object: &Object, part: &str) -> Result<Object, Error> {
        let (kind, key) = (object.group_kind(), object.key());
        let info = self.registry.require(&kind)?;
        let path = path(info, key.namespace.as_deref(), &key.name) + part;
        self.object(write(Method::PUT, path, object)?, &kind, &key).await
    }

    /// Requests the deletion of an object.
    ///
    /// # Errors
    /// As [`quorate_resources::Objects::delete`].
    pub async fn delete(
        &self,
        kind: &GroupKind,
        key: &ObjectKey,
        options: &DeleteOptions,
    ) -> Result<(), Error> {
        let path = path(self.registry.require(kind)?, key.namespace.as_deref(), &key.name);
        let mut call = write(Method::DELETE, path, &deletion(options))?;
        if *kind == definition_kind() {
            call = call.timeout(DEFINITION_GONE);
        }
        self.answer(&call, kind, key).await.map(drop)
    }

    /// Reads all selected objects at one revision.
    ///
    /// # Errors
    /// [`Error::UnknownKind`], or no server responds.
    pub async fn list(&self, selection: &Selection) -> Result<ObjectList, Error> {
        let info = self.registry.require(&selection.kind)?;
        let all = selected(info, selection).with("limit", PAGE);
        let (mut items, mut call) = (Vec::new(), all.clone());
        loop {
            let page = self.answer(&call, &selection.kind, &ObjectKey::cluster("")).await?;
            let page: Value =
                serde_json::from_slice(&page).map_err(|error| malformed(&info.plural, error))?;
            let text = |pointer: &str| page.pointer(pointer).and_then(Value::as_str);
            let revision = text("/metadata/resourceVersion").and_then(|text| text.parse().ok());
            let revision = revision
                .map(Revision)
                .ok_or_else(|| malformed(&info.plural, "the list has no resourceVersion"))?;
            for item in page.get("items").and_then(Value::as_array).into_iter().flatten() {
                items.push(object(info, item.clone())?);
            }
            match text("/metadata/continue") {
                None | Some("") => return Ok(ObjectList { revision, items }),
                Some(token) => call = all.clone().with("continue", token),
            }
        }
    }

    /// Watches the selected objects: every change after a revision. If the server no longer has that revision,
    /// [`Watch::next`] fails with [`quorate_store::Error::Compacted`].
    ///
    /// # Errors
    /// [`Error::UnknownKind`], or no server responds.
    pub async fn watch(&self, selection: &Selection, from: Revision) -> Result<Watch, Error> {
        let info = self.registry.require(&selection.kind)?;
        let call = selected(info, selection)
            .with("watch", "true")
            .with("allowWatchBookmarks", "true")
            .with("resourceVersion", &from.to_string());
        let answer = self.channel.send(&call).await.map_err(|lost| unanswered(&lost))?;
        Watch::new(info.clone(), answer, self.channel.clock().clone()).await
    }

    async fn object(&self, call: Call, kind: &GroupKind, key: &ObjectKey) -> Result<Object, Error> {
        let body = self.answer(&call, kind, key).await?;
        let value = serde_json::from_slice(&body);
        let value = value.map_err(|error| malformed(&format!("{kind} {key}"), error))?;
        object(self.registry.require(kind)?, value)
    }

    async fn answer(
        &self,
        call: &Call,
        kind: &GroupKind,
        key: &ObjectKey,
    ) -> Result<Vec<u8>, Error> {
        match self.channel.ask(call).await {
            Ok((status, body)) if status.is_success() => Ok(body),
            Ok((status, body)) => Err(refusal(status, &body, kind, key)),
            Err(lost) => Err(unanswered(&lost)),
        }
    }
}

fn selected(info: &KindInfo, selection: &Selection) -> Call {
    selection.narrow(Call::get(path(info, selection.namespace.as_deref(), "")))
}

/// Parses an object. In lists, `apiVersion` and `kind` may be missing.
pub(crate) fn object(info: &KindInfo, mut value: Value) -> Result<Object, Error> {
    if let Value::Object(fields) = &mut value {
        fields.entry("apiVersion").or_insert_with(|| json!(info.api_version()));
        fields.entry("kind").or_insert_with(|| json!(info.kind));
    }
    Object::from_value(value).map_err(|error| malformed(&info.plural, error))
}

/// The API path of a kind's objects, or of one object if a name is given.
fn path(info: &KindInfo, namespace: Option<&str>, name: &str) -> String {
    let mut path = match info.group.as_str() {
        "" => format!("/api/{}", info.version),
        group => format!("/apis/{group}/{}", info.version),
    };
    let mut push = |part: &str| {
        path.push('/');
        path.extend(escaped(part));
    };
    if let Some(namespace) = namespace.filter(|_| info.namespaced) {
        push("namespaces");
        push(namespace);
    }
    push(&info.plural);
    if !name.is_empty() {
        push(name);
    }
    path
}

fn write(method: Method, path: String, value: &impl Serialize) -> Result<Call, Error> {
    let body = serde_json::to_vec(value);
    let body = body.map_err(|error| Error::Malformed {
        what: "the object to send".to_owned(),
        message: error.to_string(),
    })?;
    Ok(Call::new(method, path, body))
}

fn deletion(options: &DeleteOptions) -> Value {
    let policy = match options.propagation {
        // As in process, the default leaves the object's finalizers alone.
        Propagation::Background => options.names_propagation.then_some("Background"),
        Propagation::Foreground => Some("Foreground"),
        Propagation::Orphan => Some("Orphan"),
    };
    let mut body =
        json!({ "kind": "DeleteOptions", "apiVersion": "v1", "propagationPolicy": policy });
    if let Some(seconds) = options.grace_seconds {
        body["gracePeriodSeconds"] = json!(seconds);
    }
    if let Some(uid) = &options.uid {
        body["preconditions"]["uid"] = json!(uid);
    }
    if let Some(version) = options.resource_version {
        body["preconditions"]["resourceVersion"] = json!(version.to_string());
    }
    body
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_have_the_paths_of_kubernetes() {
        let registry = quorate_kinds::registry();
        let of = |name: &str, namespace, object| {
            path(registry.by_name(name).unwrap(), namespace, object)
        };
        assert_eq!(of("pods", Some("shop"), "web"), "/api/v1/namespaces/shop/pods/web");
        assert_eq!(of("deployments", None, ""), "/apis/apps/v1/deployments");
        assert_eq!(of("nodes", Some("shop"), "a/b"), "/api/v1/nodes/a%2Fb");
    }

    #[test]
    fn a_delete_request_carries_all_options() {
        let options = DeleteOptions {
            grace_seconds: Some(0),
            uid: Some(quorate_types::Uid::from_stored("u")),
            resource_version: Some(Revision(7)),
            ..DeleteOptions::default()
        };
        let body = deletion(&options);
        assert_eq!(body["gracePeriodSeconds"], 0);
        assert_eq!(body["preconditions"], json!({ "uid": "u", "resourceVersion": "7" }));
        assert_eq!(deletion(&DeleteOptions::default()).get("preconditions"), None);
    }
}
