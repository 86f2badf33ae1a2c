//! Elections.

use crate::support::{Faulty, soon};
use futures::StreamExt;
use quorate_coordination::{Election, Error};
use quorate_seams::spawn;
use quorate_store::{Store, Txn};

#[tokio::test]
async fn observers_see_each_leader_and_each_proclamation() {
    let store = Faulty::new();
    let election = Election::new(store.shared(), "e");
    let mut observed = election.observe();
    let mut next = async || soon(observed.next()).await.unwrap().unwrap().map(|it| it.value);
    assert_eq!(next().await, None);

    let first = election.campaign(&store.session().await, "a").await.unwrap();
    let (same, session) = (election.clone(), store.session().await);
    let second = spawn(async move { same.campaign(&session, "b").await });
    store.has_keys("e/", 2).await;
    first.proclaim("a2").await.unwrap();
    let leader = election.leader().await.unwrap().unwrap();
    assert_eq!((leader.value, leader.token), ("a2".into(), first.token()));
    first.resign().await.unwrap();
    soon(second.join()).await.unwrap().unwrap().resign().await.unwrap();

    for expected in [Some("a"), Some("a2"), Some("b"), None] {
        assert_eq!(next().await, expected.map(Into::into));
    }
    assert_eq!(election.leader().await.unwrap(), None);
}

#[tokio::test]
async fn a_former_leader_can_neither_proclaim_nor_write() {
    let store = Faulty::new();
    let (election, session) = (Election::new(store.shared(), "e"), store.session().await);
    let former = election.campaign(&session, "a").await.unwrap();
    store.lease_revoke(session.lease()).await.unwrap();
    let current = election.campaign(&store.session().await, "b").await.unwrap();
    soon(former.lost()).await;
    assert!(matches!(former.proclaim("a2").await, Err(Error::NotHeld { .. })));
    assert!(matches!(former.txn(Txn::put("k", "v")).await, Err(Error::NotHeld { .. })));
    former.resign().await.unwrap();
    assert_eq!(election.leader().await.unwrap().unwrap().token, current.token());
}
