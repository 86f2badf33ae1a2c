//! A client's reads: the same in memory and on a member.

use super::jobs::{
    BARE, BY_NAME, BY_QUEUE, BY_TAG, Command, INDEXED, JOBS, Job, Jobs, MIGRATED, ids, insert, job,
    named, remove,
};
use crate::bank::only;
use crate::cluster::Cluster;
use quorate_machine::{Client, Cursor, Error, Query, Table};
use quorate_seams::{Seams, spawn};
use quorate_store::{MemoryStore, Store, Txn};
use quorate_test_support::soon;
use std::time::Duration;

async fn on_both(test: impl AsyncFn(Client<Jobs<INDEXED>>)) {
    let seams = Seams::system();
    let machines = only(Jobs::<INDEXED>);
    let store = MemoryStore::new(seams.clock.clone());
    let proposer = machines.in_memory(store.clone()).await.unwrap();
    test(machines.client(store, proposer, &seams).unwrap()).await;
    let cluster = Cluster::start(&[&machines]).await;
    test(cluster.client(0)).await;
}

/// Reads page by page, and passes the cursors as text.
async fn paged(query: impl Fn() -> Query<i32, Job>, limit: usize) -> Vec<i32> {
    let mut found = Vec::new();
    let mut cursor: Option<Cursor> = None;
    loop {
        let page = query().after(cursor).limit(limit).await.unwrap();
        cursor = page.next.as_ref().map(|next| next.to_string().parse().unwrap());
        assert!(page.rows.len() == limit || (cursor.is_none() && !page.rows.is_empty()));
        found.extend(ids(page));
        if cursor.is_none() {
            return found;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_add_up_to_their_range_in_both_directions() {
    on_both(async |jobs| {
        let table = jobs.table(JOBS);
        let index = jobs.index(BY_QUEUE);
        assert_eq!(index.all().await.unwrap().rows, []);
        for (ids, job) in [(-100..0, job("a", 2)), (0..100, job("a", 1)), (100..150, job("ab", 0))]
        {
            jobs.execute(insert(ids, &job)).await.unwrap().unwrap();
        }
        let queue = || (0..100).chain(-100..0);
        for limit in [50, 130, usize::MAX] {
            assert_eq!(paged(|| table.range(-50..), limit).await, Vec::from_iter(-50..150));
            assert_eq!(
                paged(|| table.range(..=60).rev(), limit).await,
                Vec::from_iter((-100..=60).rev())
            );
            assert_eq!(paged(|| index.prefix("a"), limit).await, Vec::from_iter(queue()));
            assert_eq!(
                paged(|| index.prefix("a").rev(), limit).await,
                Vec::from_iter(queue().rev())
            );
        }
        assert_eq!(index.prefix("ab").count().await.unwrap(), 50);
        assert_eq!(table.range(5..5).count().await.unwrap(), 0);
        assert!(table.all().limit(0).await.unwrap_err().is_invalid_input());
        assert_eq!(table.get(&-1).await.unwrap(), Some(job("a", 2)));

        jobs.execute(insert([7], &named("seven"))).await.unwrap().unwrap();
        let stale = jobs.serializable().index(BY_NAME);
        assert_eq!(stale.get("seven").await.unwrap(), Some((7, named("seven"))));
        assert_eq!(stale.get("seve").await.unwrap(), None);

        let long = "n".repeat(5000);
        jobs.execute(insert([8], &named(&long))).await.unwrap().unwrap();
        assert_eq!(jobs.index(BY_NAME).get(&long).await.unwrap(), Some((8, named(&long))));

        jobs.execute(Command::Put("key".into())).await.unwrap().unwrap();
        let map = jobs.table(Table::<String, usize>::map());
        assert_eq!(map.prefix("k").rev().first().await.unwrap(), Some(("key".into(), 3)));
        let error = jobs.table(Table::<i32, u8>::new("jobs")).get(&7).await.unwrap_err();
        assert!(error.to_string().contains(r#"invalid row 7 of the table "jobs""#), "{error}");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cursor_outlives_its_row_and_cannot_widen_a_query() {
    on_both(async |jobs| {
        let table = jobs.table(JOBS);
        jobs.execute(insert(0..9, &job("a", 0))).await.unwrap().unwrap();
        let cursor = table.all().limit(5).await.unwrap().next.unwrap();
        jobs.execute(remove(4)).await.unwrap().unwrap();
        let after = async |query: Query<i32, Job>| query.after(cursor.clone()).await.map(ids);
        assert_eq!(after(table.all()).await.unwrap(), [5, 6, 7, 8]);
        assert_eq!(after(table.range(7..)).await.unwrap(), [7, 8]);
        assert_eq!(after(table.range(..2).rev()).await.unwrap(), [1, 0]);
        assert!(after(table.range(..2)).await.unwrap().is_empty());
        assert!(matches!(after(jobs.index(BY_QUEUE).all()).await, Err(Error::InvalidCursor)));
        assert!(["", "AAAA", "not a cursor"].iter().all(|text| text.parse::<Cursor>().is_err()));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_query_of_several_requests_sees_whole_commands() {
    let cluster = Cluster::start(&[&only(Jobs::<INDEXED>)]).await;
    let jobs = cluster.client::<Jobs<INDEXED>>(0);
    jobs.execute(insert(0..300, &job("a", 0))).await.unwrap().unwrap();
    let writer = jobs.clone();
    let _writer = spawn(async move {
        for _ in 0..10 {
            writer.execute(Command::Boost("a".into())).await.unwrap().unwrap();
        }
    });
    for _ in 0..20 {
        for query in [jobs.table(JOBS).all(), jobs.index(BY_QUEUE).all()] {
            let rows = query.await.unwrap().rows;
            assert!(rows.len() == 300 && rows.iter().all(|(_, job)| *job == rows[0].1));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_query_waits_for_a_row_in_its_own_range() {
    on_both(async |jobs| {
        let wait = || jobs.index(BY_QUEUE).prefix("a").rev().wait_for_first();
        let waiting = spawn(wait());
        for id in 0..10 {
            jobs.execute(insert([id], &job("b", 0))).await.unwrap().unwrap();
        }
        assert!(!waiting.is_finished());
        jobs.execute(insert([3, 4], &job("a", 0))).await.unwrap().unwrap();
        assert_eq!(soon(waiting.join()).await.unwrap().unwrap().0, 4);
        assert_eq!(soon(wait()).await.unwrap().0, 4);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn mirrored_indexes_agree_with_stored_ones() {
    fn keys<'a>(rows: impl Iterator<Item = (&'a i32, &'a Job)>) -> Vec<i32> {
        rows.map(|(id, _)| *id).collect()
    }
    on_both(async |jobs| {
        let tagged = Job { tags: vec![2, 1, 2], ..job("a", 1) };
        jobs.execute(insert(-2..3, &tagged)).await.unwrap().unwrap();
        let mirror = jobs.mirror((BY_QUEUE, BY_TAG)).await.unwrap();
        let (before, _) = mirror.snapshot().unwrap();
        for command in [insert([1], &job("a", 0)), insert([2], &job("ab", 0)), remove(0)] {
            jobs.execute(command).await.unwrap().unwrap();
            let (queues, tags) = soon(mirror.sync()).await.unwrap();
            let stored = jobs.index(BY_QUEUE).prefix("a").await.unwrap();
            assert_eq!(keys(queues.prefix("a")), ids(stored));
            let stored = jobs.index(BY_TAG).all().rev().await.unwrap();
            assert_eq!(keys(tags.iter().rev()), ids(stored));
            assert_eq!(tags.get(&2), Some((&-2, &tagged)));
            assert_eq!(tags.range(2..2).count(), 0);
        }
        assert_eq!(keys(before.iter()), [-2, -1, 0, 1, 2]);

        // This index is not declared, and panics at the priority 0.
        let mirror = jobs.mirror(JOBS.index("share", |job| 100 / job.priority)).await.unwrap();
        let stale = mirror.snapshot().unwrap_err();
        assert!(stale.to_string().contains("fails at the row 1"), "{stale}");
        jobs.execute(insert([1, 2], &job("a", 50))).await.unwrap().unwrap();
        assert_eq!(keys(soon(mirror.sync()).await.unwrap().get_all(&2)), [1, 2]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_tell_who_lacks_a_version_or_a_machine() {
    let mut cluster = Cluster::start(&[&only(Jobs::<BARE>)]).await;
    cluster.client::<Jobs<BARE>>(0).execute(remove(0)).await.unwrap().unwrap();
    for (name, versions) in [("new", r#"{"jobs":2}"#), ("old", r#"{"jobs":1}"#)] {
        let announce = Txn::put(format!("/quorate/instance-versions/{name}"), versions);
        cluster.member(0).txn(announce).await.unwrap();
    }
    cluster.restart(0, &only(Jobs::<MIGRATED>)).await.unwrap();
    let jobs = cluster.client::<Jobs<MIGRATED>>(0).activation_timeout(Duration::ZERO);
    for error in [
        jobs.index(BY_QUEUE).all().await.unwrap_err(),
        jobs.execute(Command::Take("a".into())).await.unwrap_err(),
    ] {
        assert!(error.to_string().ends_with("version 2 is held back by instance old"), "{error}");
    }
    let error = Error::Unsupported { machine: "jobs".into(), active: 1, supported: 0 };
    assert!(error.to_string().contains("add it with the builder's `machine`"), "{error}");
}
