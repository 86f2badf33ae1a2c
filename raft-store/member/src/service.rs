//! Handler for calls from other members: consensus, hashes, and leases if this member leads.

use crate::integrity::serve_hash;
use crate::leader_contact::LeaderContact;
use crate::leases::Leases;
use bytes::Bytes;
use futures::stream::BoxStream;
use quorate_macros::async_impl;
use quorate_mvcc::Mvcc;
use quorate_raft::{Consensus, Inbound, Method};
use std::sync::{Arc, Weak};

/// The server side of member-to-member calls.
#[derive(Debug)]
pub(crate) struct Service {
    pub(crate) consensus: Consensus,
    pub(crate) leases: Arc<Leases>,
    pub(crate) contact: Arc<LeaderContact>,
    pub(crate) state: Weak<Mvcc>,
}

#[async_impl]
impl Inbound for Service {
    async fn call(&self, method: Method, body: Bytes) -> Result<Bytes, String> {
        let call = self.consensus.admit(method, body)?;
        match call.method {
            Method::LeaseKeepAlive | Method::LeaseTimeToLive => {
                let served = self.leases.serve(&self.consensus, call.method, &call.body).await;
                Ok(self.consensus.leader_reply(served))
            }
            Method::HashKv => serve_hash(&self.consensus, &self.state, &call.body).await,
            // A heartbeat.
            Method::Append => {
                self.contact.record_message();
                self.consensus.serve(call).await
            }
            _ => self.consensus.serve(call).await,
        }
    }

    fn append(
        &self,
        requests: BoxStream<'static, Bytes>,
    ) -> BoxStream<'static, Result<Bytes, String>> {
        self.consensus.append(requests)
    }

    async fn snapshot(
        &self,
        frames: BoxStream<'static, Result<Bytes, String>>,
    ) -> Result<Bytes, String> {
        self.consensus.snapshot(frames).await
    }
}
