//! A parsed request.

use crate::access::{Caller, FieldSelector};
use crate::flow_control::backlog::{Client, Reservation};
use crate::flow_control::cpu_pool::CpuPool;
use crate::flow_control::fair_semaphore::{Permit, SharedPermit};
use crate::outbound::PodReach;
use crate::request::body;
use crate::request::decoded_body::DecodedBody;
use crate::request::media::{self, Accepted, Form};
use crate::request::query::Query;
use crate::response::failure::Failure;
use crate::response::gzip;
use crate::served::Served;
use crate::served::served_version::ServedVersion;
use crate::server::leader::NoLeader;
use bytes::Bytes;
use hyper::Method;
use hyper::header::USER_AGENT;
use hyper::http::request::Parts;
use quorate_resources::{KindInfo, Objects, Request};
use serde_json::Value;
use std::sync::Arc;

/// What to do with unknown fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Validation {
    Ignore,
    Warn,
    Strict,
}

/// A parsed request.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub(crate) method: Method,
    pub(crate) path: String,
    pub(crate) query: Query,
    pub(crate) accepted: Accepted,
    pub(crate) media_type: String,
    /// Empty until the request is authorized, and again after a large object was decoded.
    pub(crate) body: Bytes,
    /// The decoded body, if it is large.
    pub(crate) decoded: DecodedBody,
    pub(crate) caller: Caller,
    pub(crate) user_agent: String,
    /// The connection and user to which the response goes; `None` for requests from the same process.
    pub(crate) client: Option<Client>,
    /// The permit of this request among those handled at once.
    pub(crate) permit: SharedPermit,
    /// Permits for long work.
    pub(crate) cpu_pool: CpuPool,
    /// Whether to compress a large response.
    pub(crate) packs: bool,
    /// Set if the store has no leader.
    pub(crate) no_leader: Option<NoLeader>,
    /// Reaches webhooks that run in pods.
    pub(crate) reach: PodReach,
    /// The request as admission sees it.
    pub(crate) request: Request,
    /// The requested API version, if objects are stored in another one.
    pub(crate) served_version: Option<ServedVersion>,
}

impl Call {
    /// Parses everything but the body.
    pub(crate) fn read(head: &Parts, caller: Caller) -> Result<Self, Failure> {
        let agent = head.headers.get(USER_AGENT).and_then(|value| value.to_str().ok());
        Ok(Self {
            query: Query::parse(head.uri.query().unwrap_or_default()),
            path: head.uri.path().to_owned(),
            accepted: media::accepted(&head.headers).ok_or(Failure::NotAcceptable)?,
            media_type: media::content_type(&head.headers),
            user_agent: agent.unwrap_or_default().to_owned(),
            // A HEAD request is handled like GET; its response body is removed when it is sent.
            method: if head.method == Method::HEAD { Method::GET } else { head.method.clone() },
            body: Bytes::new(),
            decoded: DecodedBody::default(),
            client: None,
            permit: SharedPermit::default(),
            cpu_pool: CpuPool::default(),
            packs: gzip::wanted(&head.method, &head.headers),
            no_leader: head.extensions.get().copied(),
            reach: PodReach::default(),
            request: Request::of(caller.user.info()),
            caller,
            served_version: None,
        })
    }

    /// Refuses a request for changes if this server does not learn of any.
    pub(crate) fn require_leader(&self) -> Result<(), Failure> {
        self.no_leader.map_or(Ok(()), |no_leader| Err(no_leader.into()))
    }

    /// Waits for memory and reserves this many bytes for producing the response.
    pub(crate) async fn reserve(&self, bytes: usize) -> Option<Reservation> {
        let client = self.client.as_ref()?;
        if let Some(reservation) = client.try_reserve(bytes) {
            return Some(reservation);
        }
        // Other requests can be handled meanwhile.
        self.permit.release();
        Some(client.reserve(bytes).await)
    }

    /// Waits until the user may move this many bytes. Reserve memory first: that limits how many requests wait here.
    pub(crate) async fn throttle(&self, bytes: usize) {
        if let Some(client) = &self.client {
            client.throttle(bytes).await;
        }
    }

    /// Waits for a permit for long work and reserves this many bytes for the response. A waiting request holds
    /// neither, so very many can wait.
    pub(crate) async fn reserve_with_permit(
        &self,
        bytes: usize,
    ) -> (Option<Permit>, Option<Reservation>) {
        let permit = self.cpu_pool.acquire().await;
        let Some(client) = &self.client else { return (permit, None) };
        if let Some(reservation) = client.try_reserve(bytes) {
            return (permit, Some(reservation));
        }
        drop(permit);
        let reservation = self.reserve(bytes).await;
        (self.cpu_pool.acquire().await, reservation)
    }

    /// The objects for the writes of this request, which concern the given subresource, if any.
    pub(crate) fn writing(&self, api: &Served, part: &str, dry_run: bool) -> Objects {
        let mut request = self.request.clone();
        (request.subresource, request.dry_run) = (part.to_owned(), dry_run);
        api.objects(dry_run).requested(Arc::new(request))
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

    /// Whether the client accepts the objects of a kind as they would be stored now ([`KindInfo::renewed`]), without a
    /// webhook that converts those of older versions.
    pub(crate) fn wants_renewed(&self, info: &KindInfo) -> bool {
        let custom = info.custom.as_ref();
        let needs_webhook =
            custom.is_some_and(|custom| custom.is_multiversion && custom.conversion.is_some());
        self.wants_objects() && !needs_webhook
    }

    /// Whether the client accepts objects of the stored version.
    pub(crate) fn wants_objects(&self) -> bool {
        self.served_version.is_none() && self.accepted.form == Form::Object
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

    /// The fields by which the request selects objects.
    pub(crate) fn fields(&self) -> FieldSelector {
        FieldSelector::new(self.query.text("fieldSelector").unwrap_or_default())
    }

    /// Takes the object in the body to handle the request. A large one can be taken only once.
    pub(crate) fn object(&self) -> Result<Value, Failure> {
        self.decoded.take().unwrap_or_else(|| body::object(&self.media_type, &self.body))
    }

    /// Reads the object in the body before the request is handled.
    pub(crate) fn peek(&self) -> Result<Value, Failure> {
        match self.decoded.copy() {
            Some(object) => Ok(object),
            None => body::object(&self.media_type, &self.body),
        }
    }

    pub(crate) fn dry_run(&self) -> Result<bool, Failure> {
        let mut asked = self.query.all("dryRun").filter(|text| !text.is_empty());
        match asked.find(|text| *text != "All") {
            Some(text) => Err(Failure::parameter("dryRun", text, "must be All")),
            None => Ok(self.query.text("dryRun").is_some()),
        }
    }

    pub(crate) fn validation(&self) -> Result<Validation, Failure> {
        match self.query.text("fieldValidation") {
            None | Some("Warn") => Ok(Validation::Warn),
            Some("Ignore") => Ok(Validation::Ignore),
            Some("Strict") => Ok(Validation::Strict),
            Some(text) => {
                Err(Failure::parameter("fieldValidation", text, "must be Ignore, Warn or Strict"))
            }
        }
    }

    /// The owner of the fields that the request writes: the field manager, or else the name of the client program.
    pub(crate) fn manager(&self) -> String {
        let program = self.user_agent.split('/').next().unwrap_or_default();
        let name = self.query.text("fieldManager").unwrap_or(program);
        if name.is_empty() { "unknown".to_owned() } else { name.chars().take(128).collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::{Access, User};
    use crate::flow_control::backlog::Backlog;
    use crate::flow_control::fair_semaphore::FairSemaphore;
    use crate::flow_control::workers::Workers;
    use futures::FutureExt;
    use quorate_seams::{ManualClock, Seams};
    use quorate_store::MemoryStore;

    #[test]
    fn whoever_waits_for_a_turn_has_no_room() {
        let clock = ManualClock::new();
        let store = MemoryStore::new(clock.clone());
        let objects = Objects::new(store, quorate_kinds::registry().into(), Seams::system());
        let caller = Caller::new(User::admin(), Arc::new(Access::open()), objects);
        let (head, ()) = hyper::Request::new(()).into_parts();
        let mut call = Call::read(&head, caller).unwrap();
        let backlog = Backlog::new(clock);
        let alice = backlog.client().named("alice");
        call.cpu_pool =
            CpuPool::new(&FairSemaphore::new(1), alice.user(), &Arc::new(Workers::new(1)));
        call.client = Some(alice);

        let first = call.reserve_with_permit(100).now_or_never().expect("nobody else is there");
        let more = call.cpu_pool.with_permit().acquire().now_or_never();
        assert!(matches!(more, Some(None)), "one turn is enough");
        let mut next = call.reserve_with_permit(100).boxed();
        assert!((&mut next).now_or_never().is_none());
        assert_eq!(backlog.figures().0, 100);
        drop(first);
        assert!((&mut next).now_or_never().is_some());
    }
}
