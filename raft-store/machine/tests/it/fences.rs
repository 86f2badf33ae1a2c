//! Commands of an owner that may have been replaced.

use crate::shop::{ORDERS, Write, on_both, order, write};
use quorate_machine::{Error, Fence};
use quorate_seams::spawn;
use quorate_store::{Certainty, RangeRequest, SharedStore, Txn};
use quorate_test_support::{eventually, soon};

const OWNER: &str = "/shop/owner";

async fn grant(store: &SharedStore, epoch: &'static str) -> Fence {
    store.txn(Txn::put(OWNER, epoch)).await.unwrap();
    Fence::new(OWNER, epoch)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_is_applied_only_while_all_its_fences_hold() {
    on_both(async |shop, store| {
        let former = shop.fenced(grant(&store, "1").await);
        former.execute(vec![order(1, "tea")]).await.unwrap().unwrap();
        let fence = grant(&store, "2").await;
        for client in [former.fenced(&fence), former, shop.fenced(Fence::new("/absent", ""))] {
            let error = client.execute(vec![order(2, "tea")]).await.unwrap_err();
            assert!(matches!(error, Error::Fenced { .. }), "{error}");
            assert_eq!(error.certainty(), Certainty::DefinitelyNot);
        }
        assert_eq!(shop.fenced(fence).execute(Vec::new()).await.unwrap().unwrap(), ["tea"]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_keeps_its_answer_and_a_fenced_one_leaves_its_id_to_the_successor() {
    on_both(async |shop, store| {
        let applied = shop.request_id();
        let refused = shop.request_id();
        let former = shop.fenced(grant(&store, "1").await);
        former.execute_once(applied, vec![order(1, "tea")]).await.unwrap().unwrap();

        let successor = shop.fenced(grant(&store, "2").await);
        former.execute_once(applied, vec![order(1, "tea")]).await.unwrap().unwrap();
        let late = former.execute_once(refused, vec![order(2, "late")]).await;
        assert!(matches!(late, Err(Error::Fenced { .. })), "{late:?}");
        successor.execute_once(refused, vec![order(2, "rice")]).await.unwrap().unwrap();
        assert_eq!(shop.execute(Vec::new()).await.unwrap().unwrap(), ["tea", "rice"]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_command_in_flight_is_applied_after_its_fence_has_ended() {
    on_both(async |shop, store| {
        let owner = shop.fenced(grant(&store, "1").await);
        let writers = [0, 1, 2, 3].map(|id| {
            let owner = owner.clone();
            spawn(async move { while owner.execute(vec![order(id, "tea")]).await.is_ok() {} })
        });
        eventually("the owner writes", async || shop.table(ORDERS).get(&3).await.unwrap()).await;
        let ended = store.txn(Txn::delete(OWNER)).await.unwrap().revision;
        for writer in writers {
            soon(writer.join()).await;
        }
        let rows =
            store.range(RangeRequest::prefix("/quorate/machines/shop/tables/")).await.unwrap();
        assert!(rows.kvs.iter().all(|row| row.mod_revision < ended), "{rows:?}");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fence_outlasts_changes_of_its_subject_and_ends_for_good_with_it() {
    on_both(async |shop, store| {
        write(&shop, [order(1, "tea")]).await;
        let rows = RangeRequest::prefix("/quorate/machines/shop/tables/");
        let row = store.range(rows).await.unwrap().kvs.remove(0);
        let owner =
            shop.fenced(grant(&store, "1").await.with_subject(row.key, row.create_revision));
        write(&owner, [order(1, "green tea")]).await;
        write(&owner, [order(1, "black tea")]).await;
        for change in [Write::Cancel(1), order(1, "rice")] {
            write(&shop, [change]).await;
            let late = owner.execute(vec![order(1, "late")]).await;
            assert!(matches!(late, Err(Error::Fenced { .. })), "{late:?}");
        }
        assert_eq!(shop.execute(Vec::new()).await.unwrap().unwrap(), ["rice"]);
    })
    .await;
}
