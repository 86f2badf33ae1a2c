//! Entry points of the reader's fuzz target, also run by ordinary tests on the committed corpus, on
//! modified files and on random bytes.
//!
//! Behind the feature `fuzzing`, for the package `fuzz/`. They accept any bytes and panic only if a
//! guarantee is broken.

use crate::bolt::format::{HEADER, META, fnv1a};
use crate::bolt::{Bucket, Database, Error, Item, Source};

/// Most items that a walk visits: even a small file may refer to one tree many times.
const MAX_ITEMS: usize = 20_000;
/// Buckets inside buckets that a walk follows.
const MAX_NESTING: usize = 5;

/// Reads the file as it is, and again with valid checksums in its meta pages, which a fuzzer could
/// hardly guess.
pub fn file(data: &[u8]) {
    let _ = walk(data);
    let mut sealed = data.to_vec();
    for page_size in [0, 512, 1024, 4096] {
        seal(&mut sealed, page_size);
    }
    let _ = walk(&sealed);
}

/// Visits everything in a file, up to a bound; returns the number of items.
///
/// # Errors
/// What is wrong with the file.
pub fn walk(data: &[u8]) -> Result<usize, Error> {
    let database = Database::open(data)?;
    let mut items = 0;
    let nested = visit(&database, &database.root(), MAX_NESTING, &mut items);
    nested.map(|()| items)
}

fn visit<S: Source>(
    database: &Database<S>,
    bucket: &Bucket,
    deep: usize,
    items: &mut usize,
) -> Result<(), Error> {
    let mut scan = database.scan(bucket)?;
    let mut last = Vec::new();
    while *items < MAX_ITEMS
        && let Some(item) = scan.next_item()?
    {
        *items += 1;
        let (Item::Value(key, _) | Item::Bucket(key, _)) = &item;
        assert!(*key > last.as_slice(), "keys ascend, and none is empty");
        last = key.to_vec();
        if let Item::Bucket(_, inner) = item
            && deep > 0
        {
            visit(database, &inner, deep - 1, items)?;
        }
    }
    Ok(())
}

fn seal(data: &mut [u8], page: usize) {
    let Some(meta) = data.get_mut(page + HEADER..page + HEADER + META) else { return };
    let (fields, checksum) = meta.split_at_mut(META - 8);
    checksum.copy_from_slice(&fnv1a(fields).to_le_bytes());
}

#[cfg(test)]
mod tests {
    use super::{file, walk};
    use crate::bolt::{Error, Layout, WriteError, Writer};
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;
    use quorate_test_support::fuzz::feed;
    use std::collections::BTreeMap;
    use std::io::Write;

    type Bucket = BTreeMap<Vec<u8>, Vec<u8>>;

    fn fill<W: Write>(
        mut writer: Writer<W>,
        buckets: &BTreeMap<Vec<u8>, Bucket>,
    ) -> Result<Layout, WriteError> {
        for (name, pairs) in buckets {
            writer.bucket(name)?;
            for (key, value) in pairs {
                writer.pair(key, value)?;
            }
        }
        writer.finish()
    }

    fn written(page_size: u32, buckets: &BTreeMap<Vec<u8>, Bucket>) -> Vec<u8> {
        let layout = fill(Writer::measuring(page_size), buckets).unwrap();
        let mut out = Vec::new();
        fill(Writer::new(&mut out, layout).unwrap(), buckets).unwrap();
        assert_eq!(out.len() as u64, layout.bytes());
        out
    }

    /// A file with a tree of three levels and a large value.
    fn sample() -> Vec<u8> {
        let key = |n: u16| n.to_be_bytes().to_vec();
        let many = (0..700).map(|n| (key(n), vec![7; usize::from(n % 5)])).collect();
        let large = Bucket::from([(b"large".to_vec(), vec![9; 3000])]);
        let buckets = [("empty", Bucket::new()), ("large", large), ("many", many)];
        let buckets = buckets.map(|(name, pairs)| (name.as_bytes().to_vec(), pairs));
        written(512, &buckets.into())
    }

    #[test]
    fn the_file_fuzz_target_passes_on_mutated_seeds() {
        feed("bolt", 2000, &[], file);
    }

    #[test]
    fn a_whole_file_is_read_whole() {
        assert_eq!(walk(&sample()).unwrap(), 3 + 1 + 700);
    }

    #[test]
    fn a_file_cut_short_anywhere_is_refused() {
        let whole = sample();
        for length in (0..whole.len()).step_by(97) {
            let error = walk(&whole[..length]).unwrap_err();
            let refused = matches!(error, Error::Truncated { .. } | Error::NotBolt { .. });
            assert!(refused, "{length} bytes: {error}");
        }
    }

    fn buckets() -> impl Strategy<Value = BTreeMap<Vec<u8>, Bucket>> {
        let key = || vec(any::<u8>(), 1..40);
        let value = prop_oneof![
            9 => vec(any::<u8>(), 0..60),
            1 => (0..5000usize).prop_map(|length| std::vec::from_elem(3, length)),
        ];
        btree_map(key(), btree_map(key(), value, 0..120), 0..6)
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

        #[test]
        fn written_files_read_back(buckets in buckets(), bits in 9u32..=13) {
            let bytes = written(1 << bits, &buckets);
            let database = crate::bolt::Database::open(&bytes[..]).unwrap();
            let mut read = BTreeMap::new();
            let mut names = database.scan(&database.root()).unwrap();
            while let Some(item) = names.next_item().unwrap() {
                let crate::bolt::Item::Bucket(name, bucket) = item else { panic!("a value") };
                let mut pairs = Bucket::new();
                let mut scan = database.scan(&bucket).unwrap();
                while let Some(item) = scan.next_item().unwrap() {
                    let crate::bolt::Item::Value(key, value) = item else { panic!("a bucket") };
                    pairs.insert(key.to_vec(), value.to_vec());
                }
                read.insert(name.to_vec(), pairs);
            }
            prop_assert_eq!(read, buckets);
        }

        #[test]
        fn mutated_files_keep_the_invariants(
            changes in vec((any::<prop::sample::Index>(), any::<u8>()), 1..12),
            from in any::<prop::sample::Index>(),
            to in any::<prop::sample::Index>(),
        ) {
            let mut bytes = sample();
            // Pages copied over others lead to cycles and to pages with two parents.
            let pages = bytes.len() / 512;
            let (from, to) = (from.index(pages) * 512, to.index(pages) * 512);
            for (at, value) in &changes {
                let at = at.index(bytes.len());
                bytes[at] = *value;
            }
            file(&bytes);
            bytes.copy_within(from..from + 512, to);
            if to >= 1024 {
                bytes[to..to + 8].copy_from_slice(&(to as u64 / 512).to_le_bytes());
            }
            file(&bytes);
        }
    }
}
