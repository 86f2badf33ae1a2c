//! Sends requests to one of the two servers, and converts the responses to text.

use super::draw::Operation;
use super::mask::Mask;
use crate::auth::client::Client;
use quorate_etcd::proto::etcdserverpb as pb;
use quorate_etcd::proto::mvccpb::KeyValue;
use std::fmt::Debug;
use tonic::{Response, Status};

/// The response of a server.
pub(crate) struct Reply {
    pub(crate) text: String,
    /// The revision in the header; 0 for an error.
    pub(crate) revision: i64,
}

fn said<T: Mask + Debug>(answer: Result<Response<T>, Status>) -> Reply {
    match answer {
        Ok(answer) => {
            let mut answer = answer.into_inner();
            let revision = answer.mask();
            Reply { text: format!("{answer:?}"), revision }
        }
        Err(status) => {
            let text = format!("{:?}: {}", status.code(), status.message());
            Reply { text, revision: 0 }
        }
    }
}

/// Sorts keys that are equal in the requested order, because etcd returns them in any order.
fn settle(range: &mut pb::RangeResponse, target: i32) {
    let tie = |a: &KeyValue, b: &KeyValue| match target {
        1 => a.version == b.version,
        2 => a.create_revision == b.create_revision,
        3 => a.mod_revision == b.mod_revision,
        4 => a.value == b.value,
        _ => false,
    };
    for ties in range.kvs.chunk_by_mut(tie) {
        ties.sort_by(|a, b| a.key.cmp(&b.key));
    }
}

pub(crate) async fn ask(client: &Client, operation: Operation) -> Reply {
    match operation {
        Operation::Put(put) => said(client.kv().put(put).await),
        Operation::Range(range) => {
            let target = range.sort_target;
            let mut answer = client.kv().range(range).await;
            if let Ok(answer) = &mut answer {
                settle(answer.get_mut(), target);
            }
            said(answer)
        }
        Operation::Delete(delete) => said(client.kv().delete_range(delete).await),
        Operation::Txn(txn) => said(client.kv().txn(txn).await),
        Operation::Compact(compact) => said(client.kv().compact(compact).await),
        Operation::Grant(grant) => said(client.lease().lease_grant(grant).await),
        Operation::Revoke(revoke) => said(client.lease().lease_revoke(revoke).await),
        Operation::TimeToLive(ask) => said(client.lease().lease_time_to_live(ask).await),
        Operation::Leases => said(client.lease().lease_leases(pb::LeaseLeasesRequest {}).await),
        Operation::KeepAlive(renew) => said(client.renew(renew.id).await.map(Response::new)),
    }
}
