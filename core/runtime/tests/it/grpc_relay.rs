//! The deadline and the status of a gRPC call that another instance relays to the owner.

use axum::Router;
use axum::body::{Body, HttpBody, to_bytes};
use axum::http::{Request, Response};
use axum::routing::post;
use futures::{StreamExt, stream};
use quorate_runtime::http::OwnerService;
use quorate_runtime::{Instance, Policy, Serving};
use std::future::poll_fn;
use std::pin::Pin;
use std::time::Duration;
use tower_service::Service;

pub(crate) struct Pair {
    owner: Instance,
    pub(crate) relaying: OwnerService,
    _kept: (Instance, OwnerService, Serving),
}

impl Pair {
    /// The owner takes requests only after `delay`.
    pub(crate) async fn start(routes: Router, delay: Duration) -> Self {
        let owner = Instance::in_memory().start().await.unwrap();
        let relay = Instance::in_memory().beside(&owner).start().await.unwrap();
        let owned = owner.placement::<u8, ()>("items", Policy::new()).await.unwrap();
        let relayed = relay.placement::<u8, ()>("items", Policy::new()).await.unwrap();
        let handlers = owned.handlers::<()>();
        let served = handlers.layer("api", |_| Some(1)).wrap(routes.clone());
        let relaying = relayed.handlers::<()>().layer("api", |_| Some(1)).wrap(routes);
        let clock = owner.clock().clone();
        let serving = owned.serve(move |assignment| {
            let handlers = handlers.clone();
            let clock = clock.clone();
            async move {
                let grant = assignment.acquire().await;
                clock.sleep(delay).await;
                handlers.attach(&grant, ());
                Ok(())
            }
        });
        owned.insert(&1, &()).await.unwrap();
        Self { owner, relaying, _kept: (relay, served, serving) }
    }

    async fn call(&mut self, timeout: &str) -> Body {
        let request = Request::post("/shop.Shop/Call").header("content-type", "application/grpc");
        let request = request.header("grpc-timeout", timeout).body(Body::empty()).unwrap();
        Body::new(self.relaying.call(request).await.unwrap().into_body())
    }
}

#[tokio::test(start_paused = true)]
async fn the_wait_for_an_owner_is_deducted_from_the_timeout() {
    let echo = async |request: Request<Body>| {
        request.headers()["grpc-timeout"].to_str().unwrap().to_owned()
    };
    let routes = Router::new().route("/shop.Shop/Call", post(echo));
    let mut pair = Pair::start(routes, Duration::from_secs(8)).await;
    let seen = to_bytes(pair.call("10S").await, 99).await.unwrap();
    let seen = str::from_utf8(&seen).unwrap();
    let micros: u64 = seen.strip_suffix('u').expect(seen).parse().unwrap();
    // The clock is simulated.
    assert!((1_000_000..=2_000_000).contains(&micros), "{seen}");
}

#[tokio::test(start_paused = true)]
async fn a_stream_whose_owner_dies_ends_as_unavailable() {
    let endless = async || {
        let first = stream::iter([Ok::<_, std::io::Error>(&[0_u8; 5][..])]);
        let body = Body::from_stream(first.chain(stream::pending()));
        Response::builder().header("content-type", "application/grpc").body(body).unwrap()
    };
    let routes = Router::new().route("/shop.Shop/Call", post(endless));
    let mut pair = Pair::start(routes, Duration::ZERO).await;
    let mut body = pair.call("1H").await;
    pair.owner.kill().await;
    let mut next = async || poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await;
    assert!(next().await.unwrap().unwrap().is_data());
    assert_eq!(next().await.unwrap().unwrap().into_trailers().unwrap()["grpc-status"], "14");
    assert!(next().await.is_none());
}
