//! Where everything is in the store. `docs/reference/formats.md` describes the values.
//!
//! The keys of items are prefix-free, so what follows one cannot be mistaken for a part of another.

use bytes::Bytes;
use quorate_types::LeaseId;
use std::sync::Arc;

/// What every instance follows: [`INSTANCES`], [`DRAINS`], [`DUPLICATES`], [`NAMES`],
/// [`SUCCESSIONS`], [`CALLEES`], [`HOLDINGS`] and [`HOLD`].
pub(crate) const CLUSTER: &str = "/quorate/placement/cluster/";
pub(crate) const INSTANCES: &str = "/quorate/placement/cluster/instances/";
/// The names of the instances that are to stay drained.
pub(crate) const DRAINS: &str = "/quorate/placement/cluster/drains/";
/// The leases of the instances that have taken the name of a running one.
pub(crate) const DUPLICATES: &str = "/quorate/placement/cluster/duplicates/";
/// The names of present and past instances.
pub(crate) const NAMES: &str = "/quorate/placement/cluster/names/";
/// The [`crate::Options::succession`] of each lease that has one.
pub(crate) const SUCCESSIONS: &str = "/quorate/placement/cluster/successions/";
/// The leases of the instances that take calls.
pub(crate) const CALLEES: &str = "/quorate/placement/cluster/callees/";
/// What the accounts of each lease's instance hold of its resources.
pub(crate) const HOLDINGS: &str = "/quorate/placement/cluster/holdings/";
/// While it exists, nothing is granted.
pub(crate) const HOLD: &str = "/quorate/placement/cluster/hold";
/// Written once a restore has been dealt with: the offset of epochs since.
pub(crate) const RESTORED: &str = "/quorate/placement/restored";

/// With both of these limits, the grants of one item fit into one transaction.
pub(crate) const MAX_KEY_BYTES: usize = 4096;
pub(crate) const MAX_REPLICAS: usize = 64;
/// The primary's role is granted and moved like a replica with this number.
pub(crate) const PRIMARY: u8 = u8::MAX;

/// The length of a lease in a key.
const LEASE_DIGITS: usize = 16;

/// The keys and prefixes of one placement.
pub(crate) struct Keys {
    pub(crate) placement: Arc<str>,
    pub(crate) items: Bytes,
    /// Nobody watches these, so a status costs other instances nothing.
    statuses: Bytes,
    /// The common prefix of the remaining fields, which one watch follows.
    pub(crate) control: Bytes,
    pub(crate) controller: Bytes,
    pub(crate) servers: Bytes,
    pub(crate) grants: Bytes,
    pub(crate) moves: Bytes,
    pub(crate) failures: Bytes,
    pub(crate) pins: Bytes,
    pub(crate) claims: Bytes,
    pub(crate) roster: Bytes,
    pub(crate) shape: Bytes,
    pub(crate) undecodable: Bytes,
    pub(crate) fenced: Bytes,
    pub(crate) refused: Bytes,
}

impl Keys {
    /// `rows` is the prefix of the items, if they are the rows of a table.
    pub(crate) fn new(name: &str, rows: Option<Bytes>) -> Self {
        let control = |rest| Bytes::from(format!("/quorate/placement/control/{name}/{rest}"));
        Self {
            placement: name.into(),
            items: rows.unwrap_or_else(|| format!("/quorate/placement/items/{name}/").into()),
            statuses: format!("/quorate/placement/statuses/{name}/").into(),
            control: control(""),
            controller: control("controller"),
            servers: control("servers/"),
            grants: control("grants/"),
            moves: control("moves/"),
            failures: control("failures/"),
            pins: control("pins/"),
            claims: control("claims/"),
            roster: control("roster/"),
            shape: control("shape"),
            undecodable: control("undecodable/"),
            fenced: control("fenced/"),
            refused: control("refused/"),
        }
    }

    pub(crate) fn item(&self, item: &[u8]) -> Bytes {
        join(&self.items, item)
    }

    pub(crate) fn grants_of(&self, item: &[u8]) -> Bytes {
        join(&self.grants, item)
    }

    pub(crate) fn grant(&self, item: &[u8], replica: u8) -> Bytes {
        join(&self.grants_of(item), &[replica])
    }

    pub(crate) fn statuses_of(&self, item: &[u8]) -> Bytes {
        join(&self.statuses, item)
    }

    pub(crate) fn status(&self, item: &[u8], replica: u8) -> Bytes {
        join(&self.statuses_of(item), &[replica])
    }

    pub(crate) fn server(&self, lease: LeaseId) -> Bytes {
        with_lease(&self.servers, lease)
    }

    pub(crate) fn undecodable_by(&self, lease: LeaseId) -> Bytes {
        with_lease(&self.undecodable, lease)
    }

    pub(crate) fn fenced_by(&self, lease: LeaseId) -> Bytes {
        with_lease(&self.fenced, lease)
    }

    pub(crate) fn refusal_of(&self, lease: LeaseId) -> Bytes {
        with_lease(&self.refused, lease)
    }

    pub(crate) fn pin(&self, item: &[u8]) -> Bytes {
        join(&self.pins, item)
    }

    pub(crate) fn claims_of(&self, item: &[u8]) -> Bytes {
        join(&self.claims, item)
    }

    pub(crate) fn roster_entry(&self, name: &str) -> Bytes {
        join(&self.roster, name.as_bytes())
    }

    pub(crate) fn move_of(&self, item: &[u8]) -> Bytes {
        join(&self.moves, item)
    }

    pub(crate) fn failure(&self, item: &[u8], lease: LeaseId) -> Bytes {
        with_lease(&join(&self.failures, item), lease)
    }
}

pub(crate) fn instance(lease: LeaseId) -> Bytes {
    with_lease(INSTANCES.as_bytes(), lease)
}

pub(crate) fn holdings(lease: LeaseId) -> Bytes {
    with_lease(HOLDINGS.as_bytes(), lease)
}

pub(crate) fn duplicate(lease: LeaseId) -> Bytes {
    with_lease(DUPLICATES.as_bytes(), lease)
}

pub(crate) fn succession(lease: LeaseId) -> Bytes {
    with_lease(SUCCESSIONS.as_bytes(), lease)
}

pub(crate) fn callee(lease: LeaseId) -> Bytes {
    with_lease(CALLEES.as_bytes(), lease)
}

pub(crate) fn name(name: &str) -> Bytes {
    join(NAMES.as_bytes(), name.as_bytes())
}

pub(crate) fn drain(name: &str) -> Bytes {
    join(DRAINS.as_bytes(), name.as_bytes())
}

/// Splits off the lease with which a key ends.
pub(crate) fn split_lease(key: &[u8]) -> Option<(&[u8], LeaseId)> {
    let (rest, digits) = key.split_last_chunk::<LEASE_DIGITS>()?;
    let id = u64::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()?;
    Some((rest, LeaseId(id.cast_signed())))
}

fn with_lease(prefix: &[u8], lease: LeaseId) -> Bytes {
    join(prefix, format!("{:0LEASE_DIGITS$x}", lease.0).as_bytes())
}

fn join(prefix: &[u8], rest: &[u8]) -> Bytes {
    [prefix, rest].concat().into()
}
