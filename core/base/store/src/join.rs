//! A read of a range together with the keys that its values name, as one request: a query by an index.
//!
//! A store that is far away sends it to a member whole. Any other carries it out [`in_steps`].
//!
//! Invariant: everything is read at one revision. Only the first step has the request's consistency,
//! and chooses that revision.
//!
//! Unstable: only for Quorate's own crates.

use crate::{Error, KeyRange, KeyValue, Op, OpResponse, RangeRequest, RangeResponse, Store, Txn};
use bytes::Bytes;
use quorate_types::Revision;

/// The most keys that the first step asks for. Each later one doubles what it has, because a store may
/// count the rest of the range for each.
const FIRST_KEYS: usize = 256;
/// The same for entries, which are small.
const FIRST_ENTRIES: usize = 1024;
/// The most rows that one transaction reads, which is etcd's default limit.
const TRANSACTION_ROWS: usize = 128;
/// A response takes no further step once it has this many bytes of keys and values.
const RESPONSE_BYTES: usize = 4 << 20;

/// What [`Store::read_join`] reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinRequest {
    /// Single keys that are read as well.
    pub keys: Vec<Bytes>,
    /// It has no filter, and is sorted by key, in either direction.
    pub range: RangeRequest,
    /// If this is set, the keys of the range are entries. The key of an entry's row is this prefix,
    /// followed by the entry's value without its first byte.
    pub row_prefix: Option<Bytes>,
    /// Whether a leader may rely on its lease for a linearizable read. A store may ignore it.
    pub under_lease: bool,
}

/// The response to a [`JoinRequest`]. Keys and rows that do not exist are left out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JoinResponse {
    /// The single keys.
    pub keys: Vec<KeyValue>,
    /// Its revision is the one that was read. A large response ends before the limit, with `more`.
    pub range: RangeResponse,
    /// The rows, in the order of their entries.
    pub rows: Vec<KeyValue>,
}

/// Answers a request with plain reads.
///
/// # Errors
/// As for [`Store::range`].
pub async fn in_steps<S: Store + ?Sized>(
    store: &S,
    request: JoinRequest,
) -> Result<JoinResponse, Error> {
    let limit = if request.range.limit == 0 { usize::MAX } else { request.range.limit };
    let least = if request.row_prefix.is_some() { FIRST_ENTRIES } else { FIRST_KEYS };
    let mut first = first_step(store, &request, least.min(limit)).await?;
    if is_single(&request.range) && request.row_prefix.is_none() {
        return Ok(first);
    }
    let revision = first.range.revision;
    let mut found = std::mem::take(&mut first.range.kvs);
    let mut response = first;
    let mut rest = request.range.at(revision).serializable();
    let mut bytes = 0;
    loop {
        bytes += size(&found);
        if let Some(prefix) = &request.row_prefix {
            let mut joined = 0;
            for entries in found.chunks(TRANSACTION_ROWS) {
                let rows = read_rows(store, prefix, entries, revision).await?;
                bytes += size(&rows);
                response.rows.extend(rows);
                joined += entries.len();
                if bytes >= RESPONSE_BYTES {
                    break;
                }
            }
            response.range.more |= joined < found.len();
            found.truncate(joined);
        }
        response.range.kvs.append(&mut found);
        let taken = response.range.kvs.len();
        let goes_on = response.range.more && taken < limit && bytes < RESPONSE_BYTES;
        match response.range.kvs.last() {
            Some(last) if goes_on => rest.range = beyond(&rest, &last.key),
            _ => break,
        }
        let next = read(store, rest.clone().limit(least.max(taken).min(limit - taken))).await?;
        response.range.more = next.more;
        found = next.kvs;
    }
    if !rest.count_only {
        response.range.count = response.range.kvs.len() as u64;
    }
    Ok(response)
}

/// Reads the single keys and the beginning of the range.
async fn first_step<S: Store + ?Sized>(
    store: &S,
    request: &JoinRequest,
    limit: usize,
) -> Result<JoinResponse, Error> {
    let range = request.range.clone().limit(limit);
    let chosen = |latest| match request.range.revision {
        Revision::NONE => latest,
        pinned => pinned,
    };
    if request.keys.is_empty() {
        let found = read(store, range).await?;
        let range = RangeResponse { revision: chosen(found.revision), ..found };
        return Ok(JoinResponse { range, ..JoinResponse::default() });
    }
    let mut reads = Vec::new();
    for key in &request.keys {
        let read = RangeRequest::key(key.clone()).at(range.revision);
        reads.push(Op::Range(RangeRequest { consistency: range.consistency, ..read }));
    }
    // A transaction has no limit of bytes, so a range of rows is read as a page.
    let is_small = request.row_prefix.is_some() || is_single(&range);
    if is_small {
        reads.push(Op::Range(range.clone()));
    }
    let done = store.txn(Txn::ops(reads)).await?;
    let revision = chosen(done.revision);
    let mut responses = ranges(done.responses);
    let found = if is_small {
        responses.pop().unwrap_or_default()
    } else {
        read(store, range.at(revision).serializable()).await?
    };
    Ok(JoinResponse {
        keys: responses.into_iter().flat_map(|found| found.kvs).collect(),
        range: RangeResponse { revision, ..found },
        rows: Vec::new(),
    })
}

async fn read<S: Store + ?Sized>(store: &S, range: RangeRequest) -> Result<RangeResponse, Error> {
    if is_single(&range) || is_descending(&range) {
        // A member takes the count of this answer from the totals in its tree of keys.
        store.range(range).await
    } else {
        store.page(range).await
    }
}

async fn read_rows<S: Store + ?Sized>(
    store: &S,
    prefix: &[u8],
    entries: &[KeyValue],
    revision: Revision,
) -> Result<Vec<KeyValue>, Error> {
    let reads = entries.iter().map(|entry| {
        let key = [prefix, entry.value.get(1..).unwrap_or_default()].concat();
        Op::Range(RangeRequest::key(key).at(revision).serializable())
    });
    let done = store.txn(Txn::ops(reads)).await?;
    Ok(ranges(done.responses).into_iter().flat_map(|found| found.kvs).collect())
}

fn ranges(responses: Vec<OpResponse>) -> Vec<RangeResponse> {
    let range = |response| match response {
        OpResponse::Range(found) => Some(found),
        _ => None,
    };
    responses.into_iter().filter_map(range).collect()
}

/// Whether the response has one key at most.
fn is_single(request: &RangeRequest) -> bool {
    request.count_only || matches!(request.range, KeyRange::Key(_))
}

fn is_descending(request: &RangeRequest) -> bool {
    request.sort.is_some_and(|sort| sort.descending)
}

/// The part of a request's range that comes after one of its keys.
fn beyond(request: &RangeRequest, key: &Bytes) -> KeyRange {
    if is_descending(request) {
        return KeyRange::Span(request.range.start().clone(), key.clone());
    }
    let start = Bytes::from([&key[..], &[0]].concat());
    match request.range.end() {
        Some(end) => KeyRange::Span(start, end),
        None => KeyRange::From(start),
    }
}

fn size(kvs: &[KeyValue]) -> usize {
    kvs.iter().map(|kv| kv.key.len() + kv.value.len()).sum()
}
