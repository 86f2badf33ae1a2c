use super::*;
use crate::testing::{
    Child, LIMIT, Parent, World, child, child_kind, parent, parent_kind, reconciler, yield_times,
};
use crate::{Context, Error, Next, Watch};
use quorate_macros::async_impl;
use quorate_resources::Change;
use quorate_seams::sync::Mutex;
use quorate_seams::{Clock, Monotonic, timeout};
use quorate_store::MemoryStore;
use quorate_types::ObjectKey;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// Creates as many children as a parent wants. Their names are random, so a stale snapshot leads to too many.
fn breeder(passes: Arc<AtomicUsize>) -> Arc<dyn Reconciler> {
    let watches = vec![Watch::own(parent_kind()), Watch::owned(child_kind(), parent_kind())];
    reconciler("breeder", watches, move |cx, key| {
        passes.fetch_add(1, Ordering::SeqCst);
        breed(cx, key)
    })
}

async fn breed(cx: Context, key: ObjectKey) -> Result<Next, Error> {
    let Some(parent) = cx.snapshot().get::<Parent>(&key) else { return Ok(Next::Done) };
    let uid = parent.object.metadata.uid.clone().unwrap();
    let children = cx.snapshot().owned_by::<Child>(&uid);
    let missing = parent.spec.children.saturating_sub(children.len());
    // One at a time and without a transaction: each call must see the write of the one before.
    if missing > 0 {
        let name = format!("{}-{:016x}", key.name, cx.objects().seams().random.next_u64());
        cx.objects().create(child(&name, Some(&parent.object))).await?;
        return Ok(Next::After(Duration::ZERO));
    }
    Ok(Next::Done)
}

fn children(snapshot: &crate::Snapshot) -> usize {
    snapshot.objects(&child_kind()).count()
}

#[tokio::test]
async fn a_reconciler_that_counts_its_children_never_makes_one_too_many() {
    let world = World::new().await;
    let passes = Arc::new(AtomicUsize::new(0));
    let running = world.runtime().reconciler(breeder(passes.clone())).start();
    for round in 0..5 {
        world.create(parent(&format!("p{round}"), 20)).await;
    }
    world.until("100 children", |snapshot| (children(snapshot) >= 100).then_some(())).await;
    running.stop().await;
    let all = world.objects.list(&child_kind(), None, &Default::default()).await.unwrap();
    assert_eq!(all.items.len(), 100);
    assert!(passes.load(Ordering::SeqCst) >= 105);
}

#[tokio::test]
async fn a_write_whose_answer_was_lost_is_seen_by_the_next_pass() {
    let world = World::new().await;
    world.create(parent("p", 6)).await;
    for _ in 0..4 {
        world.store.fail_next_after_applying(quorate_store::Error::Timeout);
    }
    let running = world.runtime().reconciler(breeder(Arc::default())).start();
    let six = || {
        // The back-off after each lost response is virtual time.
        world.clock.advance(Duration::from_millis(10));
        children(&world.cache.snapshot()) >= 6
    };
    world.run_until("six children", six).await;
    running.stop().await;
    let all = world.objects.list(&child_kind(), None, &Default::default()).await.unwrap();
    assert_eq!(all.items.len(), 6);
}

#[tokio::test]
async fn existing_objects_are_reconciled_on_gaining_leadership() {
    let world = World::new().await;
    world.create(parent("p", 2)).await;
    let _running = world.runtime().reconciler(breeder(Arc::default())).start();
    world.until("two children", |snapshot| (children(snapshot) == 2).then_some(())).await;
}

#[tokio::test]
async fn all_reconcilers_see_existing_and_new_objects() {
    let world = World::new().await;
    for number in 0..600 {
        world.create(parent(&format!("p{number}"), 0)).await;
    }
    // It lists them, more than are decoded or looked at in one go.
    let cache = Cache::start(world.objects.clone()).await.unwrap();
    let probes = [Arc::new(Probe::default()), Arc::new(Probe::default())];
    let reconcilers = probes.clone().map(|probe| -> Arc<dyn Reconciler> { probe });
    let runtime = Runtime::builder(world.objects.clone(), cache).reconcilers(reconcilers);
    let _running = runtime.start();
    world.create(parent("late", 0)).await;
    for probe in &probes {
        probe.reach(&world, 601).await;
        let passes = probe.passes.lock();
        let keys: BTreeSet<&ObjectKey> = passes.iter().map(|(key, _)| key).collect();
        assert_eq!((keys.len(), passes.len()), (601, 601), "each of them once");
    }
}

/// Computes until the test lets it go.
#[derive(Debug)]
struct Busy {
    gate: Mutex<std::sync::mpsc::Receiver<()>>,
    steps: Mutex<Vec<&'static str>>,
    may_block: bool,
}

impl Busy {
    fn note(&self, step: &'static str) {
        self.steps.lock().push(step);
    }

    async fn reach(&self, world: &World, steps: usize) -> Vec<&'static str> {
        world.run_until("it goes on", || self.steps.lock().len() >= steps).await;
        self.steps.lock().clone()
    }
}

#[async_impl]
impl Reconciler for Busy {
    fn name(&self) -> &'static str {
        "busy"
    }

    fn watches(&self) -> Vec<Watch> {
        self.note("starts");
        vec![Watch::own(parent_kind())]
    }

    fn may_block(&self) -> bool {
        self.may_block
    }

    async fn reconcile(&self, _: &Context, _: &ObjectKey) -> Result<Next, Error> {
        self.note("computes");
        // An error means that the test has dropped the other end.
        let _ = tokio::task::block_in_place(|| self.gate.lock().recv());
        self.note("has computed");
        Ok(Next::Done)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn reconcilers_start_anew_only_when_their_former_calls_have_ended() {
    for may_block in [false, true] {
        starts_anew_after_its_call(may_block).await;
    }
}

async fn starts_anew_after_its_call(may_block: bool) {
    let world = World::new().await;
    world.create(parent("p", 0)).await;
    let (open, gate) = std::sync::mpsc::channel();
    let busy = Arc::new(Busy { gate: Mutex::new(gate), steps: Mutex::default(), may_block });
    let _running = world.runtime().reconciler(busy.clone()).start();
    busy.reach(&world, 2).await;
    let other = Arc::new(Probe::default());
    let _others = world.runtime().reconciler(other.clone()).start();
    other.reach(&world, 1).await;
    world.store.set_leadership(None, Term(2));
    world.store.set_leadership(Some(MemoryStore::MEMBER), Term(3));
    // The reconciler that is not computing has started anew.
    other.reach(&world, 2).await;
    drop(open);
    let steps = busy.reach(&world, 4).await;
    assert_eq!(steps[..4], ["starts", "computes", "has computed", "starts"]);
}

#[tokio::test]
async fn without_reconcilers_a_runtime_is_active_all_the_same() {
    let world = World::new().await;
    let running = world.runtime().start();
    let mut active = running.active();
    timeout(&*world.real, LIMIT, active.wait_for(|active| *active))
        .await
        .expect("it leads")
        .unwrap();
    yield_times(50).await;
    assert!(*active.borrow());
    running.stop().await;
    assert!(!*active.borrow());
}

/// Records its calls. Each waits until the test gives it a result.
#[derive(Debug, Default)]
struct Probe {
    active: Mutex<BTreeSet<ObjectKey>>,
    overlaps: AtomicUsize,
    passes: Mutex<Vec<(ObjectKey, Monotonic)>>,
    answer: Mutex<Answer>,
}

#[derive(Clone, Copy, Debug, Default)]
enum Answer {
    #[default]
    Done,
    After(Duration),
    Fail,
    Panic,
}

impl Probe {
    fn passes(&self) -> usize {
        self.passes.lock().len()
    }

    fn say(&self, answer: Answer) {
        *self.answer.lock() = answer;
    }

    fn times(&self) -> Vec<Monotonic> {
        self.passes.lock().iter().map(|(_, at)| *at).collect()
    }

    /// Lets the runtime run until this number of calls has been made.
    async fn reach(&self, world: &World, passes: usize) {
        world.run_until(&format!("{passes} passes"), || self.passes() >= passes).await;
    }
}

#[async_impl]
impl Reconciler for Probe {
    fn name(&self) -> &'static str {
        "probe"
    }

    fn watches(&self) -> Vec<Watch> {
        vec![Watch::own(parent_kind())]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        if !self.active.lock().insert(key.clone()) {
            self.overlaps.fetch_add(1, Ordering::SeqCst);
        }
        yield_times(5).await;
        self.active.lock().remove(key);
        self.passes.lock().push((key.clone(), cx.clock().now()));
        let answer = *self.answer.lock();
        match answer {
            Answer::Done => Ok(Next::Done),
            Answer::After(delay) => Ok(Next::After(delay)),
            Answer::Fail => Err(Error::failed("as told")),
            Answer::Panic => panic!("as told"),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_never_runs_twice_at_once() {
    let world = World::new().await;
    let probe = Arc::new(Probe::default());
    let _running = world.runtime().workers(4).reconciler(probe.clone()).start();
    for name in ["a", "b"] {
        world.create(parent(name, 0)).await;
    }
    for round in 0..40 {
        for name in ["a", "b"] {
            let mut object = parent(name, round);
            object.metadata.labels.insert("round".into(), format!("r{round}"));
            world.objects.update(object).await.unwrap();
            tokio::task::yield_now().await;
        }
    }
    probe.reach(&world, 2).await;
    assert_eq!(probe.overlaps.load(Ordering::SeqCst), 0);
}

/// Starts a probe that gives this answer, and creates a parent for it.
async fn probed(name: &str, answer: Answer) -> (World, Arc<Probe>, Running) {
    let world = World::new().await;
    let probe = Arc::new(Probe::default());
    probe.say(answer);
    let running = world.runtime().reconciler(probe.clone()).start();
    world.create(parent(name, 0)).await;
    (world, probe, running)
}

/// Waits until something sleeps on the manual clock, then advances the clock to its deadline.
async fn leap(world: &World, at_least: Monotonic) {
    world.run_until("someone sleeps", || world.clock.next_deadline() >= Some(at_least)).await;
    world.clock.advance(world.clock.next_deadline().unwrap() - world.clock.now());
}

#[tokio::test]
async fn failures_are_retried_ever_more_slowly() {
    let (world, probe, _running) = probed("a", Answer::Fail).await;
    for pass in 1..=8 {
        probe.reach(&world, pass).await;
        if pass < 8 {
            leap(&world, world.clock.now() + Duration::from_nanos(1)).await;
        }
    }
    let times = probe.times();
    for (failures, pair) in (1..).zip(times.windows(2)) {
        let (waited, ceiling) = (pair[1] - pair[0], Backoff::default().ceiling(failures));
        assert!(waited >= ceiling / 2 && waited <= ceiling, "{waited:?} after {failures}");
    }
}

#[tokio::test]
async fn a_change_does_not_wait_for_the_back_off() {
    let (world, probe, _running) = probed("a", Answer::Fail).await;
    probe.reach(&world, 1).await;
    probe.say(Answer::Done);
    let mut object = parent("a", 1);
    object.metadata.labels.insert("x".into(), "y".into());
    world.objects.update(object).await.unwrap();
    probe.reach(&world, 2).await;
    assert_eq!(world.clock.now(), Monotonic::default(), "no time has passed");
}

#[tokio::test]
async fn a_pass_is_repeated_after_the_time_it_asks_for() {
    let day = Duration::from_secs(86_400);
    let (world, probe, _running) = probed("a", Answer::After(day)).await;
    for pass in 1..=3 {
        probe.reach(&world, pass).await;
        if pass < 3 {
            leap(&world, world.clock.now() + day).await;
        }
    }
    let times = probe.times();
    assert!(times.windows(2).all(|pair| pair[1] - pair[0] == day), "{times:?}");
}

#[tokio::test]
async fn a_panic_ends_one_pass_and_no_more_and_is_counted() {
    let (world, probe, running) = probed("a", Answer::Panic).await;
    probe.reach(&world, 1).await;
    probe.say(Answer::Done);
    world.create(parent("b", 0)).await;
    probe.reach(&world, 2).await;
    assert_eq!(probe.passes.lock()[1].0, ObjectKey::cluster("b"));
    leap(&world, Monotonic::default()).await;
    probe.reach(&world, 3).await;
    assert_eq!(probe.passes.lock()[2].0, ObjectKey::cluster("a"), "it is tried again");
    let three = "time_seconds_count{controller=\"probe\"} 3\n";
    world.run_until(three, || running.metrics().to_string().contains(three)).await;
    let page = running.metrics().to_string();
    for line in [
        "controller_runtime_reconcile_total{controller=\"probe\",result=\"success\"} 2",
        "controller_runtime_reconcile_total{controller=\"probe\",result=\"error\"} 1",
        "controller_runtime_reconcile_errors_total{controller=\"probe\"} 1",
        "controller_runtime_reconcile_panics_total{controller=\"probe\"} 1",
        "controller_runtime_reconcile_time_seconds_count{controller=\"probe\"} 3",
        "controller_runtime_active_workers{controller=\"probe\"} 0",
        "workqueue_depth{controller=\"probe\",name=\"probe\"} 0",
    ] {
        assert!(page.lines().any(|own| own == line), "{line} is not in:\n{page}");
    }
}

#[tokio::test]
async fn metrics_show_for_how_long_calls_have_been_running() {
    let world = World::new().await;
    let hangs = reconciler("hangs", vec![Watch::own(parent_kind())], |_, _| {
        std::future::pending::<Result<Next, Error>>()
    });
    let running = world.runtime().reconciler(hangs).start();
    let metrics = running.metrics();
    let shows = |name: &str, value: u32| {
        let line = format!("\nworkqueue_{name}{{controller=\"hangs\",name=\"hangs\"}} {value}\n");
        metrics.to_string().contains(&line)
    };
    for (name, calls) in [("a", 1), ("b", 2)] {
        world.create(parent(name, 0)).await;
        let active = format!("active_workers{{controller=\"hangs\"}} {calls}\n");
        world.run_until(&active, || metrics.to_string().contains(&active)).await;
        world.clock.advance(Duration::from_secs(2));
    }
    assert!(shows("adds_total", 2) && shows("queue_duration_seconds_count", 2), "{metrics}");
    assert!(shows("longest_running_processor_seconds", 4), "{metrics}");
    assert!(shows("unfinished_work_seconds", 6), "{metrics}");
    running.stop().await;
    world.run_until("the calls are dropped", || shows("unfinished_work_seconds", 0)).await;
}

#[tokio::test]
async fn a_hot_loop_is_throttled_and_counted_without_delaying_other_keys() {
    let (world, probe, running) = probed("busy", Answer::After(Duration::ZERO)).await;
    // The clock stands still, so the loop would never end.
    let counted = async {
        let line = "quorate_reconcile_loops_total{controller=\"probe\"} 1";
        while !running.metrics().to_string().lines().any(|own| own == line) {
            yield_times(100).await;
        }
    };
    timeout(&*world.real, LIMIT, counted).await.expect("the loop is counted");
    let before = probe.passes();
    probe.say(Answer::Done);
    world.create(parent("calm", 0)).await;
    probe.reach(&world, before + 1).await;
    let last = probe.passes.lock().last().unwrap().0.clone();
    assert_eq!((probe.passes(), last), (before + 1, ObjectKey::cluster("calm")));
    leap(&world, Monotonic::default()).await;
    probe.reach(&world, before + 2).await;
}

/// A reconciler that sends the key and the context of each call to the test. Its calls never end.
fn held(watch: Watch) -> (Arc<dyn Reconciler>, mpsc::UnboundedReceiver<(ObjectKey, Context)>) {
    let (called, calls) = mpsc::unbounded_channel();
    let reconcile = move |cx, key| {
        called.send((key, cx)).unwrap();
        std::future::pending()
    };
    (reconciler("held", vec![watch], reconcile), calls)
}

#[tokio::test]
async fn a_watch_that_panics_skips_one_change() {
    let world = World::new().await;
    world.create(parent("spider", 0)).await;
    let (squeamish, mut calls) = held(Watch::map(parent_kind(), |_, change| {
        assert_ne!(change.key.name, "spider");
        vec![change.key.clone()]
    }));
    let _running = world.runtime().reconciler(squeamish).start();
    world.create(parent("cat", 0)).await;
    let (key, _) = timeout(&*world.real, LIMIT, calls.recv()).await.flatten().expect("a pass");
    assert_eq!(key, ObjectKey::cluster("cat"));
}

#[tokio::test]
async fn nothing_sleeps_or_runs_while_nothing_happens() {
    let (world, probe, running) = probed("a", Answer::Done).await;
    probe.reach(&world, 1).await;
    yield_times(50).await;
    assert_eq!(world.clock.next_deadline(), None, "no timer is set");
    assert_eq!(running.queue_depths(), BTreeMap::from([("probe", 0)]));
}

#[tokio::test]
async fn a_reconciler_stops_where_leadership_is_lost_and_its_late_writes_are_refused() {
    let world = World::new().await;
    let (held, mut calls) = held(Watch::own(parent_kind()));
    let running = world.runtime().reconciler(held).start();
    world.create(parent("a", 0)).await;
    let (_, cx) = timeout(&*world.real, LIMIT, calls.recv()).await.expect("a pass begins").unwrap();
    // Another member is elected during the call.
    world.store.set_leadership(Some(quorate_types::MemberId(2)), Term(2));
    let late = cx.commit(vec![Change::Create(child("late", None))]).await;
    assert!(late.unwrap_err().is_fenced());
    world.create(parent("b", 0)).await;
    yield_times(200).await;
    assert!(calls.is_empty(), "nothing begins without leadership");
    // After the next election every object is reconciled again, and writes are accepted in the new term.
    world.store.set_leadership(Some(MemoryStore::MEMBER), Term(3));
    let (_, cx) =
        timeout(&*world.real, LIMIT, calls.recv()).await.expect("passes begin again").unwrap();
    cx.commit(vec![Change::Create(child("new", None))]).await.unwrap();
    running.stop().await;
    let all = world.objects.list(&child_kind(), None, &Default::default()).await.unwrap();
    let names: Vec<_> = all.items.iter().map(|object| object.metadata.name.as_str()).collect();
    assert_eq!(names, ["new"]);
}

#[tokio::test]
async fn a_conflict_leads_to_a_pass_with_a_newer_snapshot() {
    let world = World::new().await;
    let stale = world.create(parent("a", 1)).await;
    let mut newer = stale.clone();
    newer.metadata.labels.insert("x".into(), "y".into());
    world.objects.update(newer).await.unwrap();
    let cx = Context::new("test", world.cache.snapshot(), world.objects.clone());
    let mut lost = stale;
    lost.metadata.labels.insert("x".into(), "z".into());
    let error = cx.commit(vec![Change::Update { object: lost, old: None }]).await.unwrap_err();
    assert!(error.is_stale() && !error.is_fenced(), "{error}");
    assert!(cx.commit(Vec::new()).await.is_ok());
}
