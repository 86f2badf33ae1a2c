//! Keeps a server and the registry in line with each other.

use super::Server;
use super::identity::ServerIdentity;
use super::registry::{Registry, SERVERS_KEY, ServerRecord, Stored, new_token};
use crate::Error;
use futures::StreamExt;
use quorate_member::{MemberStore, Role};
use quorate_seams::{Monotonic, timeout};
use quorate_store::{KeyRange, SharedStore, WatchRequest};
use quorate_types::{MemberId, Revision};
use std::collections::BTreeMap;
use std::time::Duration;

/// The pause after a failure.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The interval of checks for what no watch reports: the age of certificates, and members that have left.
const RESYNC_INTERVAL: Duration = Duration::from_secs(30);
/// How long a server that has not finished joining may be silent before it is removed. Until then it holds up the
/// rotation of the authority, and new versions of formats and state machines.
const ABANDONED_AFTER: Duration = Duration::from_secs(600);

impl Server {
    /// Runs for as long as it is polled.
    pub(super) async fn keep_in_sync(
        self,
        member: MemberStore,
        store: SharedStore,
        mut seen: Revision,
    ) {
        let (clock, mut silent) = (&self.0.settings.seams.clock, BTreeMap::new());
        loop {
            tokio::select! {
                biased;
                _ = timeout(&**clock, RESYNC_INTERVAL, changed(&store, seen)) => {}
                () = self.0.wake.notified() => {}
            }
            self.remove_abandoned(&member, &mut silent).await;
            match self.sync(&member, &store).await {
                Ok(revision) => seen = revision,
                Err(error) => {
                    if !matches!(&error, Error::Store(error) if error.is_transient()) {
                        tracing::warn!(%error, "cannot update the peer certificate, retrying");
                    }
                    clock.sleep(RETRY_INTERVAL).await;
                    self.sync_soon();
                }
            }
        }
    }

    /// Adopts the registry, reports that in this server's record, and takes the steps that are due. Returns the revision
    /// at which nothing was left to do.
    pub(super) async fn sync(
        &self,
        member: &MemberStore,
        store: &SharedStore,
    ) -> Result<Revision, Error> {
        let seams = &self.0.settings.seams;
        loop {
            let stored = Stored::read(store).await?;
            let Some(registry) = &stored.registry else {
                // If several servers begin at once, the authority of the first one counts.
                let own = self.0.credentials.lock().identity.authorities.clone();
                stored.replace(store, &Registry::new(own, new_token(seams))).await?;
                continue;
            };
            let members: Vec<MemberId> = member.members().iter().map(|it| it.id).collect();
            self.adopt(registry, &members)?;
            let mut next = registry.clone();
            let (trusts, signs) = (next.authorities.newest(), next.authorities.signing);
            let record =
                ServerRecord { member: member.id(), url: self.0.address.api_url(), trusts, signs };
            next.servers.insert(self.0.name.clone(), record);
            next.advance(&members);
            if next.authorities.is_due(seams.clock.wall()) {
                next.authorities.add(seams.clock.wall())?;
            }
            if next == *registry {
                return Ok(stored.revision);
            }
            stored.replace(store, &next).await?;
        }
    }

    /// Uses what the registry says, durably, before the record says so.
    fn adopt(&self, registry: &Registry, members: &[MemberId]) -> Result<(), Error> {
        let mut credentials = self.0.credentials.lock();
        let mut identity = ServerIdentity {
            authorities: registry.authorities.clone(),
            plaintext: credentials.identity.plaintext && !registry.all(members, |it| it.signs > 0),
            formed: true,
            ..credentials.identity.clone()
        };
        let present = registry.servers.values().filter(|it| members.contains(&it.member));
        identity.incarnation.set_servers(present.map(|it| it.url.clone()).collect());
        if credentials.update(identity, &self.0.settings)? {
            tracing::info!(
                authority = registry.authorities.signing,
                "renewed the peer certificate"
            );
        }
        let running = registry.servers.iter().filter(|(_, record)| record.signs > 0);
        let urls: BTreeMap<_, _> =
            running.map(|(name, it)| (name.clone(), it.url.clone())).collect();
        self.0.urls.send_if_modified(|known| std::mem::replace(known, urls) != *known);
        self.0
            .token
            .send_if_modified(|known| std::mem::replace(known, registry.token.clone()) != *known);
        Ok(())
    }

    /// On the leader, removes learners that have not answered for long. `since` remembers when each was first missed.
    async fn remove_abandoned(
        &self,
        member: &MemberStore,
        since: &mut BTreeMap<MemberId, Monotonic>,
    ) {
        let (now, members) = (self.0.settings.seams.clock.now(), member.members());
        let is_joining =
            |id| members.iter().any(|it| it.id == id && it.role == Role::Learner && it.joining);
        let mut silent = member.consensus().followers();
        silent
            .retain(|it| is_joining(it.id) && it.silent.is_none_or(|time| time >= RESYNC_INTERVAL));
        since.retain(|id, _| silent.iter().any(|it| it.id == *id));
        for id in silent.into_iter().map(|it| it.id) {
            if now >= *since.entry(id).or_insert(now) + ABANDONED_AFTER
                && member.remove(id).await.is_ok()
            {
                tracing::warn!(
                    member = format!("{:x}", id.0),
                    "removed a server that never finished joining"
                );
            }
        }
    }
}

/// Completes when the registry has changed after a revision, or the watch has failed.
async fn changed(store: &SharedStore, after: Revision) {
    let request = WatchRequest::new(KeyRange::Key(SERVERS_KEY.into())).from(after.next());
    if let Ok(mut changes) = store.watch(request).await {
        changes.next().await;
    }
}
