//! Calls to the instance that serves a pool, over the network or within the process.

use super::wire::{Reply, Request, decode, encode};
use crate::InstanceInfo;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use quorate_embedded::remote::{CallError, CallErrorKind, Services, SharedNetwork};

pub(super) type Replies = BoxStream<'static, Result<(Reply, Bytes), CallError>>;

/// One instance's access to a pool.
#[derive(Clone)]
pub(super) struct Link {
    pub(super) pool: String,
    /// Those of this instance, and in memory also of those beside it.
    pub(super) services: Services,
    pub(super) network: Option<SharedNetwork>,
}

impl Link {
    pub(super) fn service_of(&self, instance: &str) -> String {
        format!("jobs/{}/{instance}", self.pool)
    }

    /// The replies never just end: callers stop at the one that they expect last.
    pub(super) fn call(&self, instance: &InstanceInfo, request: &Request, bytes: &[u8]) -> Replies {
        let address = instance.address.clone();
        let replies = self
            .send(instance, request, bytes)
            .unwrap_or_else(|error| stream::iter([Err(error)]).boxed());
        let ended =
            CallError::new(CallErrorKind::Lost, &address, "it has stopped serving the pool");
        let decoded = replies.map(move |reply| {
            decode(reply?).map_err(|error| CallError::new(CallErrorKind::Lost, &address, error))
        });
        decoded.chain(stream::iter([Err(ended)])).boxed()
    }

    fn send(
        &self,
        instance: &InstanceInfo,
        request: &Request,
        bytes: &[u8],
    ) -> Result<quorate_embedded::remote::Replies, CallError> {
        let address = &instance.address;
        let service = self.service_of(&instance.name);
        let request = encode(request, bytes)
            .map_err(|error| CallError::new(CallErrorKind::Unreachable, address, error))?;
        match (self.services.dispatch(&service, request.clone()), &self.network) {
            (Some(replies), _) => Ok(replies.map(Ok).boxed()),
            (None, Some(network)) => Ok(network.call_for_application(address, &service, request)),
            (None, None) => {
                Err(CallError::new(CallErrorKind::NoService, address, "it is not in this process"))
            }
        }
    }
}
