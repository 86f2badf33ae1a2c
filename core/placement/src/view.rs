//! An instance's copy of one placement. Every instance has all of it, so lookups are local, and a
//! new controller has nothing to read.

use crate::Error;
use crate::assignment::Handler;
use crate::follow::{Progress, Sink};
use crate::item::{Failure, Item, Move, Row, StoredClaims, StoredGrant};
use crate::keys::{self, Keys};
use crate::pin::Pin;
use crate::records::{Records, decode};
use crate::roster::{ObservedAt, Roster};
use crate::transfers::Transfers;
use bytes::Bytes;
use quorate_codec::shape::KeyType;
use quorate_seams::sync::Mutex;
use quorate_seams::{Clock, Moment};
use quorate_store::KeyValue;
use quorate_types::{LeaseId, Revision};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

#[derive(Default)]
pub(crate) struct View {
    pub(crate) items: BTreeMap<Bytes, Arc<Item>>,
    /// The instances that serve the placement.
    pub(crate) servers: Records,
    /// When `servers` last changed.
    pub(crate) servers_revision: Revision,
    pub(crate) roster: Roster,
    pub(crate) controller: Option<Claim>,
    /// The keys of items that present and former controllers cannot decode.
    pub(crate) undecodable: BTreeMap<LeaseId, Vec<Vec<u8>>>,
    /// The instances whose grants may be taken once their connections are refused.
    pub(crate) fenced: BTreeSet<LeaseId>,
    /// The instances that may not serve because they refuse connections, and who has found that.
    pub(crate) refused: BTreeMap<LeaseId, LeaseId>,
    /// How the recorded type of the keys differs from this instance's.
    pub(crate) mismatch: Option<String>,
    /// What this instance serves the placement with, if it does.
    pub(crate) handler: Option<Handler>,
    pub(crate) transfers: Transfers,
    pub(crate) rows: Progress,
    pub(crate) control: Progress,
    subscriptions: Mutex<Vec<Weak<Mutex<BTreeSet<Bytes>>>>>,
}

/// The key that makes an instance the controller.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Claim {
    pub(crate) lease: LeaseId,
    pub(crate) modified: Revision,
}

/// Collects the keys of the items that change.
pub(crate) struct Subscription(Arc<Mutex<BTreeSet<Bytes>>>);

impl Subscription {
    pub(crate) fn take(&self) -> BTreeSet<Bytes> {
        std::mem::take(&mut *self.0.lock())
    }
}

impl View {
    /// An empty item if nothing is known of it.
    pub(crate) fn item(&self, key: &[u8]) -> Arc<Item> {
        self.items.get(key).cloned().unwrap_or_default()
    }

    /// At first, all items count as changed.
    pub(crate) fn subscribe(&self) -> Subscription {
        let keys = Arc::new(Mutex::new(self.items.keys().cloned().collect()));
        let mut subscriptions = self.subscriptions.lock();
        subscriptions.retain(|keys| keys.strong_count() > 0);
        subscriptions.push(Arc::downgrade(&keys));
        Subscription(keys)
    }

    pub(crate) fn progress(&self) -> [&Progress; 2] {
        [&self.rows, &self.control]
    }

    /// Fails if a watch has failed.
    pub(crate) fn check(&self) -> Result<(), Error> {
        self.progress().into_iter().try_for_each(Progress::check)
    }

    pub(crate) fn is_controller(&self, lease: LeaseId) -> bool {
        self.controller.is_some_and(|claim| claim.lease == lease)
    }

    pub(crate) fn is_served_by(&self, handler: &Handler) -> bool {
        self.handler.as_ref().is_some_and(|current| current.ptr_eq(handler))
    }

    /// Whether this instance, which has this lease, should be among the servers.
    pub(crate) fn should_serve(&self, lease: LeaseId) -> bool {
        self.handler.is_some() && self.mismatch.is_none() && !self.refused.contains_key(&lease)
    }

    /// Whether the controller may give an instance more items.
    pub(crate) fn accepts_items(&self, lease: LeaseId) -> bool {
        self.servers.get(lease).is_some_and(|server| !server.info.draining)
    }

    fn update(&mut self, key: &[u8], change: impl FnOnce(&mut Item)) {
        // Keys and values are copied, so that they do not keep a whole response in memory.
        let key = Bytes::copy_from_slice(key);
        let item = Arc::make_mut(self.items.entry(key.clone()).or_default());
        change(item);
        if item.is_empty() {
            self.items.remove(&key);
        }
        for keys in self.subscriptions.get_mut().iter().filter_map(Weak::upgrade) {
            keys.lock().insert(key.clone());
        }
    }

    fn update_all(&mut self, change: fn(&mut Item)) {
        let keys: Vec<Bytes> = self.items.keys().cloned().collect();
        for key in keys {
            self.update(&key, change);
        }
    }
}

pub(crate) struct RowSink<'a>(pub(crate) &'a Keys);

impl Sink<View> for RowSink<'_> {
    fn progress<'a>(&self, view: &'a mut View) -> &'a mut Progress {
        &mut view.rows
    }

    fn clear(&self, view: &mut View) {
        view.transfers.forget_orphans();
        view.update_all(|item| item.row = None);
    }

    fn apply(&self, view: &mut View, key: &[u8], kv: Option<&KeyValue>) {
        let row = kv.map(|kv| Row {
            created: kv.create_revision,
            modified: kv.mod_revision,
            value: Bytes::copy_from_slice(&kv.value),
        });
        let key = &key[self.0.items.len()..];
        if row.is_none() {
            view.transfers.item_is_gone(key);
        }
        view.update(key, |item| item.row = row);
    }
}

pub(crate) struct ControlSink<'a> {
    pub(crate) keys: &'a Keys,
    /// `None` for rows, whose table has the record.
    pub(crate) key_type: Option<&'a KeyType>,
    pub(crate) epoch_offset: i64,
    pub(crate) clock: &'a dyn Clock,
}

impl ControlSink<'_> {
    fn now(&self, view: &View) -> ObservedAt {
        ObservedAt { revision: view.control.revision, time: self.clock.now() }
    }
}

impl Sink<View> for ControlSink<'_> {
    fn progress<'a>(&self, view: &'a mut View) -> &'a mut Progress {
        &mut view.control
    }

    fn clear(&self, view: &mut View) {
        view.servers = Records::default();
        view.roster.clear();
        view.controller = None;
        view.undecodable.clear();
        view.fenced.clear();
        view.refused.clear();
        view.mismatch = None;
        view.transfers.forget_orphans();
        view.update_all(|item| {
            item.grants.clear();
            item.primary = None;
            item.pin = None;
            item.claims = None;
            item.moving = None;
            item.failures.clear();
        });
    }

    fn apply(&self, view: &mut View, key: &[u8], kv: Option<&KeyValue>) {
        if key == self.keys.controller {
            view.controller = kv.map(|kv| Claim { lease: kv.lease, modified: kv.mod_revision });
        } else if key == self.keys.shape {
            view.mismatch = kv.and_then(|kv| self.key_type?.difference(&kv.value));
        } else if key.starts_with(&self.keys.undecodable)
            && let Some((_, lease)) = keys::split_lease(key)
        {
            view.undecodable.remove(&lease);
            view.undecodable.extend(kv.and_then(decode).map(|items| (lease, items)));
        } else if key.starts_with(&self.keys.fenced)
            && let Some((_, lease)) = keys::split_lease(key)
        {
            view.fenced.remove(&lease);
            view.fenced.extend(kv.map(|_| lease));
        } else if key.starts_with(&self.keys.refused)
            && let Some((_, lease)) = keys::split_lease(key)
        {
            view.refused.remove(&lease);
            view.refused.extend(kv.map(|kv| (lease, kv.lease)));
        } else if key.starts_with(&self.keys.servers) {
            let now = self.now(view);
            if let Some(info) = view.servers.apply(key, kv, now.time) {
                view.roster.update(&info.name, &view.servers, now);
                if let (None, Some((_, lease))) = (kv, keys::split_lease(key)) {
                    view.transfers.server_has_left(lease, info);
                }
            }
            view.servers_revision = view.control.revision;
        } else if let Some(name) = key.strip_prefix(&*self.keys.roster) {
            let now = self.now(view);
            view.roster.apply(&String::from_utf8_lossy(name), kv, &view.servers, now);
        } else if let Some(key) = key.strip_prefix(&*self.keys.claims) {
            let claims =
                kv.map(|kv| StoredClaims { modified: kv.mod_revision, value: kv.value[..].into() });
            view.update(key, |item| item.claims = claims);
        } else if let Some([key @ .., replica]) = key.strip_prefix(&*self.keys.grants) {
            let grant = kv.map(|kv| StoredGrant {
                replica: *replica,
                lease: kv.lease,
                revision: kv.mod_revision,
                epoch: kv.mod_revision.0.saturating_add(self.epoch_offset).cast_unsigned(),
                token: Bytes::copy_from_slice(&kv.value),
            });
            view.count_transfer(key, *replica, kv.map(|kv| kv.lease));
            view.update(key, |item| item.set_grant(*replica, grant));
        } else if let Some(key) = key.strip_prefix(&*self.keys.moves) {
            let moving = kv.and_then(|kv| {
                Some(Move { lease: kv.lease, created: kv.create_revision, ..decode(kv)? })
            });
            view.update(key, |item| item.moving = moving);
        } else if let Some(key) = key.strip_prefix(&*self.keys.pins) {
            let pin = kv.and_then(|kv| Some(Pin { modified: kv.mod_revision, ..decode(kv)? }));
            view.update(key, |item| item.pin = pin.map(Box::new));
        } else if let Some(key) = key.strip_prefix(&*self.keys.failures)
            && let Some((key, lease)) = keys::split_lease(key)
        {
            let failure =
                kv.and_then(|kv| Some(Failure { lease, modified: kv.mod_revision, ..decode(kv)? }));
            view.update(key, |item| {
                let is_refusal = failure
                    .as_ref()
                    .or_else(|| item.failure_of(lease))
                    .is_some_and(Failure::is_refusal);
                if let Some(failure) = &failure
                    && !is_refusal
                {
                    item.backoff.get_or_insert_default().add(failure, self.clock.now());
                }
                item.failures.retain(|failure| failure.lease != lease);
                item.failures.extend(failure);
                if !is_refusal {
                    item.failed_at = Some(Moment::now());
                }
            });
        }
    }
}
