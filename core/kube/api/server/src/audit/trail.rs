//! The audit trail of one request, from its receipt to the end of its response.

use super::Audit;
use super::policy::{Decision, Level, Stage};
use crate::access::{self, Action, Caller, Notes, ResourceAction, Target, User};
use crate::protocol::request::{Head, body};
use crate::protocol::response::{Reply, Streamed};
use bytes::Bytes;
use http_body_util::{BodyExt, Collected, Full};
use hyper::header::{HeaderName, HeaderValue, USER_AGENT};
use hyper::http::request::Parts;
use hyper::{Method, Uri};
use quorate_resources::timestamp;
use quorate_seams::WallTime;
use quorate_types::Uid;
use serde_json::{Map, Value, json};
use std::net::IpAddr;
use std::sync::Arc;

/// The response header with the identifier of the event.
const AUDIT_ID: HeaderName = HeaderName::from_static("audit-id");

/// The information about a request so far. On drop, it logs the end of a request that has no response or a long-lived
/// one: a client may leave before the response, and the request may have been carried out nevertheless.
#[derive(Debug)]
pub(crate) struct Trail {
    audit: Arc<Audit>,
    received: WallTime,
    /// The request's own data, until the policy has decided.
    head: RequestHead,
    /// `None` until the caller is known.
    decision: Option<Decision>,
    /// The fields that all events of the request have in common; empty if it is not logged.
    event: Map<String, Value>,
    /// Audit annotations from other parts of the server.
    notes: Notes,
    allowed: bool,
    /// Whether the response lasts until the client ends it.
    lasts: bool,
    /// Whether the end of the request is logged.
    ended: bool,
}

/// The data of a request before it is authenticated. It keeps the connection's read buffer alive.
#[derive(Debug, Default)]
struct RequestHead {
    method: Method,
    uri: Uri,
    agent: Option<HeaderValue>,
    from: Option<IpAddr>,
}

impl Trail {
    pub(super) fn new(audit: Arc<Audit>, head: &Parts, from: Option<IpAddr>) -> Self {
        let received = audit.seams.clock.wall();
        let (method, uri) = (head.method.clone(), head.uri.clone());
        let head = RequestHead { method, uri, agent: head.headers.get(USER_AGENT).cloned(), from };
        let (event, notes) = (Map::new(), Notes::default());
        let (decision, allowed, lasts, ended) = (None, false, false, false);
        Self { audit, received, head, decision, event, notes, allowed, lasts, ended }
    }

    /// Applies the policy; returns whether to log the request. Most requests are not logged, and then nothing is
    /// recorded.
    fn decide(&mut self, user: &User, action: &Action) -> bool {
        let decision = self.audit.policy.decide(user, action);
        let is_wanted = decision.level != Level::None;
        self.decision = Some(decision);
        let RequestHead { uri, agent, from, .. } = std::mem::take(&mut self.head);
        if is_wanted {
            let id = Uid::from_random(self.audit.seams.random.next_u128());
            let uri = uri.path_and_query().map_or("/", |uri| uri.as_str());
            let event = &mut self.event;
            event.insert("auditID".to_owned(), json!(id));
            event.insert("requestURI".to_owned(), json!(uri));
            event.insert("verb".to_owned(), json!(action.verb));
            if let Some(agent) = agent.as_ref().and_then(|agent| agent.to_str().ok()) {
                event.insert("userAgent".to_owned(), json!(agent));
            }
            if let Some(from) = from {
                event.insert("sourceIPs".to_owned(), json!([from]));
            }
            if let Target::Resource(target) = &action.target {
                event.insert("objectRef".to_owned(), reference(target));
            }
        }
        is_wanted
    }

    fn level(&self) -> Level {
        self.decision.as_ref().map_or(Level::None, |decision| decision.level)
    }

    /// Records the caller and the action.
    pub(crate) fn known(&mut self, caller: &Caller, action: &Action, lasts: bool) {
        let user = caller.original.as_deref().unwrap_or(&caller.user);
        self.lasts = lasts;
        if !self.decide(user, action) {
            return;
        }
        self.notes = caller.notes.clone();
        self.event.insert("user".to_owned(), user.info());
        if caller.original.is_some() {
            self.event.insert("impersonatedUser".to_owned(), caller.user.info());
        }
        self.emit(Stage::RequestReceived, Map::new());
    }

    /// Records that the request is authorized.
    pub(crate) fn allowed(&mut self) {
        self.allowed = true;
    }

    /// Records the object in the request.
    pub(crate) fn sent(&mut self, head: &Head, bytes: &[u8]) {
        if self.level() < Level::Request || bytes.is_empty() {
            return;
        }
        // Patches have media types of their own.
        let object = serde_json::from_slice(bytes).ok();
        let object = object
            .or_else(|| body::object(&head.media_type, bytes).ok())
            .or_else(|| body::yaml(bytes).ok());
        if let Some(object) = object {
            self.event.insert("requestObject".to_owned(), self.shown(object));
        }
    }

    /// Records the response before it is sent.
    pub(crate) async fn answered(mut self, mut reply: Reply) -> Reply {
        if self.decision.is_none() {
            // The request could not be authenticated.
            let action = access::attempted(&self.head.method, &self.head.uri);
            self.decide(&User::default(), &action);
        }
        if self.level() == Level::None {
            return reply;
        }
        if let Some(id) = self.event.get("auditID").and_then(Value::as_str)
            && let Ok(id) = HeaderValue::from_str(id)
        {
            reply.headers_mut().insert(AUDIT_ID, id);
        }
        let decision = if self.allowed { "allow" } else { "forbid" };
        let mut annotations = self.notes.annotations();
        annotations.insert("authorization.k8s.io/decision".to_owned(), decision.to_owned());
        self.event.insert("annotations".to_owned(), json!(annotations));
        let code = reply.status().as_u16();
        self.event.insert("responseStatus".to_owned(), json!({ "metadata": {}, "code": code }));
        if self.lasts && reply.status().is_success() {
            self.emit(Stage::ResponseStarted, Map::new());
            return self.until_the_end(reply);
        }
        let (reply, object) = self.read(reply).await;
        let object = object.map(|object| ("responseObject".to_owned(), self.shown(object)));
        self.emit(Stage::ResponseComplete, object.into_iter().collect());
        self.ended = true;
        reply
    }

    /// Reads the response if the policy requires it. Long lists are produced while they are sent, and are not delayed
    /// for this.
    async fn read(&self, reply: Reply) -> (Reply, Option<Value>) {
        let is_long = reply.extensions().get::<Streamed>().is_some();
        if self.level() < Level::RequestResponse || is_long || self.lasts {
            return (reply, None);
        }
        let (head, body) = reply.into_parts();
        // Reading cannot fail: the error type has no values.
        let body: Bytes = body.collect().await.map(Collected::to_bytes).unwrap_or_default();
        let object = serde_json::from_slice(&body).ok();
        (Reply::from_parts(head, Full::new(body).boxed_unsync()), object)
    }

    /// Keeps the trail until a long-lived response has ended, whether it was complete or interrupted.
    fn until_the_end(self, reply: Reply) -> Reply {
        reply.map(|body| {
            let held = body.map_frame(move |frame| {
                let _held = &self;
                frame
            });
            held.boxed_unsync()
        })
    }

    fn shown(&self, mut object: Value) -> Value {
        if self.decision.as_ref().is_some_and(|decision| decision.omit_managed_fields) {
            let items = object.get_mut("items").and_then(Value::as_array_mut);
            items.into_iter().flatten().for_each(without_managed_fields);
            without_managed_fields(&mut object);
        }
        object
    }

    fn emit(&self, stage: Stage, more: Map<String, Value>) {
        let Some(decision) = self.decision.as_ref().filter(|it| it.level != Level::None) else {
            return;
        };
        if decision.omit_stages.contains(&stage) {
            return;
        }
        let now = self.audit.seams.clock.wall();
        let mut event = json!({
            "kind": "Event", "apiVersion": "audit.k8s.io/v1", "level": decision.level.name(),
            "stage": stage.name(), "requestReceivedTimestamp": micros(self.received),
            "stageTimestamp": micros(now),
        });
        if let Value::Object(event) = &mut event {
            event.extend(self.event.clone());
            event.extend(more);
        }
        self.audit.log.write(format!("{event}\n").as_bytes(), now);
    }
}

impl Drop for Trail {
    fn drop(&mut self) {
        if !self.ended {
            self.emit(Stage::ResponseComplete, Map::new());
        }
    }
}

/// The requested objects.
fn reference(target: &ResourceAction) -> Value {
    let fields = [
        ("resource", &target.resource),
        ("namespace", &target.namespace),
        ("name", &target.name),
        ("apiGroup", &target.group),
        ("apiVersion", &target.version),
        ("subresource", &target.subresource),
    ];
    let fields = fields.into_iter().filter(|(_, text)| !text.is_empty());
    fields.map(|(name, text)| (name.to_owned(), json!(text))).collect()
}

fn without_managed_fields(object: &mut Value) {
    if let Some(Value::Object(metadata)) = object.get_mut("metadata") {
        metadata.remove("managedFields");
    }
}

/// With microseconds, as Kubernetes' `MicroTime`.
fn micros(time: WallTime) -> String {
    let seconds = timestamp::format(time);
    format!("{}.{:06}Z", seconds.trim_end_matches('Z'), time.0.subsec_micros())
}
