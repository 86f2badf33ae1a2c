//! Takes the grants of an owner whose connection has closed and is refused, if it has declared its writes fenced.
//!
//! A *witness* keeps a call to the owner open. After a refusal, it removes the owner from the servers, deletes its
//! grants, and keeps it from serving until it can connect again. The owner's lease is not touched.
//!
//! Invariants: only grants of an instance that has written `fenced/` are deleted. A witness acts only while it is a
//! server itself, so of two instances that refuse each other, one stays.

use crate::calls::{Contact, Link};
use crate::context::Context;
use crate::follow::{find, until};
use crate::item::Item;
use crate::keys::PRIMARY;
use crate::view::View;
use crate::writes;
use bytes::Bytes;
use quorate_seams::{Backoff, Task, spawn};
use quorate_store::{Compare, CompareTarget, Op, Txn};
use quorate_types::LeaseId;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

/// How many instances watch each owner.
const WITNESSES: usize = 2;
/// Between attempts to connect. The first may still reach the socket of a process that is ending.
const BACKOFF: Backoff = Backoff { base: Duration::from_millis(2), limit: Duration::from_secs(1) };
/// The most items in one write.
const BATCH_ITEMS: usize = 256;

/// Watches the owners of which this instance is a witness, until it is dropped.
pub(crate) async fn watch_owners(context: Arc<Context>, lease: LeaseId) {
    if context.instance.options.transport.is_none() {
        return;
    }
    let mut witnesses = BTreeMap::<LeaseId, Task<()>>::new();
    loop {
        let owners = find(&context.view, |view| {
            Some(watched_by(view, lease)).filter(|owners| !owners.iter().eq(witnesses.keys()))
        })
        .await;
        witnesses.retain(|owner, _| owners.contains(owner));
        for owner in owners {
            let witness = FailureDetector { context: context.clone(), lease, owner };
            witnesses.entry(owner).or_insert_with(|| spawn(witness.run()));
        }
    }
}

/// The next fenced servers in a ring, and the instances that this one keeps from serving.
fn watched_by(view: &View, own: LeaseId) -> BTreeSet<LeaseId> {
    let refused = view.refused.iter().filter(|(_, witness)| **witness == own);
    let mut owners: BTreeSet<_> = refused.map(|(owner, _)| *owner).collect();
    if view.servers.get(own).is_some() {
        let ring = view.fenced.range(own..).chain(view.fenced.range(..own));
        let serving = ring.filter(|it| **it != own && view.servers.get(**it).is_some());
        owners.extend(serving.take(WITNESSES));
    }
    owners
}

struct FailureDetector {
    context: Arc<Context>,
    lease: LeaseId,
    owner: LeaseId,
}

impl FailureDetector {
    async fn run(self) {
        tokio::select! {
            biased;
            // The key ends with the owner's lease.
            () = until(&self.context.view, |view| !view.fenced.contains(&self.owner)) => {}
            never = self.watch() => match never {},
        }
        match self.readmit().await {}
    }

    async fn watch(&self) -> Infallible {
        let mut link = self.connect().await;
        loop {
            tokio::select! {
                biased;
                () = link.closed() => {}
                never = self.readmit() => match never {},
            }
            link = match self.reconnect().await {
                Some(link) => link,
                None => tokio::select! {
                    biased;
                    never = self.take_grants() => match never {},
                    link = self.connect() => link,
                },
            };
        }
    }

    async fn connect(&self) -> Link {
        let mut failures = 0_u32;
        loop {
            if let Contact::Open(link) = self.context.instance.contact(self.owner).await {
                return link;
            }
            failures = failures.saturating_add(1);
            self.context.instance.clock().sleep(BACKOFF.ceiling(failures)).await;
        }
    }

    /// `None` if a connection is refused first.
    async fn reconnect(&self) -> Option<Link> {
        let mut failures = 0_u32;
        loop {
            match self.context.instance.contact(self.owner).await {
                Contact::Open(link) => return Some(link),
                Contact::Refused => return None,
                Contact::Failed => failures = failures.saturating_add(1),
            }
            self.context.instance.clock().sleep(BACKOFF.ceiling(failures)).await;
        }
    }

    /// Lets the owner serve again. It goes on, because a write of `take_grants` may arrive late.
    async fn readmit(&self) -> Infallible {
        let Context { instance, keys, view, .. } = &*self.context;
        loop {
            let seen = find(view, |it| self.has_refusal(it).then_some(it.control.revision)).await;
            let deletion = writes::delete_attached(keys.refusal_of(self.owner), self.lease);
            instance.write(Txn::ops([deletion])).await;
            until(view, |view| view.control.revision > seen).await;
        }
    }

    /// Goes on, because a hand-over to the owner may be under way.
    async fn take_grants(&self) -> Infallible {
        let Context { instance, name, view, .. } = &*self.context;
        let changes = view.borrow().subscribe();
        let mut updates = view.subscribe();
        let mut held = BTreeMap::new();
        loop {
            let (write, seen, server) = {
                let view = updates.borrow_and_update();
                for key in changes.take() {
                    match view.items.get(&key).filter(|it| it.replica_of(self.owner).is_some()) {
                        Some(item) => held.insert(key, item.clone()),
                        None => held.remove(&key),
                    };
                }
                let server = view.servers.get(self.owner).map(|server| server.info.clone());
                (self.next_write(&view, &held), view.control.revision, server)
            };
            let Some(write) = write else {
                let _ = updates.changed().await;
                continue;
            };
            if instance.write(write).await.succeeded
                && let Some(server) = server
            {
                tracing::info!(
                    placement = &**name,
                    instance = server.name,
                    items = held.len(),
                    "an instance refuses connections, so its items fail over"
                );
            }
            until(view, |view| view.control.revision > seen).await;
        }
    }

    fn next_write(&self, view: &View, held: &BTreeMap<Bytes, Arc<Item>>) -> Option<Txn> {
        let keys = &self.context.keys;
        let refusal = keys.refusal_of(self.owner);
        let mut txn = Txn::default();
        if let Some(server) = view.servers.get(self.owner) {
            view.servers.get(self.lease)?;
            let record = keys.server(self.owner);
            txn = Txn::ops([
                writes::put(refusal, Bytes::new(), self.lease),
                Op::delete(record.clone()),
            ])
            .when(Compare::mod_revision(record, server.modified))
            .when(Compare::present(keys.server(self.lease)));
        } else if self.has_refusal(view) && !held.is_empty() {
            txn = txn.when(writes::has(refusal, CompareTarget::Lease(self.lease)));
        } else {
            return None;
        }
        let items = held.iter().take(BATCH_ITEMS);
        let releases: Vec<Txn> = items.map(|(key, item)| self.release(key, item)).collect();
        txn.success.extend(writes::batch(&releases, BATCH_ITEMS).success);
        Some(txn.when(Compare::present(keys.fenced_by(self.owner))))
    }

    /// Deletes what the owner has of an item.
    fn release(&self, key: &[u8], item: &Item) -> Txn {
        let keys = &self.context.keys;
        let mut held = vec![keys.move_of(key)];
        if let Some(grant) = item.grant_of(self.owner) {
            for replica in [grant.replica, PRIMARY] {
                held.extend([keys.grant(key, replica), keys.status(key, replica)]);
            }
        }
        Txn::ops(held.into_iter().map(|key| writes::delete_attached(key, self.owner)))
    }

    fn has_refusal(&self, view: &View) -> bool {
        view.refused.get(&self.owner) == Some(&self.lease)
    }
}
