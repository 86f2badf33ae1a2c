//! Reading a range page by page. A page stops when it is full, so that all pages together read
//! every key once. The reads of [`crate::read`], in contrast, count the whole range each time.

use crate::Error;
use crate::db::{Family, Step, View, Visit};
use crate::layout::{cur_bounds, decode_current};
use crate::past;
use crate::read::scan_past;
use bytes::Bytes;
use quorate_store::{KeyValue, RangeRequest, RangeResponse};
use quorate_types::Revision;
use quorate_types::limits::PAGE_BYTES;

/// The first keys of a checked request in byte order, without sorting or filters. The count covers
/// only the returned keys.
pub(crate) fn page(
    view: &dyn View,
    request: &RangeRequest,
    at: Option<Revision>,
    revision: Revision,
) -> Result<RangeResponse, Error> {
    let further = UncachedView(view);
    // A range that starts right after a key continues from a previous page.
    let view: &dyn View = if request.range.start().ends_with(b"\0") { &further } else { view };
    let mut piece = Piece { request, kvs: Vec::new(), bytes: 0, more: false };
    match at {
        None => current(view, &mut piece)?,
        Some(at) => past(view, at, &mut piece)?,
    }
    let count = u64::try_from(piece.kvs.len()).unwrap_or(u64::MAX);
    Ok(RangeResponse { revision, kvs: piece.kvs, count, more: piece.more })
}

fn current(view: &dyn View, piece: &mut Piece<'_>) -> Result<(), Error> {
    let (start, end) = cur_bounds(&piece.request.range);
    view.scan(Family::Cur, &start, end.as_deref(), &mut |key, value| {
        if piece.is_full(piece.kvs.len()) {
            return Ok(Step::Stop);
        }
        piece.keep(decode_current(Bytes::copy_from_slice(value), key)?.kv);
        Ok(Step::Next)
    })
}

fn past(view: &dyn View, at: Revision, piece: &mut Piece<'_>) -> Result<(), Error> {
    let mut wanted = Vec::new();
    scan_past(view, &piece.request.range, at, &mut |key, change| {
        if piece.is_full(wanted.len()) {
            return Ok(Step::Stop);
        }
        wanted.push((key, change));
        Ok(Step::Next)
    })?;
    past::read(view, &wanted, &mut |kv| {
        piece.keep(kv);
        !piece.is_large()
    })?;
    piece.more |= piece.kvs.len() < wanted.len();
    Ok(())
}

/// The view for later pages of a long list, which are unlikely to be read again soon.
struct UncachedView<'a>(&'a dyn View);

impl View for UncachedView<'_> {
    fn value(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.0.value(family, key)
    }

    fn scan(
        &self,
        family: Family,
        start: &[u8],
        end: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<(), Error> {
        self.0.scan_once(family, start, end, visit)
    }
}

struct Piece<'a> {
    request: &'a RangeRequest,
    kvs: Vec<KeyValue>,
    bytes: usize,
    more: bool,
}

impl Piece<'_> {
    /// Whether the page is full with this many keys.
    fn is_full(&mut self, count: usize) -> bool {
        let limit = self.request.limit;
        self.more = self.is_large() || limit > 0 && count >= limit;
        self.more
    }

    fn is_large(&self) -> bool {
        self.request.limit > 0 && self.bytes >= PAGE_BYTES
    }

    fn keep(&mut self, mut kv: KeyValue) {
        if self.request.keys_only {
            kv.value = Bytes::new();
        }
        self.bytes += kv.key.len() + kv.value.len();
        self.kvs.push(kv);
    }
}

#[cfg(test)]
mod tests {
    use crate::db::{Family, View, Visit};
    use crate::{ApplyEntry, Command, Error, MemoryDb, Mvcc, Options};
    use bytes::Bytes;
    use quorate_store::{KeyRange, RangeRequest, Txn};
    use quorate_types::Revision;
    use quorate_types::limits::PAGE_BYTES;
    use std::cell::RefCell;
    use std::sync::Arc;

    /// An empty view that records for each scan whether it bypasses the cache.
    #[derive(Default)]
    struct RecordingView(RefCell<Vec<bool>>);

    impl View for RecordingView {
        fn value(&self, _: Family, _: &[u8]) -> Result<Option<Bytes>, Error> {
            Ok(None)
        }

        fn scan(
            &self,
            _: Family,
            _: &[u8],
            _: Option<&[u8]>,
            _: &mut Visit<'_>,
        ) -> Result<(), Error> {
            self.0.borrow_mut().push(false);
            Ok(())
        }

        fn scan_once(
            &self,
            _: Family,
            _: &[u8],
            _: Option<&[u8]>,
            _: &mut Visit<'_>,
        ) -> Result<(), Error> {
            self.0.borrow_mut().push(true);
            Ok(())
        }
    }

    #[test]
    fn later_pages_of_a_list_bypass_the_block_cache() {
        let noted = RecordingView::default();
        let (first, further) =
            (KeyRange::prefix("a/"), KeyRange::Span("a/b\0".into(), "a0".into()));
        for range in [first, further] {
            for at in [None, Some(Revision(1))] {
                super::page(&noted, &RangeRequest::new(range.clone()), at, Revision(2)).unwrap();
            }
        }
        assert_eq!(noted.0.into_inner(), [false, false, true, true]);
    }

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
        // Read from the history.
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
