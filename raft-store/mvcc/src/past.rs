//! Values that keys had at an old revision.
//!
//! The history is in chronological order, so the values of neighbouring keys are far apart in it.
//! But most keys still have the requested value, and the latest values are sorted by key. So these
//! are read first.

use crate::Error;
use crate::db::{Family, Step, View};
use crate::layout::{Change, decode_current, successor};
use crate::read::changed;
use bytes::Bytes;
use quorate_store::KeyValue;

/// Reads the values that these changes gave to keys, which must be sorted, until `take` returns
/// false.
pub(crate) fn read(
    view: &dyn View,
    wanted: &[(Bytes, Change)],
    take: &mut dyn FnMut(KeyValue) -> bool,
) -> Result<(), Error> {
    let (mut rest, mut goes_on) = (wanted, true);
    if let [(first, _), .., (last, _)] = wanted {
        view.scan(Family::Cur, first, Some(&successor(last)), &mut |key, value| {
            while let [(wanted, change), others @ ..] = rest
                && goes_on
            {
                if wanted.as_ref() > key {
                    return Ok(Step::Seek(wanted.to_vec()));
                }
                rest = others;
                if wanted.as_ref() == key {
                    let now = decode_current(Bytes::copy_from_slice(value), key)?;
                    let is_same = Change { main: now.kv.mod_revision, sub: now.sub } == *change;
                    goes_on = take(if is_same { now.kv } else { changed(view, *change)? });
                    return Ok(if goes_on { Step::Next } else { Step::Stop });
                }
                // Deleted since.
                goes_on = take(changed(view, *change)?);
            }
            Ok(Step::Stop)
        })?;
    }
    for (_, change) in rest {
        if !goes_on {
            break;
        }
        goes_on = take(changed(view, *change)?);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::{ApplyEntry, Command, MemoryDb, Mvcc, Options};
    use quorate_store::{KeyRange, RangeRequest, Txn};
    use quorate_types::Revision;
    use std::sync::Arc;

    #[test]
    fn historical_reads_ignore_later_changes() {
        let mvcc = Mvcc::open(Arc::new(MemoryDb::new()), Options::default()).unwrap();
        let mut index = 0;
        let mut apply = |txn: Txn| {
            index += 1;
            mvcc.apply(vec![ApplyEntry::of(index, &Command::Txn(txn))]).unwrap();
            mvcc.revision()
        };
        let keys = ["b", "c", "d", "e", "f", "g", "h"];
        let mut then = Revision::NONE;
        for value in ["older", "old"] {
            for key in keys {
                then = apply(Txn::put(key, value));
            }
        }
        for gone in ["b", "d", "g", "h"] {
            apply(Txn::delete(gone));
        }
        for newer in ["a", "c", "dd", "g", "i"] {
            for _ in 0..20 {
                apply(Txn::put(newer, "new"));
            }
        }
        for limit in 0..=keys.len() + 1 {
            let request = RangeRequest::new(KeyRange::all()).limit(limit).at(then);
            let (page, range) = (mvcc.page(&request).unwrap(), mvcc.range(&request).unwrap());
            assert_eq!(page.kvs, range.kvs);
            let more = limit > 0 && limit < keys.len();
            assert_eq!((page.more, range.more), (more, more));
            let found: Vec<&[u8]> = page.kvs.iter().map(|kv| kv.key.as_ref()).collect();
            let first = if limit == 0 { keys.len() } else { limit.min(keys.len()) };
            assert_eq!(found, keys[..first].iter().map(|key| key.as_bytes()).collect::<Vec<_>>());
            assert!(page.kvs.iter().all(|kv| kv.value == "old" && kv.version == 2), "{page:?}");
        }
    }
}
