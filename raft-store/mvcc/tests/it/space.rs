//! What counts towards the quota, and what defragmenting frees.

use crate::durability::open;
use crate::salvage::large;
use crate::script::{apply, put, raise_version};
use quorate_mvcc::{Command, Mvcc};
use quorate_types::Revision;
use std::ops::ControlFlow;

const QUOTA: u64 = 500_000;

/// Writes keys whose index exceeds the quota, and whose files are far below it.
fn fill(mvcc: &Mvcc, prefix: &str) {
    apply(mvcc, &Vec::from_iter((0..4000).map(|key| put(&format!("{prefix}{key}"), ""))));
    mvcc.flush().unwrap();
}

#[test]
fn the_index_counts_towards_the_quota_except_for_what_was_taken_over() {
    let dir = tempfile::tempdir().unwrap();
    let [own, imported] = ["own", "imported"].map(|name| dir.path().join(name));
    let source = open(&own);
    raise_version(&source, 6);
    assert!(!source.exceeds(QUOTA).unwrap());
    fill(&source, "a");
    assert!(source.exceeds(QUOTA).unwrap());

    let mvcc = open(&imported);
    let mut loader = mvcc.load().unwrap();
    let mut import = |key: &[u8], value: &[u8]| {
        loader.change(key, value).unwrap();
        ControlFlow::Continue(())
    };
    source.history(|history| history.changes(&mut import)).unwrap();
    loader.finish(Revision::NONE, Revision::NONE).unwrap();
    drop(mvcc);
    let mvcc = open(&imported);
    assert!(!mvcc.exceeds(QUOTA).unwrap());
    fill(&mvcc, "b");
    drop(mvcc);
    assert!(open(&imported).exceeds(QUOTA).unwrap(), "a restart exempts nothing more");
}

#[test]
fn defragmenting_frees_what_a_view_has_held() {
    let dir = tempfile::tempdir().unwrap();
    let mvcc = open(dir.path());
    apply(&mvcc, &Vec::from_iter((0..100).map(|seed| large("key", seed))));
    mvcc.history(|_| {
        apply(&mvcc, &[Command::Compact { revision: mvcc.revision() }]);
        mvcc.defragment()
    })
    .unwrap();
    assert!(mvcc.size().unwrap() > 2_000_000);
    mvcc.defragment().unwrap();
    assert!(mvcc.size().unwrap() < 200_000);
}
