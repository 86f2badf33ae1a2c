//! Calls between ports.

use bytes::Bytes;
use futures::future::{BoxFuture, join_all};
use futures::{StreamExt, stream};
use quorate_embedded::remote::{
    CallError, CallErrorKind, Network, Port, Registration, Replies, Secret,
};
use quorate_seams::{Clock, ManualClock, Monotonic, Seams, SystemClock, WallTime, unused_loopback};
use quorate_test_support::{eventually, soon};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

struct Instance {
    port: Arc<Port>,
    _services: [Registration; 2],
}

impl Instance {
    async fn start(secret: &Secret) -> Self {
        Self::at("127.0.0.1:0", secret, &Seams::system()).await
    }

    async fn at(address: &str, secret: &Secret, seams: &Seams) -> Self {
        let port = Port::bind(address, secret, seams).await.unwrap();
        let echo = port.services().insert_unary("echo", std::future::ready);
        let hold = port
            .services()
            .insert("hold", |request| stream::iter([request]).chain(stream::pending()).boxed());
        Self { port, _services: [echo, hold] }
    }

    fn call(&self, to: &Self, service: &str, request: impl Into<Bytes>) -> Replies {
        self.port.call(&to.port.local_addr().to_string(), service, request.into())
    }

    async fn echo(&self, to: &Self) -> Result<Bytes, CallError> {
        soon(self.call(to, "echo", "hello").next()).await.unwrap()
    }

    /// A call that has been answered and stays open.
    async fn hold(&self, to: &Self) -> Replies {
        let mut replies = self.call(to, "hold", "");
        soon(replies.next()).await.unwrap().unwrap();
        replies
    }
}

async fn failure(mut replies: Replies) -> CallErrorKind {
    soon(replies.next()).await.unwrap().unwrap_err().kind()
}

#[tokio::test]
async fn instances_talk_exactly_if_they_have_a_secret_in_common() {
    let secrets: [_; 3] = std::array::from_fn(|_| Secret::generate());
    let mut instances = Vec::new();
    for held in [&[0][..], &[1], &[0, 1], &[1, 0], &[2, 1]] {
        let secret = held.iter().map(|at| secrets[*at].clone()).reduce(Secret::and).unwrap();
        instances.push((held, Instance::start(&secret).await));
    }
    for (own, caller) in &instances {
        for (theirs, callee) in &instances {
            let answer = caller.echo(callee).await;
            if own.iter().any(|at| theirs.contains(at)) {
                assert_eq!(answer.unwrap(), "hello");
            } else {
                let error = answer.unwrap_err();
                assert_eq!(error.kind(), CallErrorKind::WrongSecret, "{error}");
                assert!(error.to_string().contains("it has another secret"), "{error}");
            }
        }
    }
}

#[tokio::test]
async fn withdrawing_a_secret_ends_its_connections_in_both_directions() {
    let old = Secret::generate();
    let new = Secret::generate();
    let rotating = Instance::start(&old).await;
    let former = Instance::start(&old).await;
    let incoming = former.hold(&rotating).await;
    let outgoing = rotating.hold(&former).await;
    rotating.port.set_secret(&new.clone().and(old)).unwrap();
    former.echo(&rotating).await.unwrap();
    rotating.port.set_secret(&new).unwrap();
    assert_eq!(failure(incoming).await, CallErrorKind::Lost);
    assert_eq!(failure(outgoing).await, CallErrorKind::Lost);
    eventually("the old secret is named", async || {
        former.echo(&rotating).await.unwrap_err().kind() == CallErrorKind::WrongSecret
    })
    .await;
    rotating.echo(&Instance::start(&new).await).await.unwrap();
}

/// The clock of a machine that starts in 1970.
#[derive(Debug)]
struct Unset(Arc<ManualClock>);

impl Clock for Unset {
    fn now(&self) -> Monotonic {
        self.0.now()
    }

    fn wall(&self) -> WallTime {
        WallTime(self.now().0)
    }

    fn sleep_until(&self, deadline: Monotonic) -> BoxFuture<'static, ()> {
        self.0.sleep_until(deadline)
    }
}

#[tokio::test]
async fn both_ends_refuse_an_expired_certificate_until_it_is_renewed() {
    let secret = Secret::generate();
    let clock = ManualClock::new();
    let seams = Seams { clock: Arc::new(Unset(Arc::clone(&clock))), ..Seams::system() };
    let late = Instance::at("127.0.0.1:0", &secret, &seams).await;
    let other = Instance::start(&secret).await;
    let error = other.echo(&late).await.unwrap_err();
    assert!(error.to_string().contains("certificate expired"), "{error}");
    late.echo(&other).await.unwrap_err();
    clock.advance(SystemClock::shared().wall().0 - Duration::from_hours(300 * 24));
    eventually("it is accepted as a server", async || other.echo(&late).await).await;
    eventually("it is accepted as a client", async || late.echo(&other).await).await;
}

#[tokio::test]
async fn errors_say_whether_a_request_may_have_arrived() {
    let secret = Secret::generate();
    let address = unused_loopback(1).unwrap()[0].to_string();
    let caller = Instance::start(&secret).await;
    assert_eq!(
        failure(caller.port.call(&address, "echo", Bytes::new())).await,
        CallErrorKind::Unreachable
    );
    let callee = Instance::at(&address, &secret, &Seams::system()).await;
    assert_eq!(failure(caller.call(&callee, "other", "")).await, CallErrorKind::NoService);
    let held = caller.hold(&callee).await;
    soon(callee.port.close()).await;
    let successor = Instance::at(&address, &secret, &Seams::system()).await;
    assert_eq!(failure(held).await, CallErrorKind::Lost);
    eventually("the caller reconnects", async || caller.echo(&successor).await).await;
}

#[tokio::test]
async fn unread_replies_stop_their_service_and_no_other_call() {
    const READERS: usize = 40;
    const REPLY_BYTES: usize = 8 << 10;
    let instance = Instance::start(&Secret::generate()).await;
    let sent = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&sent);
    let _flood = instance.port.services().insert("flood", move |request| {
        let counter = Arc::clone(&counter);
        stream::repeat(request)
            .take(1000)
            .inspect(move |reply| {
                counter.fetch_add(reply.len(), Ordering::Relaxed);
            })
            .boxed()
    });
    let mut unread = Vec::new();
    for _ in 0..READERS {
        let mut replies = instance.call(&instance, "flood", vec![0; REPLY_BYTES]);
        soon(replies.next()).await.unwrap().unwrap();
        unread.push(replies);
    }
    eventually("the windows are full", async || sent.load(Ordering::Relaxed) >= READERS << 18)
        .await;
    let large = Bytes::from(vec![7; 5 << 20]);
    assert!(
        soon(instance.call(&instance, "echo", large.clone()).next()).await.unwrap().unwrap()
            == large
    );
    assert!(sent.load(Ordering::Relaxed) < READERS << 20);
    assert_eq!(soon(unread.remove(0).map(Result::unwrap).count()).await, 999);
    drop(unread);
    eventually("the service's calls are cancelled", async || Arc::strong_count(&sent) == 2).await;
}

#[tokio::test]
async fn a_connection_survives_thousands_of_finished_and_cancelled_calls() {
    let instance = Instance::start(&Secret::generate()).await;
    let held = instance.hold(&instance).await;
    for _ in 0..3 {
        join_all((0..1000).map(|_| async {
            drop(instance.hold(&instance).await);
            instance.echo(&instance).await.unwrap();
        }))
        .await;
    }
    drop(instance._services);
    assert_eq!(soon(held.count()).await, 0, "the call ends with its service, not with an error");
}
