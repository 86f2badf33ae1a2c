//! Keeps a server and the registry in line with each other.

use super::Server;
use super::identity::ServerIdentity;
use super::registry::{Registry, SERVERS_KEY, ServerRecord, Stored, new_token};
use crate::Error;
use futures::StreamExt;
use quorate_coordination::while_leading;
use quorate_member::MemberStore;
use quorate_seams::timeout;
use quorate_store::{KeyRange, SharedStore, WatchRequest};
use quorate_types::{MemberId, Revision};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The pause after a failure.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The interval of checks for what no watch reports: the age of certificates, and members that have left.
pub(super) const RESYNC_INTERVAL: Duration = Duration::from_secs(30);

impl Server {
    /// Runs for as long as it is polled.
    pub(super) async fn keep_in_sync(
        self,
        member: MemberStore,
        store: SharedStore,
        mut seen: Revision,
    ) {
        let clock = &self.0.settings.seams.clock;
        let _leading = while_leading(store.clone(), {
            let server = self.clone();
            let member = member.clone();
            let store = store.clone();
            move |_| server.clone().keep_voters(member.clone(), store.clone())
        });
        loop {
            tokio::select! {
                biased;
                _ = timeout(&**clock, RESYNC_INTERVAL, changed(&store, seen)) => {}
                () = self.0.wake.notified() => {}
            }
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
                let token = self.0.first_token.clone().unwrap_or_else(|| new_token(seams));
                stored.replace(store, &Registry::new(own, token)).await?;
                continue;
            };
            let members: Vec<MemberId> = member.members().iter().map(|it| it.id).collect();
            self.adopt(registry, &members)?;
            let mut next = registry.clone();
            let (trusts, signs) = (next.authorities.newest(), next.authorities.signing);
            let standby = self.0.is_standby.load(Ordering::Relaxed);
            let record = ServerRecord {
                member: member.id(),
                url: self.0.address.api_url(),
                trusts,
                signs,
                standby,
            };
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
}

/// Completes when the registry has changed after a revision, or the watch has failed.
async fn changed(store: &SharedStore, after: Revision) {
    let request = WatchRequest::new(KeyRange::Key(SERVERS_KEY.into())).from(after.next());
    if let Ok(mut changes) = store.watch(request).await {
        changes.next().await;
    }
}
