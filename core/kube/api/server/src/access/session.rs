//! Ends a request that lasts, such as a watch or `exec`, when its credentials or its permission end.
//!
//! A session is authenticated and authorized again, by the same code as a new request, whenever the [`Notifier`] reports
//! that something has changed on which it depends. It costs no time until then.
//!
//! Invariant: from that report until the decision, no further part of the response is sent.

use super::node::node_name;
use super::notifier::{Generation, Listener, Notifier, Topic};
use super::{Action, Caller, Credentials, FieldSelector, Identity, Target, Validity, entering};
use crate::protocol::response::{BodyError, Failure, Reply};
use futures::StreamExt;
use futures::stream::unfold;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Body;
use quorate_resources::Error;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// How long to wait before the next attempt if the store cannot tell.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// How the user of a request was authenticated.
#[derive(Debug)]
pub(crate) struct Authentication {
    pub(crate) identity: Arc<Identity>,
    /// The permissions that its impersonation of another user needs.
    pub(crate) impersonation: Vec<Action>,
    /// That of the notifier before the request was authenticated.
    pub(crate) generation: Generation,
}

/// An authorized request that may last.
#[derive(Clone, Debug)]
pub(crate) struct Session {
    request: Arc<Authorized>,
    /// The keys in the store on which the credentials depend.
    keys: Vec<String>,
    credentials: Listener,
    permissions: Listener,
}

#[derive(Debug)]
struct Authorized {
    notifier: Arc<Notifier>,
    caller: Caller,
    credentials: Credentials,
    impersonation: Vec<Action>,
    action: Action,
    fields: FieldSelector,
}

/// What may have ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Recheck {
    Credentials,
    Permissions,
}

impl Session {
    /// The session of a request that was authorized just now; `None` if nothing can end its access.
    pub(crate) fn open(
        notifier: &Arc<Notifier>,
        authentication: Authentication,
        caller: &Caller,
        action: &Action,
        fields: FieldSelector,
    ) -> Option<Self> {
        let Authentication { identity, impersonation, generation } = authentication;
        let (mut credentials, validity) = (identity.credentials.clone(), identity.validity.clone());
        if validity.certificate.is_some() {
            credentials.token = None;
        }
        let (notifier, caller, action) = (Arc::clone(notifier), caller.clone(), action.clone());
        let request = Authorized { notifier, caller, credentials, impersonation, action, fields };
        let topics = [request.topics_of(&validity), request.topics_of_permissions()];
        if topics.iter().all(Vec::is_empty) {
            return None;
        }
        let [credentials, permissions] = topics.map(|topics| {
            let is_stored = topics.iter().any(|topic| !matches!(topic, Topic::Time(_)));
            request.notifier.listen(topics, is_stored.then_some(generation))
        });
        Some(Self { request: Arc::new(request), keys: validity.keys, credentials, permissions })
    }

    /// Waits until the access has ended.
    pub(crate) async fn ended(mut self) {
        loop {
            let recheck = self.next_recheck().await;
            if !Box::pin(self.holds(recheck)).await {
                return;
            }
        }
    }

    /// Aborts a response that is produced while it is sent, when the access ends.
    pub(crate) fn guard(self, mut reply: Reply) -> Reply {
        if reply.body().size_hint().exact().is_some() {
            return reply;
        }
        let body_error = reply.extensions_mut().get_or_insert_default::<BodyError>().clone();
        reply.map(|body| {
            let frames = unfold(Some((self, body)), |state| async move {
                let (mut session, mut body) = state?;
                loop {
                    let recheck = tokio::select! {
                        biased;
                        recheck = session.next_recheck() => recheck,
                        frame = body.frame() => {
                            let Ok(frame) = frame?;
                            return Some((Ok(frame), Some((session, body))));
                        }
                    };
                    // Boxed, so that waiting sessions stay small.
                    if !Box::pin(session.holds(recheck)).await {
                        return Some((
                            Err(io::Error::other("the client's access has ended")),
                            None,
                        ));
                    }
                }
            });
            StreamBody::new(body_error.record(frames).map(Ok)).boxed_unsync()
        })
    }

    /// Waits until something has changed. Cancel safe.
    async fn next_recheck(&mut self) -> Recheck {
        tokio::select! {
            biased;
            () = self.credentials.woken() => Recheck::Credentials,
            () = self.permissions.woken() => Recheck::Permissions,
        }
    }

    /// Whether the request would still be accepted. Waits for as long as the store cannot tell.
    async fn holds(&mut self, mut recheck: Recheck) -> bool {
        loop {
            match self.check(recheck).await {
                Ok(()) => return true,
                Err(Failure::Objects(Error::Store(_))) => {}
                Err(failure) => {
                    let (user, code) = (&self.request.caller.user.name, failure.code());
                    tracing::info!(user, code, "ended a request whose access has ended");
                    return false;
                }
            }
            self.request.caller.objects.seams().clock.sleep(RETRY_INTERVAL).await;
            // They may expire meanwhile.
            recheck = Recheck::Credentials;
        }
    }

    async fn check(&mut self, recheck: Recheck) -> Result<(), Failure> {
        let request = Arc::clone(&self.request);
        let Authorized { notifier, caller, credentials, impersonation, action, fields } = &*request;
        let own = caller.original.as_ref().unwrap_or(&caller.user);
        let has_credentials = credentials.token.is_some() || !credentials.certificates.is_empty();
        if recheck == Recheck::Credentials && has_credentials {
            let generation = notifier.generation();
            let (user, validity) = caller.access.identify(credentials).await?;
            if (&user.name, &user.uid, &user.groups) != (&own.name, &own.uid, &own.groups) {
                return Err(Failure::Unauthorized);
            }
            let since = (validity.keys != self.keys).then_some(generation);
            self.credentials.replace(notifier.listen(request.topics_of(&validity), since));
            self.keys = validity.keys;
        }
        if !impersonation.is_empty() {
            let original = Caller { user: own.clone(), ..caller.clone() };
            for action in impersonation {
                original.may(action).await?;
            }
        }
        if let Some(nodes) = caller.access.nodes().filter(|_| request.node_with_pods().is_some()) {
            nodes.catch_up().await?;
        }
        if let Some(create) = entering(action) {
            caller.may(&create).await?;
        }
        caller.may_select(action, fields).await
    }
}

impl Authorized {
    fn topics_of(&self, validity: &Validity) -> Vec<Topic> {
        let now = self.caller.objects.seams().clock.wall().as_secs();
        let keys = validity.keys.iter().cloned().map(Topic::Key);
        keys.chain(validity.next_check(now).map(Topic::Time)).collect()
    }

    fn topics_of_permissions(&self) -> Vec<Topic> {
        let mut topics = Vec::new();
        let is_master = self.caller.user.is_master() && self.impersonation.is_empty();
        if self.caller.access.rbac().is_some() && !is_master {
            topics.push(Topic::Roles(String::new()));
            for action in self.impersonation.iter().chain([&self.action]) {
                if let Target::Resource(target) = &action.target {
                    topics.push(Topic::Roles(target.namespace.clone()));
                }
            }
        }
        topics.extend(self.node_with_pods().map(|node| Topic::PodsOf(node.to_owned())));
        topics.dedup();
        topics
    }

    /// The user's name as a node, if it reads a single object of a namespace: its pods give it that right.
    fn node_with_pods(&self) -> Option<&str> {
        let Target::Resource(target) = &self.action.target else { return None };
        node_name(&self.caller.user)
            .filter(|_| !target.name.is_empty() && !target.namespace.is_empty())
    }
}
