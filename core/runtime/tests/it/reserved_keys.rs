//! Maps and transactions of the application cannot change the runtime's own keys.

use crate::notes::{Notes, wait_for_text, write};
use quorate_runtime::Instance;
use quorate_runtime::store::{KeyRange, Op, Txn};

#[tokio::test]
async fn no_write_reaches_the_keys_of_the_runtime() {
    let instance = Instance::in_memory().machine(Notes).start().await.unwrap();
    write(&instance, 0, "kept").await;
    let pages = instance.map::<u32>("/");
    let error = pages.insert("quorate/placement/x", &1).await.unwrap_err();
    assert!(error.to_string().contains("reserved"), "{error}");
    assert!(quorate_runtime::Error::from(error).is_invalid_input());
    pages.remove("quorate/machines/notes/time").await.unwrap_err();

    let delete = |range| Op::Delete { range, prev_kv: false };
    let put = || Op::put("/quorate/x", "");
    for txn in [
        Txn::ops([delete(KeyRange::all())]),
        Txn::ops([delete(KeyRange::prefix("/"))]),
        Txn::ops([delete(KeyRange::prefix("/quorate/machines/"))]),
        Txn::ops([]).otherwise([put()]),
        Txn::ops([Op::Txn(Txn::ops([put()]))]),
    ] {
        instance.store().txn(txn).await.unwrap_err();
    }
    wait_for_text(&instance, 0, "kept").await;

    for key in ["quorate", "quorate0", "quorate-shop/x"] {
        pages.insert(key, &1).await.unwrap();
        assert!(pages.remove(key).await.unwrap());
    }
    let around =
        [KeyRange::Span("/".into(), "/quorate/".into()), KeyRange::From("/quorate0".into())];
    instance.store().txn(Txn::ops(around.map(delete))).await.unwrap();
}
