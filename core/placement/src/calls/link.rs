//! A call that only stays open, by which one instance notices that another has gone.

use super::TransportError;
use super::wire::{Kind, Reply, Request};
use crate::follow::find;
use crate::instance::Instance;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use quorate_types::LeaseId;

pub(crate) struct Link(BoxStream<'static, Result<Bytes, TransportError>>);

pub(crate) enum Contact {
    Open(Link),
    /// The connection was refused.
    Refused,
    Failed,
}

impl Link {
    pub(crate) async fn closed(&mut self) {
        while let Some(Ok(_)) = self.0.next().await {}
    }
}

impl Instance {
    /// Opens a link to the instance with this lease, once that is known.
    pub(crate) async fn contact(&self, lease: LeaseId) -> Contact {
        let Some(transport) = &self.options.transport else { return Contact::Failed };
        let peer = find(&self.state, |state| Some(state.instances.get(lease)?.info.clone())).await;
        let request = Request::control(Kind::Link, lease.0.cast_unsigned(), Bytes::new());
        let mut replies = transport.send(&peer.address, request.encode());
        match replies.next().await.map(|reply| reply.map(Reply::decode)) {
            Some(Ok(Reply::Accepted)) => Contact::Open(Link(replies)),
            Some(Err(TransportError::Refused(_))) => Contact::Refused,
            _ => Contact::Failed,
        }
    }
}
