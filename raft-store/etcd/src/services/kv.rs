//! The KV service.

use crate::context::{Context, ServerOptions};
use crate::convert::{key_range, key_value, put_op, range_request, range_response, txn};
use crate::errors::{EMPTY_KEY, NOT_FOR_LEARNERS, status};
use crate::proto::etcdserverpb as pb;
use crate::proto::servers::kv_server::Kv;
use crate::services::Reply;
use crate::services::range_stream::{Chunks, range_stream};
use prost::Message;
use quorate_store::{Consistency, Error, Op, OpResponse, Store, Txn, TxnResponse};
use quorate_types::{LeaseId, Revision};
use std::sync::Arc;
use tonic::{Request, Response, Status};

#[derive(Debug)]
pub(crate) struct KvService(pub(crate) Context);

impl KvService {
    /// Whether a lease exists. A put checks its lease before its key, a transaction does not
    /// (etcd's rule).
    async fn knows(&self, lease: LeaseId) -> bool {
        !matches!(self.0.member.lease_time_to_live(lease).await, Err(Error::LeaseNotFound(_)))
    }

    /// Refuses a request that exceeds the size limit of this server.
    fn fits(&self, request: &impl Message) -> Result<(), Status> {
        let limit = self.0.options.max_request_bytes;
        let bytes = request.encoded_len();
        if bytes > limit { Err(status(Error::TooLarge { bytes, limit })) } else { Ok(()) }
    }
}

/// The answer to a transaction with a single operation.
fn only_response(answer: Result<TxnResponse, Error>) -> Result<(Revision, OpResponse), Status> {
    let TxnResponse { revision, mut responses, .. } = answer.map_err(status)?;
    let response = responses.pop();
    let response = response
        .ok_or_else(|| Status::internal("the store returned no response for an operation"))?;
    Ok((revision, response))
}

fn unexpected(response: &OpResponse) -> Status {
    Status::internal(format!("unexpected response from the store: {response:?}"))
}

#[quorate_macros::async_impl]
impl Kv for KvService {
    type RangeStreamStream = Chunks;

    async fn range_stream(&self, request: Request<pb::RangeRequest>) -> Reply<Chunks> {
        let store = self.0.store(request.metadata(), request.extensions()).await?;
        let context = Arc::clone(&self.0);
        Ok(Response::new(range_stream(context, store, request.into_inner())?))
    }

    async fn range(&self, request: Request<pb::RangeRequest>) -> Reply<pb::RangeResponse> {
        let store = self.0.store(request.metadata(), request.extensions()).await?;
        let request = range_request(request.into_inner())?;
        if self.0.rules.is_learner() && request.consistency == Consistency::Linearizable {
            return Err(Status::failed_precondition(NOT_FOR_LEARNERS));
        }
        let response = store.range(request).await.map_err(status)?;
        let header = self.0.header(response.revision);
        Ok(self.0.backlog.respond(range_response(header, response)))
    }

    async fn put(&self, request: Request<pb::PutRequest>) -> Reply<pb::PutResponse> {
        let store = self.0.store(request.metadata(), request.extensions()).await?;
        self.fits(request.get_ref())?;
        let put = put_op(request.into_inner())?;
        let lease = put.lease;
        let answer = store.txn(Txn::ops([Op::Put(put)])).await;
        if matches!(answer, Err(Error::KeyNotFound { .. }))
            && lease != LeaseId::NONE
            && !self.knows(lease).await
        {
            return Err(status(Error::LeaseNotFound(lease)));
        }
        match only_response(answer)? {
            (revision, OpResponse::Put { prev_kv }) => Ok(Response::new(pb::PutResponse {
                header: Some(self.0.header(revision)),
                prev_kv: prev_kv.map(key_value),
            })),
            (_, other) => Err(unexpected(&other)),
        }
    }

    async fn delete_range(
        &self,
        request: Request<pb::DeleteRangeRequest>,
    ) -> Reply<pb::DeleteRangeResponse> {
        let store = self.0.store(request.metadata(), request.extensions()).await?;
        self.fits(request.get_ref())?;
        let pb::DeleteRangeRequest { key, range_end, prev_kv } = request.into_inner();
        if key.is_empty() {
            return Err(Status::invalid_argument(EMPTY_KEY));
        }
        let delete = Op::Delete { range: key_range(key, range_end), prev_kv };
        match only_response(store.txn(Txn::ops([delete])).await)? {
            (revision, OpResponse::Delete { deleted, prev_kvs }) => {
                Ok(self.0.backlog.respond(pb::DeleteRangeResponse {
                    header: Some(self.0.header(revision)),
                    deleted: i64::try_from(deleted).unwrap_or(i64::MAX),
                    prev_kvs: prev_kvs.into_iter().map(key_value).collect(),
                }))
            }
            (_, other) => Err(unexpected(&other)),
        }
    }

    async fn txn(&self, request: Request<pb::TxnRequest>) -> Reply<pb::TxnResponse> {
        let store = self.0.store(request.metadata(), request.extensions()).await?;
        self.fits(request.get_ref())?;
        let txn = txn::txn(request.into_inner())?;
        let ServerOptions { max_txn_ops, max_request_bytes, .. } = self.0.options;
        txn.check_within(max_txn_ops, max_request_bytes).map_err(status)?;
        let response = store.txn(txn).await.map_err(status)?;
        let header = self.0.header(response.revision);
        Ok(self.0.backlog.respond(txn::response(header, response)))
    }

    async fn compact(
        &self,
        request: Request<pb::CompactionRequest>,
    ) -> Reply<pb::CompactionResponse> {
        let store = self.0.store(request.metadata(), request.extensions()).await?;
        store.require_root().map_err(status)?;
        let revision = Revision(request.into_inner().revision);
        store.compact(revision).await.map_err(status)?;
        Ok(Response::new(pb::CompactionResponse { header: Some(self.0.header_now()) }))
    }
}
