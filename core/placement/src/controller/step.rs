//! The next write that brings an item closer to its planned owners. Pure.

use super::room::{Room, Size};
use super::servers::Servers;
use crate::item::{Item, Move, Phase};
use crate::keys::{Keys, PRIMARY};
use crate::records::encode;
use crate::writes;
use bytes::Bytes;
use quorate_store::{Compare, CompareTarget, Op, Txn};
use quorate_types::{LeaseId, Revision};

pub(super) enum Step {
    /// Gives owners to replicas that have none.
    Grant(Vec<Destination>),
    /// Gives a replica whose owner is gone to the successor that was preparing for it.
    Promote(Move),
    Move(Destination),
    Evict {
        replica: u8,
        owner: LeaseId,
    },
    /// Deletes the pin, with this revision, that a removed item has left behind.
    Unpin(Revision),
}

#[derive(Clone, Copy)]
pub(super) struct Destination {
    pub(super) replica: u8,
    /// A position in [`Servers`].
    pub(super) server: usize,
}

impl Step {
    /// What a replica without an owner needs. It does not wait for other moves.
    pub(super) fn grant(item: &Item, planned: &[Option<usize>], servers: &Servers) -> Option<Self> {
        if let Some(pin) = &item.pin
            && item.pinned_to().is_empty()
        {
            return Some(Self::Unpin(pin.modified));
        }
        item.row.as_ref()?;
        if let Some(moving) = item.moving.filter(|moving| moving.phase != Phase::Evicting)
            && moving.replica != PRIMARY
            && item.grant(moving.replica).is_none()
        {
            return Some(Self::Promote(moving));
        }
        let vacant: Vec<_> = destinations(item, planned, servers)
            .filter(|to| item.grant(to.replica).is_none())
            .collect();
        (!vacant.is_empty()).then_some(Self::Grant(vacant))
    }

    /// Grants the primary's role along with an item's first replicas. Later, the owners claim it.
    pub(super) fn with_primary(mut self, item: &Item, primary: Option<usize>) -> Self {
        if let Self::Grant(vacant) = &mut self
            && item.grants.is_empty()
            && item.moving.is_none()
            && let Some(&to) = vacant.iter().find(|to| Some(to.server) == primary)
        {
            vacant.push(Destination { replica: PRIMARY, ..to });
        }
        self
    }

    /// What a replica with the wrong owner needs. It counts against `max_moves`.
    pub(super) fn relocate(
        item: &Item,
        planned: &[Option<usize>],
        primary: Option<usize>,
        servers: &Servers,
    ) -> Option<Self> {
        if item.moving.is_some() {
            return None;
        }
        let unwanted = item.grants.iter().rfind(|grant| {
            let owner = planned.get(usize::from(grant.replica)).copied().flatten();
            owner.is_none() && servers.position(grant.lease).is_some()
        });
        if let Some(last) = unwanted {
            return Some(Self::Evict { replica: last.replica, owner: last.lease });
        }
        // An owner that has stopped serving releases its grant by itself.
        let has_serving_owner = |to: &Destination| {
            item.grant(to.replica).is_some_and(|grant| servers.position(grant.lease).is_some())
        };
        let role = primary.map(|server| Destination { replica: PRIMARY, server }).filter(|to| {
            let lease = servers.records[to.server].lease;
            item.grant_of(lease).is_some() && !item.is_primary(lease)
        });
        destinations(item, planned, servers).chain(role).find(has_serving_owner).map(Self::Move)
    }

    /// Takes the room that it needs, and returns as much of it as fits.
    pub(super) fn reserve(self, room: &mut Room<'_>, size: &Size) -> Option<Self> {
        let mut fits = |to: &Destination| room.take(to.server, size);
        match self {
            Self::Grant(mut vacant) => {
                vacant.retain(fits);
                (!vacant.is_empty()).then_some(Self::Grant(vacant))
            }
            Self::Move(to) => (to.replica == PRIMARY || fits(&to)).then_some(self),
            Self::Promote(_) | Self::Evict { .. } | Self::Unpin(_) => Some(self),
        }
    }

    /// The transaction, which fails if the item has got another grant or move meanwhile, or if a
    /// destination has changed its record or has failed.
    pub(super) fn txn(&self, key: &[u8], item: &Item, servers: &Servers, keys: &Keys) -> Txn {
        let grants = item.grants.iter().chain(item.grant(PRIMARY));
        let newest = grants.map(|grant| grant.revision).max().unwrap_or_default();
        let moving = item.moving.map_or(Revision::NONE, |moving| moving.created);
        let mut compares = vec![
            Compare::present(keys.item(key)),
            writes::all_older(keys.grants_of(key), newest.next()),
            writes::has(keys.move_of(key), CompareTarget::CreateRevision(moving)),
        ];
        let mut checked_lease = |to: &Destination| {
            let record = &servers.records[to.server];
            compares.push(Compare::mod_revision(keys.server(record.lease), record.modified));
            compares.push(Compare::absent(keys.failure(key, record.lease)));
            record.lease
        };
        let put_grant = |replica, lease| writes::put_grant(keys.grant(key, replica), lease);
        let put_move = |replica, phase, lease| {
            let moving = Move { replica, phase, lease, created: Revision::NONE };
            writes::put(keys.move_of(key), encode(&moving), lease)
        };
        let success = match self {
            Self::Unpin(modified) => {
                let created = item.row.as_ref().map_or(Revision::NONE, |row| row.created);
                return Txn::delete(keys.pin(key))
                    .when(Compare::mod_revision(keys.pin(key), *modified))
                    .when(writes::has(keys.item(key), CompareTarget::CreateRevision(created)));
            }
            Self::Grant(all) => {
                all.iter().map(|to| put_grant(to.replica, checked_lease(to))).collect()
            }
            Self::Promote(moving) => {
                vec![put_grant(moving.replica, moving.lease), Op::delete(keys.move_of(key))]
            }
            Self::Move(to) => vec![put_move(to.replica, Phase::Preparing, checked_lease(to))],
            Self::Evict { replica, owner } => {
                compares.push(Compare::present(keys.grant(key, *replica)));
                vec![put_move(*replica, Phase::Evicting, *owner)]
            }
        };
        Txn { compares, success, ..Txn::default() }
    }
}

/// Writes an item's claims by themselves, or with `None` deletes those of a removed item.
pub(super) fn claims_txn(key: &[u8], item: &Item, claims: Option<Bytes>, keys: &Keys) -> Txn {
    let txn = match claims {
        Some(claims) => {
            Txn::put(keys.claims_of(key), claims).when(Compare::present(keys.item(key)))
        }
        None => Txn::delete(keys.claims_of(key)).when(Compare::absent(keys.item(key))),
    };
    let modified = item.claims.as_ref().map_or(Revision::NONE, |claims| claims.modified);
    txn.when(Compare::mod_revision(keys.claims_of(key), modified))
}

/// The planned owners that have nothing to do with the item yet.
fn destinations(
    item: &Item,
    planned: &[Option<usize>],
    servers: &Servers,
) -> impl Iterator<Item = Destination> {
    planned.iter().zip(0..).filter_map(|(server, replica)| {
        let server = (*server)?;
        let is_free = !item.involves(servers.records[server].lease);
        (is_free && !servers.infos[server].draining).then_some(Destination { replica, server })
    })
}
