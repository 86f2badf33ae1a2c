//! Triggers and stalls, in virtual time.

use super::STALL_WARNING;
use crate::testing::{LIMIT, World};
use crate::{Context, Error, Next, Reconciler, Running, Triggers, Watch};
use futures::{StreamExt, stream};
use quorate_seams::sync::Mutex;
use quorate_seams::{Clock, timeout};
use quorate_types::ObjectKey;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tracing::subscriber::{DefaultGuard, set_default};

/// Opens these streams one after another. Its calls never end.
struct Hanging(Mutex<Vec<Triggers>>);

#[quorate_macros::async_impl]
impl Reconciler for Hanging {
    fn name(&self) -> &'static str {
        "hanging"
    }

    fn watches(&self) -> Vec<Watch> {
        Vec::new()
    }

    async fn reconcile(&self, _: &Context, _: &ObjectKey) -> Result<Next, Error> {
        std::future::pending().await
    }

    fn reconcile_on(&self, _: &Context) -> Result<Triggers, Error> {
        Ok(self.0.lock().remove(0))
    }
}

#[derive(Clone, Default)]
struct Log(Arc<Mutex<String>>);

impl io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().push_str(&String::from_utf8_lossy(bytes));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Log {
    fn capture() -> (Self, DefaultGuard) {
        let log = Self::default();
        let writer = log.clone();
        let subscriber = tracing_subscriber::fmt().with_ansi(false);
        (log, set_default(subscriber.with_writer(move || writer.clone()).finish()))
    }

    fn count(&self, text: &str) -> usize {
        self.0.lock().matches(text).count()
    }
}

fn start(world: &World, workers: usize, streams: Vec<Triggers>) -> Running {
    world.runtime().workers(workers).reconciler(Arc::new(Hanging(Mutex::new(streams)))).start()
}

/// Waits until something sleeps, and returns for how long.
async fn next_sleep(world: &World) -> Duration {
    let asleep = async {
        loop {
            match world.clock.next_deadline() {
                Some(deadline) => return deadline - world.clock.now(),
                None => tokio::task::yield_now().await,
            }
        }
    };
    timeout(&*world.real, LIMIT, asleep).await.expect("a sleeper")
}

fn key_then_error() -> Triggers {
    stream::iter([Ok(ObjectKey::cluster("a")), Err(Error::failed("broken"))]).boxed()
}

#[tokio::test]
async fn a_panic_of_the_triggers_is_logged_and_they_are_opened_again() {
    let (world, (log, _guard)) = (World::new().await, Log::capture());
    let panicking: Triggers = stream::poll_fn(|_| panic!("no keys")).boxed();
    let _running = start(&world, 2, vec![panicking, key_then_error()]);
    world.clock.advance(next_sleep(&world).await);
    assert_eq!(log.count(r#"reconcile_on panicked reconciler="hanging" panic="no keys""#), 1);
    next_sleep(&world).await;
    assert_eq!(log.count("reconcile_on failed"), 1);
}

#[tokio::test]
async fn the_back_off_of_triggers_is_reset_by_time_and_not_by_keys() {
    let (world, (log, _guard)) = (World::new().await, Log::capture());
    let lasting = stream::once(std::future::ready(world.clock.clone()))
        .then(|clock| clock.sleep(Duration::from_secs(60)))
        .flat_map(|()| key_then_error());
    let streams = std::iter::repeat_with(key_then_error).take(4).chain([lasting.boxed()]);
    let _running = start(&world, 2, streams.collect());
    // The fifth sleep is that of the stream which lasts.
    for most in [1, 2, 4, 8, 60, 1].map(Duration::from_secs) {
        let sleep = next_sleep(&world).await;
        assert!((most / 2..=most).contains(&sleep), "{sleep:?} instead of {most:?}");
        world.clock.advance(sleep);
    }
    assert_eq!(log.count("reconcile_on failed"), 5);
}

#[tokio::test]
async fn a_stall_is_logged_every_minute_while_keys_wait() {
    let (world, (log, _guard)) = (World::new().await, Log::capture());
    for (keys, warnings) in [(1, 0), (3, 2)] {
        let (sent, all_sent) = tokio::sync::oneshot::channel::<()>();
        let keys = (0..keys).map(move |number| {
            // Dropped when the stream ends.
            let _sent = &sent;
            Ok(ObjectKey::cluster(format!("key-{number}")))
        });
        let running = start(&world, 1, vec![stream::iter(keys).boxed()]);
        timeout(&*world.real, LIMIT, all_sent).await.expect("the last key").unwrap_err();
        for _ in 0..2 {
            assert_eq!(next_sleep(&world).await, STALL_WARNING);
            world.clock.advance(STALL_WARNING);
        }
        next_sleep(&world).await;
        assert_eq!(log.count("no reconcile has ended for a minute"), warnings);
        assert_eq!(log.count(r#"reconciler="hanging" workers=1 waiting=2"#), warnings);
        running.stop().await;
    }
}
