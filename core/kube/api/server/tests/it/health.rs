//! What a server tells of its own state.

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

#[tokio::test]
async fn statusz_is_text_unless_the_client_names_its_kind() {
    let (_world, mut client) = Client::with_world().await;
    for accept in ["text/plain", "application/json, */*"] {
        let (code, text) = client.ask("GET", "/statusz", &[("accept", accept)], "").await;
        assert_eq!(code, 200, "{text}");
        assert!(text.as_str().unwrap().contains("\nEmulation version: 1.36\n"), "{text}");
    }
    let accept = "application/json;v=v1beta1;g=config.k8s.io;as=Statusz";
    let (_, status) = client.ask("GET", "/statusz", &[("accept", accept)], "").await;
    assert_eq!(status["kind"], "Statusz", "{status}");
    assert!(status["uptimeSeconds"].is_u64() && status["startTime"].is_string(), "{status}");
    for path in status["paths"].as_array().unwrap() {
        assert_eq!(client.get(path.as_str().unwrap()).await.0, 200, "{path}");
    }
}
