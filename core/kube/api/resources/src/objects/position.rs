//! The end of a page, with the number of objects after it.
//!
//! Counting takes longer the more objects there are. Therefore only the first page counts, and each
//! page passes the number on in its end: the last key, a zero byte, and revision and number as text.

use crate::Revision;
use bytes::Bytes;

/// The end of a page, from its last key and the number of objects after it.
pub(super) fn after(last: &[u8], at: Revision, left: u64) -> Bytes {
    let mut end = last.to_vec();
    end.push(0);
    end.extend_from_slice(format!("{at}:{left}").as_bytes());
    end.into()
}

/// The smallest key after an end, and the number of objects from there on, if they were counted at
/// this revision.
pub(super) fn read(end: Bytes, at: Revision) -> (Bytes, Option<u64>) {
    match counted(&end) {
        Some((zero, revision, left)) => (end.slice(..=zero), (revision == at.0).then_some(left)),
        None => (end, None),
    }
}

fn counted(end: &[u8]) -> Option<(usize, i64, u64)> {
    let zero = end.iter().rposition(|byte| *byte == 0)?;
    let (revision, left) = std::str::from_utf8(&end[zero + 1..]).ok()?.split_once(':')?;
    Some((zero, revision.parse().ok()?, left.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_end_has_a_key_and_a_count() {
        let end = after(b"/a/b", Revision(7), 30);
        assert_eq!(read(end.clone(), Revision(7)), (Bytes::from("/a/b\0"), Some(30)));
        assert_eq!(read(end, Revision(8)), (Bytes::from("/a/b\0"), None));
        for key in ["/a/b\0", "/a/b", "", "/a\0b", "/a\0x:1"] {
            assert_eq!(read(key.into(), Revision(7)), (key.into(), None));
        }
    }
}
