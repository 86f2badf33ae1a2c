//! Reading a range page by page: a page ends at a number of keys or of bytes.

use crate::Error;
use crate::read::{Keyspace, bytes};
use quorate_store::{RangeRequest, RangeResponse};
use quorate_types::Revision;
use quorate_types::limits::PAGE_BYTES;

/// The first keys of a checked request in byte order, without sorting or filters. The count covers
/// only the returned keys.
pub(crate) fn page(
    keyspace: Keyspace<'_>,
    request: &RangeRequest,
    at: Option<Revision>,
    revision: Revision,
) -> Result<RangeResponse, Error> {
    let (mut found, mut size, mut more) = (Vec::new(), 0, false);
    keyspace.index.scan(&request.range, at.unwrap_or(revision)).visit(|next| {
        more = request.limit > 0 && (found.len() >= request.limit || size >= PAGE_BYTES);
        if !more {
            size += bytes(&next, request.keys_only);
            found.push(next);
        }
        !more
    });
    let kvs = keyspace.key_values(&found, request.keys_only)?;
    Ok(RangeResponse { revision, count: kvs.len() as u64, kvs, more })
}

#[cfg(test)]
mod tests {
    use crate::{ApplyEntry, Command, MemoryDb, Mvcc, Options};
    use quorate_store::{KeyRange, RangeRequest, Txn};
    use quorate_types::Revision;
    use quorate_types::limits::PAGE_BYTES;
    use std::sync::Arc;

    fn put(mvcc: &Mvcc, index: u64, key: &str) {
        put_bytes(mvcc, index, key, 1);
    }

    fn put_bytes(mvcc: &Mvcc, index: u64, key: &str, bytes: usize) {
        let command = Command::Txn(Txn::put(key.to_owned(), vec![b'v'; bytes]));
        mvcc.apply(vec![ApplyEntry::of(index, &command)]).unwrap();
    }

    /// Reads a range at a revision, in pages of two keys.
    fn pieces(mvcc: &Mvcc, at: Revision) -> Vec<String> {
        let mut request = RangeRequest::new(KeyRange::all()).limit(2).at(at);
        let mut keys = Vec::new();
        loop {
            let piece = mvcc.page(&request).unwrap();
            assert!(piece.kvs.len() <= 2 && piece.count == piece.kvs.len() as u64);
            keys.extend(piece.kvs.iter().map(|kv| String::from_utf8_lossy(&kv.key).into_owned()));
            let Some(last) = piece.kvs.last().filter(|_| piece.more) else { return keys };
            request.range = KeyRange::From([&last.key[..], b"\0"].concat().into());
        }
    }

    #[test]
    fn pages_at_one_revision_add_up_to_the_range() {
        let mvcc = Mvcc::open(Arc::new(MemoryDb::new()), Options::default()).unwrap();
        for (index, key) in (1..).zip(["a", "b", "c", "d", "e"]) {
            put(&mvcc, index, key);
        }
        let all = ["a", "b", "c", "d", "e"];
        assert_eq!(pieces(&mvcc, Revision::NONE), all);
        let then = mvcc.revision();
        put(&mvcc, 6, "bb");
        assert_eq!(pieces(&mvcc, then), all, "what came later is not seen");
        assert_eq!(pieces(&mvcc, Revision(3)), ["a", "b"]);
        let one = mvcc.page(&RangeRequest::key("c").limit(1)).unwrap();
        assert!(one.kvs.len() == 1 && !one.more);
    }

    #[test]
    fn a_page_of_large_values_ends_early_unless_there_is_no_limit() {
        let mvcc = Mvcc::open(Arc::new(MemoryDb::new()), Options::default()).unwrap();
        for (index, key) in (1..).zip(["a", "b", "c", "d", "e"]) {
            put_bytes(&mvcc, index, key, PAGE_BYTES / 2);
        }
        let then = mvcc.revision();
        put(&mvcc, 6, "b");
        let found = |range, limit| {
            let piece = mvcc.page(&RangeRequest::new(range).limit(limit).at(then)).unwrap();
            (piece.kvs.len(), piece.more)
        };
        assert_eq!(found(KeyRange::all(), 4), (2, true));
        assert_eq!(found(KeyRange::From("d".into()), 4), (2, false), "full, but there is no more");
        assert_eq!(found(KeyRange::all(), 0), (5, false));
        let now = mvcc.page(&RangeRequest::new(KeyRange::all()).limit(4)).unwrap();
        assert_eq!((now.kvs.len(), now.more), (3, true), "one of them is small now");
    }
}
