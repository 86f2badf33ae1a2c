//! Carries the application's calls over the instances' port.

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use quorate_embedded::remote::{CallError, SharedNetwork};
use quorate_placement::unstable::{Dispatch, Transport, TransportError};
use quorate_store::Certainty;
use std::any::Any;

const SERVICE: &str = "calls";

#[derive(Debug)]
pub(crate) struct NetworkTransport(pub(crate) SharedNetwork);

impl Transport for NetworkTransport {
    fn send(
        &self,
        address: &str,
        request: Bytes,
    ) -> BoxStream<'static, Result<Bytes, TransportError>> {
        self.0
            .call_for_application(address, SERVICE, request)
            .map_err(|error| classify(&error))
            .boxed()
    }

    fn listen(&self, _address: &str, dispatch: Dispatch) -> Box<dyn Any + Send + Sync> {
        Box::new(self.0.services().insert(SERVICE, dispatch))
    }
}

fn classify(error: &CallError) -> TransportError {
    let reason = error.to_string();
    match error.certainty() {
        Certainty::DefinitelyNot if error.is_refused() => TransportError::Refused(reason),
        Certainty::DefinitelyNot => TransportError::Undelivered(reason),
        _ => TransportError::Lost(reason),
    }
}
