//! A checksum of the history that can be compared between members, and with a real etcd.
//!
//! CRC-32C over the word `key`, followed by every revision key and value up to a revision in order,
//! as in etcd's `HashKV`. A compaction may still be sweeping, and etcd may have kept slightly more
//! or less than this store. So the rules of etcd's finished compaction decide what is hashed, not
//! what happens to be stored.
//!
//! etcd releases up to 3.4.33 and 3.5.15 remove a deletion made at exactly the compacted revision;
//! later ones keep it but leave it out of the hash. This store leaves it out as well, so its hash
//! equals that of both once their compaction has finished.

use crate::Error;
use crate::db::meta::Meta;
use crate::db::{Family, Step};
use crate::layout::{decode_head, parse_rev_key, rev_start};
use crate::read::Keyspace;
use quorate_store::{Error as Refusal, KeyRange};
use quorate_types::Revision;

/// The checksum of the history up to a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashKv {
    /// CRC-32C.
    pub hash: u32,
    /// The last revision that it covers.
    pub revision: Revision,
    /// The compacted revision at which it was computed; hashes with different ones are not
    /// comparable.
    pub compacted: Revision,
    /// The store's current revision.
    pub current: Revision,
}

/// Determines up to which revision to hash.
pub(crate) fn check(requested: Revision, meta: &Meta) -> Result<Revision, Refusal> {
    if requested <= Revision::NONE {
        return Ok(meta.revision);
    }
    if requested < meta.compacted {
        return Err(Refusal::Compacted { requested, compacted: meta.compacted });
    }
    if requested > meta.revision {
        return Err(Refusal::FutureRevision { requested, current: meta.revision });
    }
    Ok(requested)
}

pub(crate) fn hash(
    Keyspace { view, index }: Keyspace<'_>,
    revision: Revision,
    meta: &Meta,
) -> Result<HashKv, Error> {
    let compacted = meta.compacted;
    let any_live = index.at(b"", revision).is_some()
        || !index.scan(&KeyRange::all(), revision).first(1).is_empty();
    // Up to the compacted revision, etcd hashes only what is live at the requested revision. If
    // nothing is, it hashes everything that its compaction has kept.
    let live_at = if any_live { revision } else { compacted };
    let mut hash = crc32c::crc32c(b"key");
    let end = rev_start(revision.next());
    view.scan_once(Family::Rev, &[], Some(&end), &mut |bytes, value| {
        let counts = parse_rev_key(bytes)?.0.main > compacted || {
            let (key, head) = decode_head(bytes, value)?;
            index.is_live(key, head, live_at)
        };
        if counts {
            hash = crc32c::crc32c_append(crc32c::crc32c_append(hash, bytes), value);
        }
        Ok(Step::Next)
    })?;
    Ok(HashKv { hash, revision, compacted, current: meta.revision })
}

#[cfg(test)]
mod tests {
    use crate::layout::{Change, encode_kv, encode_tombstone, rev_key};
    use crate::{ApplyEntry, Command, MemoryDb, Mvcc, Options};
    use quorate_store::{KeyValue, Txn};
    use quorate_types::Revision;
    use std::sync::Arc;

    /// The hash up to the last revision after applying these commands, the first of them at
    /// revision 2.
    fn hashed(commands: &[Command]) -> u32 {
        let mvcc = Mvcc::open(Arc::new(MemoryDb::new()), Options::default()).unwrap();
        let entries = (1..).zip(commands).map(|(index, command)| ApplyEntry::of(index, command));
        mvcc.apply(entries.collect()).unwrap();
        mvcc.hash_kv(Revision::NONE).unwrap().hash
    }

    /// The checksum of `key` and these pairs.
    fn checksum(pairs: &[Vec<u8>]) -> u32 {
        crc32c::crc32c(&[b"key".to_vec(), pairs.concat()].concat())
    }

    fn change(main: i64) -> Change {
        Change { main: Revision(main), sub: 0 }
    }

    /// The stored pair of a put with the value `v`.
    fn stored(key: &'static str, created: i64, main: i64, version: i64) -> Vec<u8> {
        let kv = KeyValue {
            key: key.into(),
            value: "v".into(),
            create_revision: Revision(created),
            mod_revision: Revision(main),
            version,
            ..KeyValue::default()
        };
        [rev_key(change(main), false), encode_kv(kv).to_vec()].concat()
    }

    fn tombstone(key: &'static str, main: i64) -> Vec<u8> {
        [rev_key(change(main), true), encode_tombstone(&key.into()).to_vec()].concat()
    }

    fn put(key: &'static str) -> Command {
        Command::Txn(Txn::put(key, "v"))
    }

    fn delete(key: &'static str) -> Command {
        Command::Txn(Txn::delete(key))
    }

    fn compact(revision: i64) -> Command {
        Command::Compact { revision: Revision(revision) }
    }

    #[test]
    fn without_compaction_everything_counts() {
        let all = [stored("a", 2, 2, 1), stored("a", 2, 3, 2), tombstone("a", 4)];
        assert_eq!(hashed(&[put("a"), put("a"), delete("a")]), checksum(&all));
    }

    #[test]
    fn below_the_compaction_only_keys_live_at_the_hashed_revision_count() {
        let hash = hashed(&[put("a"), put("b"), put("a"), compact(3)]);
        assert_eq!(hash, checksum(&[stored("b", 3, 3, 1), stored("a", 2, 4, 2)]));
    }

    #[test]
    fn a_deletion_at_the_compacted_revision_does_not_count_while_something_is_live() {
        let hash = hashed(&[put("a"), put("b"), delete("a"), compact(4)]);
        assert_eq!(hash, checksum(&[stored("b", 3, 3, 1)]));
    }

    #[test]
    fn a_deletion_at_the_compacted_revision_does_not_count_when_nothing_is_live() {
        let hash = hashed(&[put("a"), delete("a"), compact(3)]);
        assert_eq!(hash, checksum(&[]));
    }

    #[test]
    fn keys_live_at_the_compaction_count_when_none_is_live_later() {
        let hash = hashed(&[put("a"), put("b"), delete("b"), compact(4), delete("a")]);
        let kept = [stored("a", 2, 2, 1), tombstone("a", 5)];
        assert_eq!(hash, checksum(&kept));
    }
}
