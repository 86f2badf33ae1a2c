//! Locks.

use crate::support::{Faulty, settle, soon};
use quorate_coordination::{Error, LockGuard, Session};
use quorate_seams::{Task, spawn};
use quorate_store::{Compare, Error as StoreError, Op, RangeRequest, Store, Txn};

fn waiter(session: Session) -> Task<Result<LockGuard, Error>> {
    spawn(async move { session.lock("l").await })
}

#[tokio::test]
async fn waiters_get_the_lock_in_order_with_growing_tokens() {
    let store = Faulty::new();
    let session = store.session().await;
    let mut held = session.lock("l").await.unwrap();
    assert_eq!(*held.key(), format!("l/{:x}", session.lease().0));
    let mut waiters = Vec::new();
    for count in 2..=4 {
        waiters.push(waiter(store.session().await));
        store.has_keys("l/", count).await;
    }
    while !waiters.is_empty() {
        settle().await;
        assert!(waiters.iter().all(|waiter| !waiter.is_finished()));
        let token = held.token();
        held.unlock().await.unwrap();
        held = soon(waiters.remove(0).join()).await.unwrap().unwrap();
        assert!(held.token() > token);
    }
}

#[tokio::test]
async fn tasks_of_one_session_exclude_each_other() {
    let session = Faulty::new().session().await;
    let held = session.lock("l").await.unwrap();
    let (token, next) = (held.token(), waiter(session.clone()));
    settle().await;
    assert!(!next.is_finished());
    assert!(session.try_lock("l").await.unwrap().is_none());
    drop(held);
    let held = soon(next.join()).await.unwrap().unwrap();
    assert!(held.token() > token);
    held.txn(Txn::put("k", "v")).await.unwrap();
}

#[tokio::test]
async fn try_lock_leaves_no_key_if_the_lock_is_taken() {
    let store = Faulty::new();
    let (one, other) = (store.session().await, store.session().await);
    let held = one.try_lock("l").await.unwrap().unwrap();
    assert!(other.try_lock("l").await.unwrap().is_none());
    assert_eq!(store.range(RangeRequest::prefix("l/")).await.unwrap().count, 1);
    held.unlock().await.unwrap();
    assert!(other.try_lock("l").await.unwrap().is_some());
}

#[tokio::test]
async fn a_cancelled_waiter_leaves_no_key_and_lets_nobody_pass_the_holder() {
    let store = Faulty::new();
    let held = store.session().await.lock("l").await.unwrap();
    let session = store.session().await;
    let cancelled = waiter(session.clone());
    store.has_keys("l/", 2).await;
    let last = waiter(store.session().await);
    store.has_keys("l/", 3).await;
    cancelled.stop().await;
    store.has_keys("l/", 2).await;
    settle().await;
    assert!(!last.is_finished() && !session.is_lost());
    drop(held);
    drop(soon(last.join()).await.unwrap().unwrap());
}

#[tokio::test]
async fn a_call_that_is_cancelled_while_its_put_is_under_way_leaves_no_key() {
    let store = Faulty::new();
    let session = store.session().await;
    let held_up = store.responses.write().await;
    store.memory.fail_next_after_applying(StoreError::Timeout);
    let cancelled = waiter(session.clone());
    store.has_keys("l/", 1).await;
    cancelled.stop().await;
    drop(held_up);
    store.has_keys("l/", 0).await;
    assert!(!session.is_lost());
}

#[tokio::test]
async fn a_lock_that_cannot_be_released_ends_with_its_session() {
    let store = Faulty::new();
    let session = store.session().await;
    let held = session.lock("l").await.unwrap();
    store.memory.fail_next(StoreError::NoSpace);
    held.unlock().await.unwrap_err();
    assert!(session.is_lost());
    store.has_keys("l/", 0).await;
}

#[tokio::test]
async fn a_former_holder_cannot_write() {
    let store = Faulty::new();
    let session = store.session().await;
    let held = session.lock("l").await.unwrap();
    let create = || Txn::put("k", "v").when(Compare::absent("k")).otherwise([Op::delete("k")]);
    assert!(held.txn(create()).await.unwrap().succeeded);
    assert!(!held.txn(create()).await.unwrap().succeeded);
    store.txn(Txn::put("k", "v")).await.unwrap();

    let revoke = async { store.lease_revoke(session.lease()).await.unwrap() };
    soon(futures::future::join(held.lost(), revoke)).await;
    let before = store.status().revision;
    assert!(matches!(held.txn(create()).await, Err(Error::NotHeld { .. })));
    assert!(!store.txn(Txn::put("k", "w").when(held.is_held())).await.unwrap().succeeded);
    assert_eq!(store.status().revision, before);
}

#[tokio::test]
async fn a_waiter_whose_session_or_key_is_gone_does_not_get_the_lock() {
    let store = Faulty::new();
    let held = store.session().await.lock("l").await.unwrap();
    let (closed, revoked) = (store.session().await, store.session().await);
    let (first, second) = (waiter(closed.clone()), waiter(revoked.clone()));
    store.has_keys("l/", 3).await;
    closed.close().await.unwrap();
    assert!(matches!(soon(first.join()).await, Some(Err(Error::SessionLost { .. }))));
    store.lease_revoke(revoked.lease()).await.unwrap();
    drop(held);
    assert!(matches!(soon(second.join()).await, Some(Err(Error::NotHeld { .. }))));
}
