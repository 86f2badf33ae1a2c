//! The most deeply nested transaction fits into half of a default stack: in gRPC, in the log and in the state.

use crate::servers::{Quorate, ready};
use quorate_client::etcd_client::{Client, Txn, TxnOp};
use quorate_test_support::with_small_stacks;
use quorate_types::limits::MAX_TXN_DEPTH;

fn nested(depth: usize) -> Txn {
    let put = Txn::new().and_then([TxnOp::put("key", "value", None)]);
    (1..depth).fold(put, |inner, _| Txn::new().and_then([TxnOp::txn(inner)]))
}

#[test]
fn the_deepest_transaction() {
    with_small_stacks(async {
        let server = Quorate::start().await;
        ready(server.addr).await;
        let mut client = Client::connect([server.addr.to_string()], None).await.unwrap();
        // The second is also more than the decoder of protobuf accepts.
        for depth in [MAX_TXN_DEPTH + 1, 60] {
            client.txn(nested(depth)).await.unwrap_err();
        }
        client.txn(nested(MAX_TXN_DEPTH)).await.unwrap();
        assert_eq!(client.get("key", None).await.unwrap().count(), 1);
    });
}
