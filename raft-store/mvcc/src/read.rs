//! Reading ranges, now and at old revisions.
//!
//! Shared by client reads, reads inside transactions and compares. Pure over a view.

use crate::db::{Family, Step, View, Visit};
use crate::layout::{
    Change, Current, cur_bounds, damaged, decode_current, decode_kv, decode_pointer, idx_after,
    idx_bounds, idx_end, idx_newest, parse_idx_key, rev_key,
};
use crate::meta::Meta;
use crate::{Error, layout, past};
use bytes::Bytes;
use quorate_seams::bug;
use quorate_store::{
    Error as Refusal, KeyRange, KeyValue, RangeRequest, RangeResponse, SortTarget,
};
use quorate_types::Revision;

/// Most old values that are read together.
const READ_BATCH: usize = 256;
/// Older changes of a key that are skipped one by one before seeking to the next key: a seek takes
/// as long as that.
const SKIPS_BEFORE_SEEK: usize = 8;

/// Determines the revision to read; `None` for the current one.
///
/// # Errors
/// The key is empty, the revision is compacted or in the future.
pub(crate) fn check(request: &RangeRequest, meta: &Meta) -> Result<Option<Revision>, Refusal> {
    request.range.check()?;
    let requested = request.revision;
    if requested <= Revision::NONE {
        return Ok(None);
    }
    if requested > meta.revision {
        return Err(Refusal::FutureRevision { requested, current: meta.revision });
    }
    if requested < meta.compacted {
        return Err(Refusal::Compacted { requested, compacted: meta.compacted });
    }
    Ok((requested < meta.revision).then_some(requested))
}

/// Answers a checked request.
pub(crate) fn range(
    view: &dyn View,
    request: &RangeRequest,
    at: Option<Revision>,
    revision: Revision,
) -> Result<RangeResponse, Error> {
    let mut found = Found { request, kvs: Vec::new(), count: 0 };
    match at {
        None => {
            let mut last = None;
            scan_current(view, &request.range, &mut |key, value| {
                if !found.counts() {
                    last = Some(key.to_vec());
                    return Ok(Step::Stop);
                }
                found.keep(decode_current(Bytes::copy_from_slice(value), key)?.kv);
                Ok(Step::Next)
            })?;
            if let Some(last) = last {
                found.count += count_after(view, &request.range, &last)?;
            }
        }
        Some(at) => {
            let mut wanted = Vec::new();
            scan_past(view, &request.range, at, &mut |key, change| {
                if found.counts() {
                    wanted.push((key, change));
                    if wanted.len() >= found.part() {
                        found.read(view, &wanted)?;
                        wanted.clear();
                    }
                }
                Ok(Step::Next)
            })?;
            found.read(view, &wanted)?;
        }
    }
    let mut response = found.finish(revision);
    if bug("mvcc-forgets-more") {
        response.more = false;
    }
    Ok(response)
}

/// Collects the keys of a range in byte order. Holds about as many as were requested.
struct Found<'a> {
    request: &'a RangeRequest,
    kvs: Vec<KeyValue>,
    count: u64,
}

impl Found<'_> {
    /// Counts a key, and returns whether its value is needed.
    fn counts(&mut self) -> bool {
        self.count += 1;
        let request = self.request;
        !request.count_only && (request.sort.is_some() || self.kvs.len() < self.enough())
    }

    /// How many values to read together: no more than may be needed.
    fn part(&self) -> usize {
        match self.request.sort {
            Some(_) => READ_BATCH,
            None => self.enough().saturating_sub(self.kvs.len()).clamp(1, READ_BATCH),
        }
    }

    /// Reads the values that these changes gave to keys.
    fn read(&mut self, view: &dyn View, wanted: &[(Bytes, Change)]) -> Result<(), Error> {
        past::read(view, wanted, &mut |kv| {
            self.keep(kv);
            true
        })
    }

    fn keep(&mut self, mut kv: KeyValue) {
        let request = self.request;
        if !request.filter.admits(&kv) {
            return;
        }
        let by_value = request.sort.is_some_and(|sort| sort.target == SortTarget::Value);
        if request.keys_only && !by_value {
            kv.value = Bytes::new();
        }
        self.kvs.push(kv);
        // Sorting and truncating now and then keeps the first keys without holding all of them.
        if request.sort.is_some() && self.kvs.len() / 2 >= self.enough().max(512) {
            self.sort();
            self.kvs.truncate(self.enough());
        }
    }

    /// One more than the limit, which shows whether there are more.
    fn enough(&self) -> usize {
        match self.request.limit {
            0 => usize::MAX,
            limit => limit.saturating_add(1),
        }
    }

    /// The sort is stable, so equal keys stay in byte order.
    fn sort(&mut self) {
        if let Some(sort) = self.request.sort {
            self.kvs.sort_by(|a, b| sort.relate(a, b));
        }
    }

    fn finish(mut self, revision: Revision) -> RangeResponse {
        self.sort();
        let more = self.kvs.len() >= self.enough();
        if more {
            self.kvs.truncate(self.request.limit);
        }
        if self.request.keys_only {
            self.kvs.iter_mut().for_each(|kv| kv.value = Bytes::new());
        }
        RangeResponse { revision, kvs: self.kvs, count: self.count, more }
    }
}

/// The latest live value of a key.
pub(crate) fn current(view: &dyn View, key: &[u8]) -> Result<Option<Current>, Error> {
    view.value(Family::Cur, key)?.map(|value| decode_current(value, key)).transpose()
}

/// The latest live values of a range.
pub(crate) fn currents(view: &dyn View, range: &KeyRange) -> Result<Vec<Current>, Error> {
    let mut found = Vec::new();
    visit_currents(view, range, |current| {
        found.push(current);
        Step::Next
    })?;
    Ok(found)
}

/// The same one by one, so that a large range takes no memory.
pub(crate) fn visit_currents(
    view: &dyn View,
    range: &KeyRange,
    mut visit: impl FnMut(Current) -> Step,
) -> Result<(), Error> {
    scan_current(view, range, &mut |key, value| {
        decode_current(Bytes::copy_from_slice(value), key).map(&mut visit)
    })
}

fn scan_current(view: &dyn View, range: &KeyRange, visit: &mut Visit<'_>) -> Result<(), Error> {
    if let KeyRange::Key(key) = range {
        return view.value(Family::Cur, key)?.map_or(Ok(()), |value| visit(key, &value).map(drop));
    }
    let (start, end) = cur_bounds(range);
    view.scan(Family::Cur, &start, end.as_deref(), visit)
}

/// Number of keys of a range after `key`. Counted in the index, which contains no values: skipping
/// those takes longest where they are large.
fn count_after(view: &dyn View, range: &KeyRange, key: &[u8]) -> Result<u64, Error> {
    if matches!(range, KeyRange::Key(_)) {
        return Ok(0);
    }
    let (start, (_, end)) = (idx_after(key), idx_bounds(range));
    let (mut count, mut older) = (0, Older::default());
    view.scan(Family::Idx, &start, end.as_deref(), &mut |bytes, value| {
        if let Some(step) = older.step(bytes) {
            return Ok(step);
        }
        older.begin(bytes)?;
        count += u64::from(!decode_pointer(Change::default(), value, bytes)?.tombstone);
        Ok(Step::Next)
    })?;
    Ok(count)
}

/// Visits each key of a range with its last change at a revision, unless that was a deletion, until
/// `visit` stops the scan.
pub(crate) fn scan_past(
    view: &dyn View,
    range: &KeyRange,
    at: Revision,
    visit: &mut dyn FnMut(Bytes, Change) -> Result<Step, Error>,
) -> Result<(), Error> {
    let (start, end) = idx_bounds(range);
    let mut older = Older::default();
    view.scan(Family::Idx, &start, end.as_deref(), &mut |bytes, value| {
        if let Some(step) = older.step(bytes) {
            return Ok(step);
        }
        let (key, change) = parse_idx_key(bytes)?;
        let future = bug("mvcc-past-read-sees-the-future") && change.main == at.next();
        if change.main > at && !future {
            return Ok(Step::Seek(idx_newest(&key, at)));
        }
        let pointer = decode_pointer(change, value, bytes)?;
        older.begin(bytes)?;
        if !pointer.tombstone && visit(key, pointer.change)? == Step::Stop {
            return Ok(Step::Stop);
        }
        Ok(Step::Next)
    })
}

/// Skips the older changes of a key during a scan of the index.
#[derive(Default)]
struct Older {
    /// Where the entries of the key end.
    end: Vec<u8>,
    passed: usize,
}

impl Older {
    /// Starts at the entry of the change that counts.
    fn begin(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.passed = 0;
        idx_end(bytes, &mut self.end)
    }

    /// How to continue from an entry if it is an older change of the same key; otherwise `None`.
    fn step(&mut self, bytes: &[u8]) -> Option<Step> {
        if bytes >= self.end.as_slice() {
            return None;
        }
        self.passed += 1;
        Some(if self.passed < SKIPS_BEFORE_SEEK {
            Step::Next
        } else {
            Step::Seek(self.end.clone())
        })
    }
}

/// The last change of a key at a revision, which may be a deletion.
pub(crate) fn last_change(
    view: &dyn View,
    key: &[u8],
    at: Revision,
) -> Result<Option<layout::Pointer>, Error> {
    let mut found = None;
    view.scan(Family::Idx, &idx_newest(key, at), Some(&idx_after(key)), &mut |bytes, value| {
        let (_, change) = parse_idx_key(bytes)?;
        found = Some(decode_pointer(change, value, bytes)?);
        Ok(Step::Stop)
    })?;
    Ok(found)
}

/// Whether a change is the last one of its key at a revision.
pub(crate) fn is_last(
    view: &dyn View,
    key: &[u8],
    change: Change,
    at: Revision,
) -> Result<bool, Error> {
    Ok(last_change(view, key, at)?.is_some_and(|last| last.change == change))
}

/// The key-value pair that a change has written.
pub(crate) fn changed(view: &dyn View, change: Change) -> Result<KeyValue, Error> {
    let key = rev_key(change, false);
    let value = view.value(Family::Rev, &key)?;
    decode_kv(value.ok_or_else(|| damaged("a missing revision", &key))?, &key)
}
