//! A client's reads: the same in memory and on a member.

use super::jobs::{
    BY_NAME, BY_QUEUE, Command, INDEXED, JOBS, Job, Jobs, ids, insert, job, named, remove,
};
use crate::bank::only;
use crate::cluster::Cluster;
use quorate_machine::{Client, Cursor, Error, Query, Table};
use quorate_seams::Seams;
use quorate_store::MemoryStore;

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
        assert_eq!(table.all().limit(0).await.unwrap().rows, []);
        assert_eq!(table.get(&-1).await.unwrap(), Some(job("a", 2)));

        jobs.execute(insert([7], &named("seven"))).await.unwrap().unwrap();
        let stale = jobs.serializable().index(BY_NAME);
        assert_eq!(stale.get("seven").await.unwrap(), Some((7, named("seven"))));
        assert_eq!(stale.get("seve").await.unwrap(), None);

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
    let _writer = quorate_seams::spawn(async move {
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
