//! Makes a server an endpoint of the Service `kubernetes` for as long as it renews a lease in the store, like the lease
//! endpoint reconciler of Kubernetes.
//!
//! Each server has an EndpointSlice whose key is attached to its lease, so the store deletes it. That takes neither
//! another server nor a wall clock, and renewals write nothing.

use super::published::{differing, is_transient, slice};
use crate::serving::Reserve;
use crate::serving::machine::AdvertiseAddress;
use quorate_kinds::EndpointSlice;
use quorate_resources::{DeleteOptions, Error, Kind, Objects, decode_stored};
use quorate_seams::timeout;
use quorate_store::{Compare, Error as StoreError, Op, PutOp, Txn};
use quorate_types::{LeaseId, ObjectKey, Revision};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;
use tokio::net::TcpStream;

/// With default timing, the endpoint of a lost leader remains for an election (2 s), this time, and the election
/// timeout that the next leader adds (2 s).
const TTL: Duration = Duration::from_secs(8);
/// Interval of renewals.
const RENEW_INTERVAL: Duration = Duration::from_secs(2);
/// The time limit of a request, which may wait for a leader that has been replaced, and of a connection attempt.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// The lease of this server's endpoint.
#[derive(Debug)]
pub(super) struct EndpointLease {
    objects: Objects,
    id: AtomicI64,
}

impl EndpointLease {
    /// Creates the lease and the endpoint; also returns the revision at which that exists.
    pub(super) async fn acquire(
        objects: Objects,
        reserve: &Objects,
        server: SocketAddr,
    ) -> Result<(Self, Revision), Error> {
        let lease = Self { objects, id: AtomicI64::new(LeaseId::NONE.0) };
        lease.grant(reserve).await?;
        let written = lease.publish(reserve, server).await?;
        Ok((lease, written))
    }

    fn id(&self) -> LeaseId {
        LeaseId(self.id.load(Ordering::Relaxed))
    }

    /// Renews the lease and keeps the endpoint in place, for as long as it is polled. These are separate loops, because
    /// admission webhooks may delay writes. They use the reserve: a full store
    /// must not keep the server out of the Service.
    pub(super) async fn keep(
        &self,
        reserve: &dyn Reserve,
        mut address: AdvertiseAddress,
        port: u16,
    ) {
        let clock = &*self.objects.seams().clock;
        let renewing = async {
            let (mut is_failing, mut limit) = (false, REQUEST_TIMEOUT);
            loop {
                let began = clock.now();
                let renewal = async {
                    match self.objects.store().lease_keep_alive(self.id()).await {
                        Err(StoreError::LeaseNotFound(_)) => {
                            self.grant(&reserve.objects(&self.objects).await).await
                        }
                        renewed => Ok(renewed.map(drop)?),
                    }
                };
                let renewed = timeout(clock, limit, renewal).await;
                // The leader may be far away.
                limit = TTL.min(REQUEST_TIMEOUT + (clock.now() - began));
                let renewed = renewed.unwrap_or_else(|| Err(StoreError::Timeout.into()));
                report(&mut is_failing, "renew the lease of", renewed);
                clock.sleep_until(began + RENEW_INTERVAL).await;
            }
        };
        let publishing = async {
            let (mut published, mut is_failing) = (address.last(), false);
            loop {
                clock.tick(RENEW_INTERVAL).await;
                let written = async {
                    let current = address.current();
                    if current != published {
                        self.revoke().await?;
                        published = current;
                    }
                    let reserve = reserve.objects(&self.objects).await;
                    self.publish(&reserve, SocketAddr::new(current, port)).await.map(drop)
                };
                report(&mut is_failing, "write", written.await);
            }
        };
        futures::future::join(renewing, publishing).await;
    }

    /// Removes the endpoint at once.
    pub(super) async fn release(&self) {
        let revoked = timeout(&*self.objects.seams().clock, RENEW_INTERVAL, self.revoke()).await;
        if let Err(error) = revoked.unwrap_or_else(|| Err(StoreError::Timeout.into())) {
            tracing::info!(%error, "cannot leave the Service kubernetes before the lease expires");
        }
    }

    async fn grant(&self, reserve: &Objects) -> Result<(), Error> {
        let granted = reserve.store().lease_grant(LeaseId::NONE, TTL).await?;
        self.id.store(granted.id.0, Ordering::Relaxed);
        Ok(())
    }

    async fn revoke(&self) -> Result<(), Error> {
        match self.objects.store().lease_revoke(self.id()).await {
            Err(StoreError::LeaseNotFound(_)) => Ok(()),
            revoked => Ok(revoked?),
        }
    }

    /// Creates or corrects the EndpointSlice, and attaches it to the lease: every other write of it detaches it.
    async fn publish(&self, objects: &Objects, server: SocketAddr) -> Result<Revision, Error> {
        let wanted = slice(server)?;
        let (kind, key) = (wanted.group_kind(), wanted.key());
        let attached = async {
            let stored = match objects.get_stored(&kind, &key).await {
                Err(error) if error.is_not_found() => {
                    objects.create(wanted).await?;
                    objects.get_stored(&kind, &key).await?
                }
                found => {
                    let found = found?;
                    match differing(&decode_stored(&found)?, &wanted) {
                        Some(changed) => {
                            objects.update(changed).await?;
                            objects.get_stored(&kind, &key).await?
                        }
                        None => found,
                    }
                }
            };
            let lease = self.id();
            if stored.lease == lease {
                return Ok(stored.mod_revision);
            }
            let unchanged = Compare::mod_revision(stored.key.clone(), stored.mod_revision);
            let put = PutOp { key: stored.key, value: stored.value, lease, ..PutOp::default() };
            Ok(objects.store().txn(Txn::ops([Op::Put(put)]).when(unchanged)).await?.revision)
        };
        match attached.await {
            // The slice was changed meanwhile, or the lease has expired. The next call succeeds.
            Err(Error::Store(StoreError::LeaseNotFound(_))) => Ok(Revision::NONE),
            Err(error) if is_transient(&error) => Ok(Revision::NONE),
            attached => attached,
        }
    }
}

/// Logs the first of a series of failures.
fn report(is_failing: &mut bool, verb: &str, outcome: Result<(), Error>) {
    if let (Err(error), false) = (&outcome, *is_failing) {
        tracing::warn!(%error, "cannot {verb} this server's endpoint of the Service kubernetes, retrying");
    }
    *is_failing = outcome.is_err();
}

/// Removes an EndpointSlice without a lease if its server accepts no connections; an old store may
/// still have such slices. `is_local` ignores the lease, so that a server need not wait for that of its own earlier run.
///
/// Returns whether the slice needs no further checks.
pub(super) async fn remove_if_dead(
    objects: &Objects,
    key: &ObjectKey,
    addresses: &[SocketAddr],
    is_local: bool,
) -> Result<bool, Error> {
    let (kind, clock) = (EndpointSlice::group_kind(), &*objects.seams().clock);
    let stored = objects.get_stored(&kind, key).await?;
    let has_lease = stored.lease != LeaseId::NONE;
    if has_lease && !is_local {
        return Ok(true);
    }
    for address in addresses {
        if let Some(Ok(_)) = timeout(clock, REQUEST_TIMEOUT, TcpStream::connect(address)).await {
            return Ok(has_lease);
        }
    }
    let options =
        DeleteOptions { resource_version: Some(stored.mod_revision), ..DeleteOptions::default() };
    objects.delete(&kind, key, options).await?;
    Ok(true)
}

#[cfg(test)]
mod tests;
