//! Triggers, stalls and back-off, in virtual time.

use crate::testing::{
    LIMIT, World, child, child_kind, parent, parent_kind, reconciler, yield_times,
};
use crate::{Context, Error, Next, Reconciler, Running, Triggers, Watch};
use futures::{StreamExt, stream};
use quorate_resources::{Objects, Patch};
use quorate_seams::sync::Mutex;
use quorate_seams::{Clock, timeout};
use quorate_types::ObjectKey;
use quorate_workqueue::{STALL_WARNING, STUCK_AFTER};
use serde_json::json;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;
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
    world.run_until("a sleeper", || world.clock.next_deadline().is_some()).await;
    world.clock.next_deadline().unwrap() - world.clock.now()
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
    assert_eq!(log.count("reconciler hanging panicked in reconcile_on: no keys"), 1);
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

/// Does what the name of the parent says.
async fn follow_script(cx: Context, key: ObjectKey, handle: Objects) -> Result<Next, Error> {
    let note = json!({ "failed": cx.snapshot().revision().to_string() });
    let patch = Patch::Merge(json!({ "metadata": { "annotations": note }, "status": note }));
    match key.name.split('-').next() {
        Some("hang") => std::future::pending().await,
        Some("status") => cx.objects().patch_status(&parent_kind(), &key, &patch).await?,
        Some("handle") => handle.patch_status(&parent_kind(), &key, &patch).await?,
        Some("annotation") => cx.objects().patch(&parent_kind(), &key, &patch).await?,
        _ => return Ok(Next::Done),
    };
    if key.name.ends_with("-slowly") {
        // Its write arrives while it still runs.
        yield_times(20).await;
    }
    Err(Error::failed("over the rate limit"))
}

/// Starts a reconciler that does so, and returns a function that waits for its next call.
fn scripted(world: &World) -> (Running, impl AsyncFnMut() -> String + '_) {
    let (called, mut calls) = mpsc::unbounded_channel();
    let watches = vec![Watch::own(parent_kind()), Watch::owned(child_kind(), parent_kind())];
    let handle = world.objects.clone();
    let reconciler = reconciler("scripted", watches, move |cx, key| {
        called.send(key.name.clone()).unwrap();
        follow_script(cx, key, handle.clone())
    });
    let next =
        async move || timeout(&*world.real, LIMIT, calls.recv()).await.flatten().expect("a call");
    (world.runtime().reconciler(reconciler).start(), next)
}

#[tokio::test]
async fn a_failure_that_is_written_down_backs_off_until_somebody_else_writes() {
    for name in ["status", "status-slowly", "handle", "handle-slowly", "annotation"] {
        let world = World::new().await;
        let (_running, mut next_call) = scripted(&world);
        let key = world.create(parent(name, 1)).await.key();
        assert_eq!(next_call().await, name);
        for marker in ["first", "second"] {
            let back_off = next_sleep(&world).await;
            world.create(parent(marker, 0)).await;
            assert_eq!(next_call().await, marker);
            world.clock.advance(back_off);
            assert_eq!(next_call().await, name);
        }
        next_sleep(&world).await;
        let patch = Patch::Merge(json!({ "status": { "approved": true } }));
        world.objects.patch_status(&parent_kind(), &key, &patch).await.unwrap();
        assert_eq!(next_call().await, name);
    }
}

#[tokio::test]
async fn calls_that_hang_leave_their_workers_to_other_keys() {
    let world = World::new().await;
    let (_running, mut next_call) = scripted(&world);
    for number in 0..8 {
        world.create(parent(&format!("hang-{number}"), 0)).await;
        next_call().await;
    }
    world.create(parent("healthy", 0)).await;
    assert_eq!(next_sleep(&world).await, STUCK_AFTER);
    world.clock.advance(STUCK_AFTER);
    assert_eq!(next_call().await, "healthy");
}

#[tokio::test]
async fn a_child_wakes_all_its_owners() {
    let world = World::new().await;
    let (_running, mut next_call) = scripted(&world);
    let mut shared = child("shared", None);
    for name in ["a", "b"] {
        let mut owner = world.create(parent(name, 0)).await.owner_reference();
        owner.controller = name == "a";
        shared.metadata.owner_references.push(owner);
        assert_eq!(next_call().await, name);
    }
    world.create(shared).await;
    assert_eq!([next_call().await, next_call().await], ["a", "b"]);
}

/// Applies an annotation to each parent, and reports how many that has then. Its mapping panics at first.
fn annotating(name: &'static str, counted: mpsc::UnboundedSender<usize>) -> Arc<dyn Reconciler> {
    let has_panicked = AtomicBool::new(false);
    let watch = Watch::map(parent_kind(), move |_, change| {
        assert!(has_panicked.swap(true, Ordering::Relaxed), "not yet");
        Vec::from_iter(change.old.is_none().then(|| change.key.clone()))
    });
    reconciler("annotating", vec![watch], move |cx, key| {
        let (counted, mut object) = (counted.clone(), parent(&key.name, 0));
        object.metadata.annotations.insert(name.to_owned(), String::new());
        async move {
            cx.apply(object).await?;
            let applied = cx.objects().get(&parent_kind(), &key).await?;
            counted.send(applied.metadata.annotations.len()).unwrap();
            Ok(Next::Done)
        }
    })
}

#[tokio::test]
async fn mappings_that_panic_are_retried_and_namesakes_keep_their_fields() {
    let (world, (log, _guard)) = (World::new().await, Log::capture());
    let (counted, mut counts) = mpsc::unbounded_channel();
    let [a, b] = ["a", "b"].map(|name| annotating(name, counted.clone()));
    let _running = world.runtime().reconciler(a).reconciler(b).start();
    world.create(parent("shared", 0)).await;
    let both = async {
        while counts.len() < 2 {
            world.clock.advance(Duration::from_millis(10));
            tokio::task::yield_now().await;
        }
        counts.recv().await.max(counts.recv().await)
    };
    assert_eq!(timeout(&*world.real, LIMIT, both).await.flatten(), Some(2));
    assert_eq!((log.count("two reconcilers have one name"), log.count("not yet")), (1, 2));
}
