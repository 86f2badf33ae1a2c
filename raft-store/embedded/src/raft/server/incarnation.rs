//! Keeps two incarnations of a cluster, or two copies of a server, from serving side by side.
//!
//! Each restore and each forced cluster is a new incarnation. It has a new cluster id, so Raft never mixes its members
//! with earlier ones. But it has the same keys, so clients cannot tell them apart. Servers therefore ask each other:
//!
//! ```text
//! before a member starts           all servers that it knows: is there a later incarnation, or a copy of this member?
//! before a new incarnation serves  the servers in its backup: does the cluster still work there?
//! while a member misses others     the same as before its start
//! after a restore                  the former servers, which learn of it that way
//! ```
//!
//! Invariants: a server that has seen a later incarnation never serves with its old store again; it believes only a
//! server that shows a certificate of the cluster, or proves that it has the token of servers.

use super::Server;
use super::identity::{EARLIEST, ServerIdentity};
use super::registry::{Registry, is_same, refused};
use crate::{Error, RunningMember};
use async_trait::async_trait;
use futures::future::join_all;
use quorate_member::{Member, MemberStore, REVISION_BUMP};
use quorate_seams::{Clock, WallTime, bug, timeout};
use quorate_types::{ClusterId, MemberId, Revision};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// How long another server may take to answer: enough for TCP, TLS and a request across the world, with lost packets.
/// A start is delayed by that while the packets to one vanish.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The same before a new incarnation begins, where a missed answer ends a cluster that works.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause before servers that may be electing a leader are asked again.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// For how many seconds after a restore the former servers are called. Their addresses may go to others.
const FORMER_KEPT: i64 = 30 * 86_400;

/// The way to the API of other servers.
#[async_trait]
pub trait ServerClient: Send + Sync + fmt::Debug {
    /// Sends a request for [`Server::admit`] once, if the server has a certificate of the authority with this
    /// fingerprint.
    async fn send(&self, url: &str, authority: &str, request: &Value) -> Result<Value, Unanswered>;
    /// A cryptographic hash of a secret.
    fn digest(&self, secret: &str) -> String;
}

/// Why a server has given no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Unanswered {
    /// Nothing serves at its address.
    Unreachable,
    /// It has a certificate of another authority.
    Untrusted,
    /// It runs, but refuses the request.
    Refused,
    /// It runs, because it has accepted the request, but has not answered in time.
    Silent,
}

/// What `server.json` says of the cluster's incarnation.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Incarnation {
    /// Its first revision, which orders incarnations; 0 in a cluster that was never restored.
    pub(super) revision: Revision,
    /// Whether it has yet to serve for the first time.
    pub(super) is_new: bool,
    /// The URL of a server of a later one.
    pub(super) superseded_by: Option<String>,
    /// What all incarnations of the cluster have in common: its uid, and the fingerprint of its API's authority.
    uid: String,
    authority: String,
    /// The URLs of its servers.
    servers: BTreeSet<String>,
    /// On the server that began it: the URLs of former servers that have not joined, until when they are called, and the
    /// hash of their token.
    former: BTreeSet<String>,
    former_until: i64,
    proof: String,
}

/// Leaves out the proof.
impl fmt::Debug for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Incarnation({})", self.revision)
    }
}

#[derive(Serialize, Deserialize)]
struct Hello {
    uid: String,
    cluster: Option<ClusterId>,
    revision: Revision,
    url: String,
    /// Empty unless the receiver is to step aside for a later incarnation.
    proof: String,
}

#[derive(Serialize, Deserialize)]
struct Answer {
    cluster: ClusterId,
    member: MemberId,
    revision: Revision,
    has_majority: bool,
}

/// The revision at which an incarnation begins: the microseconds since 2026. No store makes a change in each of them, so
/// it is above all that earlier incarnations have reached, even those that came from the same backup.
pub(in crate::raft) fn first_revision(backup: Revision, now: WallTime) -> Revision {
    let time = i64::try_from(now.0.saturating_sub(EARLIEST).as_micros()).ok();
    let is_set = |time: &i64| *time > backup.0.max(REVISION_BUMP.into());
    Revision(time.filter(is_set).unwrap_or(backup.0.saturating_add(REVISION_BUMP.into())))
}

impl Incarnation {
    /// The one that follows this one.
    pub(super) fn next(&self, revision: Revision) -> Self {
        Self { revision, is_new: true, former: self.known(), ..Self::default() }
    }

    pub(super) fn set_servers(&mut self, urls: BTreeSet<String>) {
        self.former.retain(|url| !urls.contains(url));
        self.servers = urls;
    }

    fn known(&self) -> BTreeSet<String> {
        self.servers.iter().chain(&self.former).chain(&self.superseded_by).cloned().collect()
    }
}

/// Asks other servers for their incarnations.
pub(super) struct Survey<'a> {
    pub(super) identity: &'a ServerIdentity,
    /// That of this server.
    pub(super) url: String,
    pub(super) client: Option<&'a dyn ServerClient>,
    pub(super) clock: &'a dyn Clock,
}

impl Survey<'_> {
    async fn ask(
        &self,
        urls: BTreeSet<String>,
        proof: &str,
        limit: Duration,
    ) -> Vec<(String, Result<Answer, Unanswered>)> {
        let ServerIdentity { cluster, incarnation: own, .. } = self.identity;
        let Some(client) = self.client.filter(|_| !own.uid.is_empty()) else { return Vec::new() };
        let (uid, url, proof) = (own.uid.clone(), self.url.clone(), proof.to_owned());
        let hello = Hello { uid, cluster: *cluster, revision: own.revision, url, proof };
        let request = &json!({ "hello": hello });
        let ask = |url: String| async move {
            let answer =
                timeout(self.clock, limit, client.send(&url, &own.authority, request)).await;
            // A server of another cluster with the same authority answers `null`.
            let read = |answer| serde_json::from_value(answer).or(Err(Unanswered::Untrusted));
            (url, answer.unwrap_or(Err(Unanswered::Unreachable)).and_then(read))
        };
        join_all(urls.into_iter().map(ask)).await
    }

    /// Before the member starts: fails if a copy of it runs. Returns the URL of a later incarnation, if there is one.
    pub(super) async fn before_start(&self, join: &[String]) -> Result<Option<String>, Error> {
        let ServerIdentity { name, member, cluster, incarnation, .. } = self.identity;
        let mut later = incarnation.superseded_by.clone();
        let urls = incarnation.servers.iter().chain(join).cloned().collect();
        for (url, answer) in self.ask(urls, "", TIMEOUT).await {
            let Ok(answer) = answer else { continue };
            if (Some(answer.cluster), answer.member) == (*cluster, *member)
                && !bug("copy-of-a-server-starts")
            {
                return refused(format!(
                    "the server {name:?} already runs at {url}, and this data directory is a copy of its own: stop \
                     that server if this one is to take its place, or join with an empty directory and another name"
                ));
            }
            if self.identity.precedes(Some(answer.cluster), answer.revision) {
                later = Some(url);
            }
        }
        Ok(later)
    }

    /// The URL of another server at which the cluster still works. Fails if one runs, and does not tell.
    pub(super) async fn working(&self) -> Result<Option<String>, Error> {
        let mut urls = self.identity.incarnation.known();
        urls.remove(&self.url);
        let works = |answer: &Result<Answer, Unanswered>| match answer {
            Ok(answer) => answer.has_majority && !bug("restore-ignores-a-working-cluster"),
            Err(why) => *why == Unanswered::Refused,
        };
        let deadline = self.clock.now() + RESTORE_TIMEOUT;
        loop {
            let is_last = self.clock.now() >= deadline;
            let answers = self.ask(urls, "", RESTORE_TIMEOUT).await;
            if let Some((url, _)) = answers.iter().find(|(_, answer)| works(answer)) {
                return Ok(Some(url.clone()));
            }
            if let Some((url, _)) =
                answers.iter().find(|it| matches!(it.1, Err(Unanswered::Silent)))
            {
                return refused(format!(
                    "the server at {url} runs, but does not answer, so the cluster may still work there: try again, \
                     or stop that server"
                ));
            }
            // Several servers without a leader may be about to elect one.
            urls = answers
                .into_iter()
                .filter_map(|(url, answer)| answer.is_ok().then_some(url))
                .collect();
            if urls.len() < 2 || is_last {
                return Ok(None);
            }
            self.clock.sleep(RETRY_INTERVAL).await;
        }
    }
}

impl ServerIdentity {
    fn precedes(&self, cluster: Option<ClusterId>, revision: Revision) -> bool {
        cluster != self.cluster
            && revision > self.incarnation.revision
            && !bug("old-servers-do-not-step-aside")
    }
}

/// Why a server does not serve any more.
pub(super) fn superseded(url: &str) -> Error {
    let reason = format!(
        "after a restore or force-new-cluster, the cluster goes on at {url}, and the store of this server is outdated: \
         start it with --join {url} and a token of servers (`join` in a program). It keeps its pods and volumes"
    );
    Error::Refused { reason }
}

impl Server {
    /// The revision at which the cluster was last restored, or forced to begin anew.
    #[must_use]
    pub fn restored_at(&self) -> Option<Revision> {
        Some(self.0.credentials.lock().identity.incarnation.revision).filter(|it| it.0 > 0)
    }

    /// Records what all incarnations of the cluster have in common, before [`Self::register`]: its uid, and the
    /// fingerprint of its API's authority. Fails at the first start after a restore if the cluster works elsewhere.
    pub async fn identify(
        &self,
        running: &Arc<dyn RunningMember>,
        uid: String,
        authority: String,
    ) -> Result<(), Error> {
        let mut identity = self.identity();
        let own = &mut identity.incarnation;
        (own.uid, own.authority) = (uid, authority);
        if std::mem::take(&mut own.is_new) {
            own.former_until =
                self.0.settings.seams.clock.wall().as_secs().saturating_add(FORMER_KEPT);
            if let Some(registry) = Registry::read(&running.reserve()).await? {
                own.former.extend(registry.servers.values().map(|it| it.url.clone()));
                own.proof = self.digest(&registry.token);
            }
            if let Some(url) = self.survey(&identity).working().await? {
                // Or a later start would take over while that cluster is down for a moment.
                self.step_aside(url.clone());
                return refused(format!(
                    "this server was restored, but its cluster already works at {url}. Only one server restores, and \
                     the others join it: start this one with --join {url} and a token of servers. To go on from the \
                     backup instead, stop all other servers, and restore it again with --in-place"
                ));
            }
        }
        let mut credentials = self.0.credentials.lock();
        identity
            .incarnation
            .superseded_by
            .clone_from(&credentials.identity.incarnation.superseded_by);
        credentials.update(identity, &self.0.settings).map(drop)
    }

    /// Answers another server. Whoever does not know the cluster's uid learns nothing.
    pub(super) fn answer(&self, member: &Member, hello: &Value) -> Result<Value, Error> {
        let hello = Hello::deserialize(hello)
            .or_else(|error| refused(format!("invalid request: {error}")))?;
        let identity = self.identity();
        if !is_same(&hello.uid, &identity.incarnation.uid) {
            return Ok(Value::Null);
        }
        let expected = self.digest(&self.0.token.borrow());
        let is_proven = !expected.is_empty() && is_same(&hello.proof, &expected);
        if is_proven && identity.precedes(hello.cluster, hello.revision) {
            self.step_aside(hello.url);
        }
        Ok(json!(Answer {
            cluster: member.cluster(),
            member: member.id(),
            revision: identity.incarnation.revision,
            has_majority: member.core().has_majority() && self.0.superseded_by.borrow().is_none(),
        }))
    }

    /// Ends the member once a later incarnation is known.
    pub(in crate::raft) async fn watch_incarnations(self, member: MemberStore) {
        let mut warned = BTreeSet::new();
        loop {
            tokio::select! {
                biased;
                reason = self.superseded() => return member.consensus().fail(reason.to_string()),
                () = self.poll(&member, &mut warned) => {}
            }
        }
    }

    /// Waits until a later incarnation is known.
    pub(in crate::raft) async fn superseded(&self) -> Error {
        let mut known = self.0.superseded_by.subscribe();
        let url = known.wait_for(Option::is_some).await.ok().and_then(|url| url.clone());
        superseded(&url.unwrap_or_default())
    }

    /// Asks the servers that may be in another incarnation. In a healthy cluster there are none.
    async fn poll(&self, member: &MemberStore, warned: &mut BTreeSet<String>) {
        let clock = &self.0.settings.seams.clock;
        clock.tick(POLL_INTERVAL).await;
        let (identity, mut urls) = (self.identity(), BTreeSet::new());
        let (own, survey) = (&identity.incarnation, self.survey(&identity));
        if !member.has_majority() || !member.silent_followers().is_empty() {
            urls.clone_from(&own.servers);
        }
        if clock.wall().as_secs() < own.former_until {
            urls.extend(own.former.clone());
        }
        urls.remove(&survey.url);
        for (url, answer) in survey.ask(urls, &own.proof, TIMEOUT).await {
            let problem = match answer {
                Ok(it) if identity.precedes(Some(it.cluster), it.revision) => {
                    return self.step_aside(url);
                }
                Ok(it) if Some(it.cluster) != identity.cluster && it.has_majority => {
                    "still serves the cluster as it was before the restore: stop it, and let it join this server"
                }
                Err(Unanswered::Untrusted) => {
                    "serves another cluster: if it has lost its disk, remove its member, and let it join with an empty \
                     directory"
                }
                _ => continue,
            };
            if warned.insert(url.clone()) {
                tracing::error!("the server at {url} {problem}");
            }
        }
    }

    fn step_aside(&self, url: String) {
        let mut credentials = self.0.credentials.lock();
        credentials.identity.incarnation.superseded_by = Some(url.clone());
        if let Err(error) = credentials.identity.write(&self.0.settings) {
            tracing::error!(%error, "cannot record that the store of this server is outdated");
        }
        self.0.superseded_by.send_replace(Some(url));
    }

    fn identity(&self) -> ServerIdentity {
        self.0.credentials.lock().identity.clone()
    }

    fn survey<'a>(&'a self, identity: &'a ServerIdentity) -> Survey<'a> {
        let (client, clock) = (self.0.client.as_deref(), &*self.0.settings.seams.clock);
        Survey { identity, url: self.0.address.api_url(), client, clock }
    }

    /// Empty if there is no token yet, or no client.
    fn digest(&self, token: &str) -> String {
        let client = self.0.client.as_ref().filter(|_| !token.is_empty());
        client.map(|client| client.digest(token)).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::{Host, Monotonic, SharedClock, World};

    /// Servers that behave as their URLs say.
    #[derive(Debug)]
    struct Others {
        clock: SharedClock,
        elected: Monotonic,
    }

    #[quorate_macros::async_impl]
    impl ServerClient for Others {
        async fn send(&self, url: &str, _: &str, _: &Value) -> Result<Value, Unanswered> {
            match url {
                "stopped" => return Err(Unanswered::Unreachable),
                "overloaded" => return Err(Unanswered::Silent),
                "switched off" => std::future::pending::<()>().await,
                "far" => self.clock.sleep(Duration::from_secs(4)).await,
                _ => {}
            }
            let has_majority = !url.starts_with("minority") && self.clock.now() >= self.elected;
            let (cluster, member) = (ClusterId(1), MemberId(2));
            Ok(json!(Answer { cluster, member, revision: Revision(0), has_majority }))
        }

        fn digest(&self, _: &str) -> String {
            String::new()
        }
    }

    #[test]
    fn a_late_answer_or_an_election_allows_no_second_cluster_and_no_copy() {
        for (urls, may_restore, may_start) in [
            (["stopped", "switched off"], true, true),
            (["minority a", "minority b"], true, false),
            (["stopped", "far"], false, false),
            (["electing a", "electing b"], false, false),
            (["stopped", "overloaded"], false, true),
        ] {
            let world = World::new(1);
            let clock = world.clock(Host::HARNESS);
            let others = Others { elected: clock.now() + Duration::from_secs(3), clock };
            // Whoever answers is the same member.
            let mut identity = ServerIdentity::new("a".to_owned(), MemberId(2));
            (identity.cluster, identity.incarnation.uid) = (Some(ClusterId(1)), "uid".to_owned());
            identity.incarnation.set_servers(urls.map(String::from).into());
            let survey = Survey {
                identity: &identity,
                url: String::new(),
                client: Some(&others),
                clock: &*others.clock,
            };
            let allowed = world.block_on(async {
                (matches!(survey.working().await, Ok(None)), survey.before_start(&[]).await.is_ok())
            });
            assert_eq!(allowed.unwrap(), (may_restore, may_start), "{urls:?}");
        }
    }

    #[test]
    fn a_later_restore_begins_above_all_that_an_earlier_one_has_reached() {
        let at = |seconds| WallTime(EARLIEST + Duration::from_secs(seconds));
        let (backup, bump) = (Revision(700), i64::from(REVISION_BUMP));
        let first = first_revision(backup, at(86_400));
        assert!(first_revision(backup, at(86_401)).0 > first.0 + 500_000);
        assert!(
            first_revision(backup, at(200 * 365 * 86_400)).0 < 1 << 53,
            "JavaScript can read it"
        );
        // The clock has not been set, or was turned back.
        assert_eq!(first_revision(backup, WallTime(Duration::ZERO)).0, 700 + bump);
        assert_eq!(first_revision(first, at(3600)).0, first.0 + bump);
    }
}
