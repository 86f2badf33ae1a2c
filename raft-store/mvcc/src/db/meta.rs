//! Metadata about the whole state, written with every batch.
//!
//! Stored under the key `state` of the family `meta`. The keys `format` and `cluster` next to it
//! are written when the state is created.

use crate::codec::AlarmMessage;
use crate::db::{Batch, Family, View};
use crate::layout::damaged;
use crate::version::{EFFECTS, INITIAL};
use crate::write_id::WriteId;
use crate::{Alarm, AlarmKind, Applied, Error, supported_version};
use bytes::Bytes;
use prost::Message;
use quorate_types::{ClusterId, LogIndex, Revision, Term};
use std::collections::BTreeSet;

pub(crate) const STATE: &[u8] = b"state";
pub(super) const FORMAT: &[u8] = b"format";
const CLUSTER: &[u8] = b"cluster";
/// Layout of all families. In layout 1, the index could hold only one change of a key per revision.
const LAYOUT: &[u8] = b"3";
/// The same layout as release 0.1.0 marks it, which knows no cluster versions and refuses [`LAYOUT`].
pub(super) const UNVERSIONED_LAYOUT: &[u8] = b"2";

/// Metadata of the state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Meta {
    pub(crate) applied: Applied,
    pub(crate) revision: Revision,
    /// The oldest revision that can be read; [`Revision::NONE`] before the first compaction.
    pub(crate) compacted: Revision,
    /// Number of requests with an id that were ever applied.
    pub(crate) requests: u64,
    /// The raised alarms.
    pub(crate) alarms: BTreeSet<Alarm>,
    /// The cluster version.
    pub(crate) version: u8,
    /// The last write to the keys of machines; the default before cluster version 6.
    pub(crate) machine_write: WriteId,
}

impl Default for Meta {
    fn default() -> Self {
        Self {
            applied: Applied::default(),
            revision: Revision(1),
            compacted: Revision::NONE,
            requests: 0,
            alarms: BTreeSet::new(),
            version: INITIAL,
            machine_write: WriteId::default(),
        }
    }
}

/// What is stored about the key index. Releases up to 0.3 drop it with their first write, so it is
/// never outdated.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct IndexRecord {
    /// The number of keys that exist.
    #[prost(uint64, tag = "1")]
    pub(crate) keys: u64,
    /// A checksum of the positions of their values in the history.
    #[prost(fixed64, tag = "2")]
    pub(crate) checksum: u64,
    /// Memory that does not count towards the quota: the least that the index has taken since the
    /// keys came from a store that did not count it.
    #[prost(uint64, tag = "3")]
    pub(crate) exempt_bytes: u64,
}

impl IndexRecord {
    pub(crate) fn load(view: &dyn View) -> Result<Option<Self>, Error> {
        Ok(MetaMessage::load(view)?.and_then(|message| message.key_index))
    }
}

#[derive(Clone, PartialEq, Message)]
struct MetaMessage {
    #[prost(uint64, optional, tag = "1")]
    index: Option<u64>,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(bytes = "bytes", tag = "3")]
    membership: Bytes,
    #[prost(int64, tag = "4")]
    revision: i64,
    #[prost(int64, tag = "5")]
    compacted: i64,
    // Old states have the tags 6 and 7, which must not be used again.
    #[prost(uint64, tag = "8")]
    requests: u64,
    #[prost(message, repeated, tag = "9")]
    alarms: Vec<AlarmMessage>,
    /// 0 in a state of release 0.1.0.
    #[prost(uint32, tag = "10")]
    version: u32,
    #[prost(message, optional, tag = "14")]
    key_index: Option<IndexRecord>,
    #[prost(message, optional, tag = "15")]
    machine_write: Option<WriteId>,
}

impl MetaMessage {
    fn load(view: &dyn View) -> Result<Option<Self>, Error> {
        let decode = |bytes| Self::decode(bytes).map_err(|_| damaged("the applied state", STATE));
        view.value(Family::Meta, STATE)?.map(decode).transpose()
    }

    fn cluster_version(&self) -> u8 {
        u8::try_from(self.version).unwrap_or(u8::MAX)
    }
}

/// The cluster version as it is stored; `None` if nothing was written yet.
pub(super) fn stored_version(view: &dyn View) -> Result<Option<u8>, Error> {
    Ok(MetaMessage::load(view)?.map(|message| message.cluster_version()))
}

impl Meta {
    /// Reads the metadata; the initial values if nothing was written yet.
    ///
    /// # Errors
    /// The metadata is damaged, or belongs to a cluster whose version this program does not
    /// support.
    pub(crate) fn load(view: &dyn View) -> Result<Self, Error> {
        let Some(message) = MetaMessage::load(view)? else { return Ok(Self::default()) };
        let version = message.cluster_version().max(INITIAL);
        let alarms = message.alarms.into_iter().map(Alarm::try_from);
        let alarms =
            alarms.collect::<Result<_, _>>().map_err(|_| damaged("the applied state", STATE))?;
        if version > supported_version() {
            return Err(Error::Format {
                path: "state database".into(),
                found: format!("has formats of version {version}"),
                expected: format!("those up to {}", supported_version()),
            });
        }
        Ok(Self {
            applied: Applied {
                index: message.index.map(LogIndex),
                term: Term(message.term),
                membership: message.membership,
            },
            revision: Revision(message.revision),
            compacted: Revision(message.compacted),
            requests: message.requests,
            alarms,
            version,
            machine_write: message.machine_write.unwrap_or_default(),
        })
    }

    /// Sets the cluster version.
    pub(crate) fn begin_version(&mut self, version: u8) {
        self.version = version;
        self.record_machine_write(self.revision);
    }

    /// Whether members were found to differ.
    pub(crate) fn is_corrupt(&self) -> bool {
        self.alarms.iter().any(|alarm| alarm.kind == AlarmKind::Corrupt)
    }

    /// Records that the keys of machines may have changed, which voids all effects in flight.
    pub(crate) fn record_machine_write(&mut self, revision: Revision) {
        if self.version >= EFFECTS {
            self.machine_write = WriteId::at(revision);
        }
    }

    /// Whether a member has raised the alarm for exceeding its quota.
    pub(crate) fn is_full(&self) -> bool {
        self.alarms.iter().any(|alarm| alarm.kind == AlarmKind::NoSpace)
    }

    /// The key and value to store in the family `meta`.
    pub(crate) fn encode(&self, key_index: IndexRecord) -> (Vec<u8>, Bytes) {
        let message = MetaMessage {
            index: self.applied.index.map(|index| index.0),
            term: self.applied.term.0,
            membership: self.applied.membership.clone(),
            revision: self.revision.0,
            compacted: self.compacted.0,
            requests: self.requests,
            alarms: self.alarms.iter().map(AlarmMessage::from).collect(),
            version: self.version.into(),
            key_index: Some(key_index),
            machine_write: (self.version >= EFFECTS).then_some(self.machine_write),
        };
        (STATE.to_vec(), message.encode_to_vec().into())
    }

    /// The writes that store this metadata with the present layout mark.
    pub(crate) fn to_batch(&self, key_index: IndexRecord) -> Batch {
        let mut batch = Batch::default();
        let (key, value) = self.encode(key_index);
        batch.put(Family::Meta, key, value);
        batch.put(Family::Meta, FORMAT, LAYOUT);
        batch
    }
}

/// The writes that record the format and the cluster of the state; empty if both are recorded
/// already.
///
/// # Errors
/// The state has another format or belongs to another cluster.
pub(crate) fn identify(view: &dyn View, cluster: Option<ClusterId>) -> Result<Batch, Error> {
    let mut batch = Batch::default();
    match view.value(Family::Meta, FORMAT)? {
        None => batch.put(Family::Meta, FORMAT, LAYOUT),
        Some(layout) if layout == LAYOUT || layout == UNVERSIONED_LAYOUT => {}
        Some(layout) => {
            return Err(Error::Format {
                path: "state database".into(),
                found: format!("has layout {:?}", String::from_utf8_lossy(&layout)),
                expected: String::from_utf8_lossy(LAYOUT).into(),
            });
        }
    }
    let found =
        view.value(Family::Meta, CLUSTER)?.map(|bytes| parse_cluster(&bytes)).transpose()?;
    match (found, cluster) {
        (None, Some(cluster)) => {
            batch.put(Family::Meta, CLUSTER, cluster.0.to_be_bytes().to_vec());
        }
        (Some(found), Some(expected)) if found != expected => {
            return Err(Error::Cluster { found, expected });
        }
        _ => {}
    }
    Ok(batch)
}

/// The writes that set the metadata to `meta` and assign the state to a cluster, regardless of its
/// previous one.
pub(crate) fn bootstrap_batch(meta: &Meta, key_index: IndexRecord, cluster: ClusterId) -> Batch {
    let mut batch = meta.to_batch(key_index);
    batch.put(Family::Meta, CLUSTER, cluster.0.to_be_bytes().to_vec());
    batch
}

fn parse_cluster(bytes: &[u8]) -> Result<ClusterId, Error> {
    let id = bytes.try_into().map_err(|_| damaged("the cluster's identity", CLUSTER))?;
    Ok(ClusterId(u64::from_be_bytes(id)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{MemoryDb, StateDb};

    #[test]
    fn an_unknown_layout_is_refused_by_name() {
        let open = |layout: &'static str| {
            let (db, mut batch) = (MemoryDb::new(), Batch::default());
            batch.put(Family::Meta, FORMAT, layout);
            db.write(&batch).unwrap();
            identify(&*db.view(), None).map(|writes| writes.len())
        };
        for known in ["2", "3"] {
            assert_eq!(open(known).unwrap(), 0, "{known} stays");
        }
        for unknown in ["1", "4"] {
            let error = open(unknown).unwrap_err().to_string();
            assert!(error.contains(&format!("has layout {unknown:?}")), "{error}");
        }
    }
}
