//! Instances that call each other in tokio's paused time, behind firewalls that can reject.

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use quorate_placement::unstable::{Dispatch, MemoryTransport, Transport, TransportError};
use quorate_placement::{
    Handlers, InstanceInfo, Method, Options, Owned, Placement, Policy, Registration, Serving,
};
use quorate_seams::sync::Mutex;
use quorate_seams::{RuntimeClock, SharedClock};
use quorate_store::{MemoryStore, SharedStore};
use std::any::Any;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Waits for a time, and answers with the name of the instance.
pub(crate) const WHO: Method<Duration, String> = Method::new("who");
pub(crate) const LEASE: Duration = Duration::from_secs(10);

pub(crate) struct Callers {
    pub(crate) clock: SharedClock,
    pub(crate) store: SharedStore,
    pub(crate) network: Arc<Network>,
    /// The instances on which a call of [`WHO`] has begun.
    pub(crate) begun: Arc<Mutex<Vec<String>>>,
}

pub(crate) struct Caller {
    pub(crate) instance: Registration,
    pub(crate) shards: Placement<u32, ()>,
    pub(crate) handlers: Handlers<u32, String>,
    name: String,
}

#[derive(Debug, Default)]
pub(crate) struct Network {
    inner: MemoryTransport,
    /// The address whose connections are reset and refused.
    pub(crate) rejected: watch::Sender<Option<String>>,
}

impl Transport for Network {
    fn send(
        &self,
        address: &str,
        request: Bytes,
    ) -> BoxStream<'static, Result<Bytes, TransportError>> {
        let wanted = Some(address.to_owned());
        let mut rejected = self.rejected.subscribe();
        if *rejected.borrow() == wanted {
            return stream::iter([Err(TransportError::Refused("rejected".into()))]).boxed();
        }
        let reset = async move { drop(rejected.wait_for(|it| *it == wanted).await) };
        self.inner.send(address, request).take_until(reset).boxed()
    }

    fn listen(&self, address: &str, dispatch: Dispatch) -> Box<dyn Any + Send + Sync> {
        self.inner.listen(address, dispatch)
    }
}

impl Callers {
    pub(crate) fn new() -> Self {
        let clock = RuntimeClock::shared();
        let store = MemoryStore::new(clock.clone());
        Self { clock, store, network: Arc::default(), begun: Arc::default() }
    }

    pub(crate) fn options(&self, name: &str) -> Options {
        let mut info = InstanceInfo::new(name);
        info.address = name.to_owned();
        Options::new(info)
            .lease(LEASE)
            .clock(self.clock.clone())
            .transport(Some(self.network.clone()))
    }

    pub(crate) async fn join(&self, name: &str, policy: Policy<()>) -> Caller {
        self.join_with(self.options(name), policy).await
    }

    pub(crate) async fn join_with(&self, options: Options, policy: Policy<()>) -> Caller {
        let instance = Registration::start(self.store.clone(), options).await.unwrap();
        let shards = instance.placement("shards", policy).await.unwrap();
        let clock = self.clock.clone();
        let begun = self.begun.clone();
        let handlers = shards.handlers().on(WHO, move |name: Owned<String>, time| {
            assert!(name.grant().is_valid());
            begun.lock().push(name.to_string());
            let pause = (!time.is_zero()).then(|| clock.sleep(time));
            async move {
                futures::future::OptionFuture::from(pause).await;
                Ok(name.to_string())
            }
        });
        Caller { name: instance.info().name, instance, shards, handlers }
    }

    /// An instance `a` that owns shard 0, and an instance `b` that does not serve.
    pub(crate) async fn owner_and_other(&self, policy: Policy<()>) -> (Caller, Serving, Caller) {
        let a = self.join("a", policy.clone()).await;
        let serving = a.serve();
        let b = self.join("b", policy).await;
        b.shards.insert(&0, &()).await.unwrap();
        self.until(|| a.shards.local::<String>(&0).is_some()).await;
        (a, serving, b)
    }

    /// Returns how long it took.
    pub(crate) async fn until(&self, condition: impl Fn() -> bool) -> Duration {
        let start = self.clock.now();
        while !condition() {
            assert!(self.clock.now() - start < 30 * LEASE, "the condition is never met");
            self.clock.sleep(Duration::from_millis(10)).await;
        }
        self.clock.now() - start
    }
}

impl Caller {
    pub(crate) fn serve(&self) -> Serving {
        let handlers = self.handlers.clone();
        let name = self.name.clone();
        self.shards.serve(move |assignment| {
            let handlers = handlers.clone();
            let name = name.clone();
            async move {
                handlers.attach(&assignment.acquire().await, name.clone());
                assignment.on_primary(move |role| {
                    handlers.attach(&role, format!("{name} as primary"));
                    async { Ok(()) }
                });
                Ok(())
            }
        })
    }

    pub(crate) async fn who(&self, shard: u32) -> String {
        self.shards.to(&shard).call(WHO, Duration::ZERO).await.unwrap()
    }
}
