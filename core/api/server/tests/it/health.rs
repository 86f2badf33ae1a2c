//! Health checks of a server whose store fails.

use crate::client::Client;
use crate::world::listen;
use quorate_macros::async_impl;
use quorate_resources::Objects;
use quorate_seams::Seams;
use quorate_server::Api;
use quorate_store::{Error, MemoryStore, RangeRequest, RangeResponse, Store};
use std::sync::Arc;

/// Fails only the probes, so that the server can load its kinds.
#[derive(Debug)]
struct FailingReads(Arc<MemoryStore>, Error);

#[async_impl]
impl quorate_store::wrapper::StoreWrapper for FailingReads {
    fn inner(&self) -> &dyn Store {
        &*self.0
    }

    async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        if request.range == RangeRequest::key("/health").range {
            return Err(self.1.clone());
        }
        self.0.range(request).await
    }
}

#[tokio::test]
async fn a_server_is_alive_until_its_store_needs_a_restart() {
    let fatal = Error::Fatal { reason: "its disk is gone".to_owned() };
    for (error, livez) in [(Error::unavailable("no quorum"), 200), (fatal, 500)] {
        let seams = Seams::system();
        let store = Arc::new(FailingReads(MemoryStore::new(seams.clock.clone()), error));
        let objects = Objects::new(store, quorate_kinds::registry().into(), seams);
        let server = listen(Api::new(objects)).await;
        for (path, code) in [("/livez", livez), ("/readyz", 500)] {
            assert_eq!(Client::to(server.address()).await.get(path).await.0, code, "{path}");
        }
    }
}
