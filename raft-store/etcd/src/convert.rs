//! Converts between etcd's messages and the store's values. Pure.

pub(crate) mod txn;

use crate::errors::{EMPTY_KEY, INVALID_SORT, LEASE_PROVIDED, VALUE_PROVIDED};
use crate::proto::etcdserverpb as pb;
use crate::proto::mvccpb;
use bytes::Bytes;
use pb::range_request::{SortOrder, SortTarget as PbTarget};
use quorate_member::{Alarm, AlarmKind};
use quorate_store::{
    Consistency, KeyRange, KeyValue, PutOp, RangeRequest, RangeResponse, RevisionFilter, Sort,
    SortTarget,
};
use quorate_types::{LeaseId, Revision};
use tonic::Status;

/// Converts etcd's key and range end to a range: an empty end means a single key, an end of one
/// zero byte means all keys from `key` on.
pub(crate) fn key_range(key: Bytes, end: Bytes) -> KeyRange {
    match end.as_ref() {
        [] => KeyRange::Key(key),
        // If both are zero bytes, the range has all keys, because the zero byte is the lowest
        // possible key.
        [0] => KeyRange::From(key),
        _ => KeyRange::Span(key, end),
    }
}

pub(crate) fn range_request(request: pb::RangeRequest) -> Result<RangeRequest, Status> {
    if request.key.is_empty() {
        return Err(Status::invalid_argument(EMPTY_KEY));
    }
    let sort = sort(request.sort_order, request.sort_target)?;
    let consistency = match request.serializable {
        true => Consistency::Serializable,
        false => Consistency::Linearizable,
    };
    let mut range = RangeRequest::new(key_range(request.key, request.range_end));
    range.revision = Revision(request.revision.max(0));
    // A negative limit means no limit (etcd's rule).
    range.limit = usize::try_from(request.limit).unwrap_or(0);
    range.sort = sort;
    range.filter = RevisionFilter {
        min_mod: Revision(request.min_mod_revision),
        max_mod: Revision(request.max_mod_revision),
        min_create: Revision(request.min_create_revision),
        max_create: Revision(request.max_create_revision),
    };
    range.consistency = consistency;
    range.keys_only = request.keys_only;
    range.count_only = request.count_only;
    Ok(range)
}

/// A sort target other than the key without an order means ascending (etcd's rule).
fn sort(order: i32, target: i32) -> Result<Option<Sort>, Status> {
    let invalid = |_| Status::invalid_argument(INVALID_SORT);
    let order = SortOrder::try_from(order).map_err(invalid)?;
    let target = match PbTarget::try_from(target).map_err(invalid)? {
        PbTarget::Key => SortTarget::Key,
        PbTarget::Version => SortTarget::Version,
        PbTarget::Create => SortTarget::CreateRevision,
        PbTarget::Mod => SortTarget::ModRevision,
        PbTarget::Value => SortTarget::Value,
    };
    Ok(match order {
        SortOrder::None | SortOrder::Ascend if target == SortTarget::Key => None,
        SortOrder::None | SortOrder::Ascend => Some(Sort { target, descending: false }),
        SortOrder::Descend => Some(Sort { target, descending: true }),
    })
}

/// Checks the fields in etcd's order, which determines the error if several are wrong.
pub(crate) fn put_op(request: pb::PutRequest) -> Result<PutOp, Status> {
    if request.key.is_empty() {
        return Err(Status::invalid_argument(EMPTY_KEY));
    }
    if request.ignore_value && !request.value.is_empty() {
        return Err(Status::invalid_argument(VALUE_PROVIDED));
    }
    if request.ignore_lease && request.lease != 0 {
        return Err(Status::invalid_argument(LEASE_PROVIDED));
    }
    Ok(PutOp {
        key: request.key,
        value: request.value,
        lease: LeaseId(request.lease),
        prev_kv: request.prev_kv,
        ignore_value: request.ignore_value,
        ignore_lease: request.ignore_lease,
    })
}

pub(crate) fn key_value(kv: KeyValue) -> mvccpb::KeyValue {
    mvccpb::KeyValue {
        key: kv.key,
        create_revision: kv.create_revision.0,
        mod_revision: kv.mod_revision.0,
        version: kv.version,
        value: kv.value,
        lease: kv.lease.0,
    }
}

pub(crate) fn range_response(
    header: pb::ResponseHeader,
    response: RangeResponse,
) -> pb::RangeResponse {
    pb::RangeResponse {
        header: Some(header),
        kvs: response.kvs.into_iter().map(key_value).collect(),
        more: response.more,
        count: i64::try_from(response.count).unwrap_or(i64::MAX),
    }
}

pub(crate) fn wire_alarm(alarm: &Alarm) -> pb::AlarmMember {
    let kind = match alarm.kind {
        AlarmKind::NoSpace => pb::AlarmType::Nospace,
        AlarmKind::Corrupt => pb::AlarmType::Corrupt,
        _ => pb::AlarmType::None,
    };
    pb::AlarmMember { member_id: alarm.member.0, alarm: kind.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ends_of_ranges_are_etcds() {
        let range = |key: &'static [u8], end: &'static [u8]| {
            key_range(Bytes::from_static(key), Bytes::from_static(end))
        };
        assert_eq!(range(b"a", b""), KeyRange::Key("a".into()));
        assert_eq!(range(b"a", b"\0"), KeyRange::From("a".into()));
        assert_eq!(range(b"a", b"b"), KeyRange::Span("a".into(), "b".into()));
    }

    #[test]
    fn a_sort_target_defaults_to_ascending_and_unknown_values_are_refused() {
        assert_eq!(sort(0, 0).unwrap(), None);
        assert_eq!(sort(1, 0).unwrap(), None);
        let by_value = Sort { target: SortTarget::Value, descending: false };
        assert_eq!(sort(0, 4).unwrap(), Some(by_value));
        assert_eq!(sort(3, 0).unwrap_err().message(), INVALID_SORT);
        assert_eq!(sort(0, -1).unwrap_err().message(), INVALID_SORT);
    }
}
