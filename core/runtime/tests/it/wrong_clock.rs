//! Timers after a moment with a wrong clock.

use crate::notes::{Command, NOTES, Notes, client, write};
use futures::future::BoxFuture;
use quorate_runtime::codec::key;
use quorate_runtime::seams::{Clock, Monotonic, RuntimeClock, Seams, SharedClock, WallTime};
use quorate_runtime::store::{Op, RangeRequest, Txn};
use quorate_runtime::{Instance, State, StateMachine};
use std::io::{Read, Seek};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, SystemTime};
use tracing::subscriber::NoSubscriber;

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_hours(1);
const DAY: Duration = Duration::from_hours(24);
const ROOT: &str = "/quorate/machines/notes/";

#[derive(Debug)]
struct Settable {
    right: SharedClock,
    days_ahead: AtomicU32,
}

impl Clock for Settable {
    fn now(&self) -> Monotonic {
        self.right.now()
    }

    fn wall(&self) -> WallTime {
        WallTime(self.right.wall().0 + self.days_ahead.load(Ordering::SeqCst) * DAY)
    }

    fn sleep_until(&self, deadline: Monotonic) -> BoxFuture<'static, ()> {
        self.right.sleep_until(deadline)
    }
}

impl Settable {
    fn new() -> Arc<Self> {
        Arc::new(Self { right: RuntimeClock::shared(), days_ahead: AtomicU32::new(0) })
    }

    fn seams(self: &Arc<Self>) -> Seams {
        Seams { clock: self.clone(), ..Seams::system() }
    }

    async fn ahead_during<T>(&self, days: u32, work: impl Future<Output = T>) -> T {
        self.days_ahead.store(days, Ordering::SeqCst);
        let result = work.await;
        self.days_ahead.store(0, Ordering::SeqCst);
        result
    }
}

/// Writes a note that a timer removes.
async fn expire(instance: &Instance, id: u32, delay: Duration) {
    write(instance, id, "text").await;
    let notes = client(instance);
    notes.execute_once(notes.request_id(), Command::RemoveAfter(id, delay)).await.unwrap().unwrap();
}

async fn exists(instance: &Instance, id: u32) -> bool {
    client(instance).table(NOTES).get(&id).await.unwrap().is_some()
}

/// The metric of the only machine.
async fn days_ahead(instance: &Instance) -> f64 {
    let page = instance.metrics().await.unwrap();
    let line = page.lines().find(|line| line.starts_with("quorate_machine_time_ahead_seconds{"));
    line.unwrap().rsplit(' ').next().unwrap().parse::<f64>().unwrap() / DAY.as_secs_f64()
}

/// An instance in memory whose clock was ten years ahead for one command.
async fn after_a_jump() -> (Arc<Settable>, Instance) {
    let clock = Settable::new();
    let instance = Instance::in_memory().seams(clock.seams()).machine(Notes).start().await.unwrap();
    clock.ahead_during(3650, expire(&instance, 0, 30 * SECOND)).await;
    (clock, instance)
}

#[tokio::test(start_paused = true)]
async fn timers_fire_after_the_clock_was_years_ahead() {
    let (clock, instance) = after_a_jump().await;
    expire(&instance, 1, 30 * SECOND).await;
    expire(&instance, 2, 19 * HOUR).await;
    clock.sleep(30 * SECOND).await;
    assert!(exists(&instance, 1).await);
    clock.sleep(2 * SECOND).await;
    assert!(!exists(&instance, 0).await && !exists(&instance, 1).await);
    clock.sleep(20 * HOUR - 33 * SECOND).await;
    assert!(exists(&instance, 2).await);
    clock.sleep(2 * SECOND).await;
    assert!(!exists(&instance, 2).await);
}

#[tokio::test(start_paused = true)]
async fn the_time_goes_on_across_restarts_without_commands() {
    for uptime in [20 * SECOND, 600 * SECOND] {
        let (clock, mut instance) = after_a_jump().await;
        expire(&instance, 1, 19 * uptime - SECOND).await;
        for _ in 0..20 {
            assert!(exists(&instance, 1).await);
            clock.sleep(uptime).await;
            let next = Instance::in_memory().beside(&instance).machine(Notes);
            instance.shutdown().await.unwrap();
            instance = next.start().await.unwrap();
        }
        assert!(!exists(&instance, 1).await);
    }
}

#[tokio::test(start_paused = true)]
async fn instances_in_memory_agree_on_the_time() {
    let (clock, first) = after_a_jump().await;
    clock.sleep(HOUR + 50 * SECOND).await;
    let second = Instance::in_memory().beside(&first).machine(Notes).start().await.unwrap();
    for instance in [&second, &first, &second] {
        expire(instance, 1, 19 * SECOND).await;
        clock.sleep(19 * SECOND).await;
        assert!(exists(instance, 1).await);
        clock.sleep(2 * SECOND).await;
        assert!(!exists(instance, 1).await);
    }
}

/// Answers with the time, and has no timers.
struct Watch;

impl StateMachine for Watch {
    const NAME: &'static str = "watch";
    type Command = ();
    type Response = SystemTime;
    type Rejection = ();
    type Value = ();

    fn apply(&self, state: &mut State<'_>, (): ()) -> Result<SystemTime, ()> {
        Ok(state.now())
    }
}

#[tokio::test(start_paused = true)]
async fn the_difference_and_its_end_are_logged_and_exported() {
    let file = Arc::new(tempfile::tempfile().unwrap());
    // With only one subscriber, the threads of other tests would disable its call sites.
    let _other = tracing::Dispatch::new(NoSubscriber::new());
    let subscriber = tracing_subscriber::fmt().with_writer(Arc::clone(&file)).finish();
    let _default = tracing::subscriber::set_default(subscriber);
    let count = |text: &str| {
        let mut log = String::new();
        (&*file).rewind().unwrap();
        (&*file).read_to_string(&mut log).unwrap();
        log.matches(text).count()
    };
    let clock = Settable::new();
    let instance = Instance::in_memory().seams(clock.seams()).machine(Watch).start().await.unwrap();
    let watch = instance.machine::<Watch>().unwrap();
    let wrong = clock.ahead_during(300, watch.execute(())).await.unwrap().unwrap();
    clock.sleep(5 * SECOND).await;
    assert_eq!(count("is ahead of the leader's clock"), 1);
    assert!((299.99..=300.0).contains(&days_ahead(&instance).await));

    clock.sleep(DAY / 5).await;
    assert_eq!(count("is ahead of the leader's clock"), 5);
    assert!((299.98..299.99).contains(&days_ahead(&instance).await));
    assert!(watch.execute(()).await.unwrap().unwrap() > wrong + 4 * HOUR);

    assert!(watch.reset_time().await.unwrap() > 299 * DAY);
    clock.sleep(SECOND).await;
    assert_eq!([count("has been reset"), count("follows the leader's clock again")], [1, 1]);
    assert!(days_ahead(&instance).await <= 0.0);
    assert_eq!(watch.reset_time().await.unwrap(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn the_leader_completes_a_reset_and_leaves_later_timers_alone() {
    let (clock, instance) = after_a_jump().await;
    for id in 1..=1000 {
        expire(&instance, id, HOUR).await;
    }
    let notes = client(&instance);
    let store = instance.unguarded_store();
    let key = format!("{ROOT}reset");
    // A caller that is gone after the first step, which is this byte.
    let mut machines = quorate_runtime::machine::Machines::default();
    machines.add(Notes);
    machines.set_clock(clock.clone());
    let proposer = machines.in_memory(store.clone()).await.unwrap();
    proposer.propose(Notes::NAME, vec![0x82].into()).await.unwrap();
    drop(proposer);
    let record = async || store.range(RangeRequest::key(key.clone())).await.unwrap().kvs.remove(0);
    let begun = record().await;
    notes.execute(Command::RemoveAfter(1000, 3650 * DAY)).await.unwrap().unwrap();

    clock.sleep(HOUR + SECOND).await;
    assert!(record().await.value.len() < begun.value.len(), "the first step has left a cursor");
    let left = notes.table(NOTES).all().await.unwrap();
    assert_eq!(left.into_iter().map(|(id, _)| id).collect::<Vec<_>>(), [1000]);
}

/// Writes what release 0.4.0 leaves of a clock that was 300 days ahead, and checks what a reset makes of it.
async fn reset_data_of_release_0_4(instance: &Instance) {
    let store = instance.unguarded_store();
    let start = instance.clock().wall().0;
    let bytes = |after: Duration| u64::try_from((start + after).as_millis()).unwrap().to_be_bytes();
    let key =
        |prefix: &[u8], id: u32| [ROOT.as_bytes(), prefix, &key::to_vec(&id).unwrap()].concat();
    let set = |id, after| {
        let queue = [&b"due/expiry/"[..], &bytes(after)].concat();
        vec![
            Op::put(key(b"timers/expiry/", id), bytes(after).to_vec()),
            Op::put(key(&queue, id), vec![0; 4]),
        ]
    };
    let time = |after| vec![Op::put(format!("{ROOT}time"), bytes(after).to_vec())];
    let before_the_jump = [time(Duration::ZERO), set(0, 365 * DAY)];
    let under_the_wrong_clock = [time(300 * DAY), set(1, 301 * DAY), time(300 * DAY + SECOND)];
    let while_the_time_stood_still = [set(2, 390 * DAY)];
    for mut ops in
        [&before_the_jump[..], &under_the_wrong_clock, &while_the_time_stood_still].concat()
    {
        // Tells a machine in memory to read its keys again.
        ops.push(Op::put(format!("{ROOT}changed"), ""));
        store.txn(Txn::ops(ops)).await.unwrap();
    }
    // This overwrites the time, and with it the revision at which that stopped.
    expire(instance, 3, 400 * DAY).await;

    assert!(client(instance).reset_time().await.unwrap() > 299 * DAY);
    let mut days = Vec::new();
    for kv in store.range(RangeRequest::prefix(format!("{ROOT}timers/"))).await.unwrap().kvs {
        let deadline = Duration::from_millis(u64::from_be_bytes(*kv.value.first_chunk().unwrap()));
        days.push((deadline + HOUR).saturating_sub(start).as_secs() / DAY.as_secs());
    }
    assert_eq!(days, [365, 1, 90, 400]);
}

#[tokio::test(start_paused = true)]
async fn in_memory_a_reset_mends_what_release_0_4_has_stored() {
    reset_data_of_release_0_4(&Instance::in_memory().machine(Notes).start().await.unwrap()).await;
}

#[cfg(feature = "raft")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_disk_a_reset_mends_what_release_0_4_has_stored() {
    let dir = tempfile::tempdir().unwrap();
    let instance = Instance::builder(dir.path()).machine(Notes).start().await.unwrap();
    reset_data_of_release_0_4(&instance).await;
    instance.shutdown().await.unwrap();
}

#[cfg(feature = "raft")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_disk_timers_fire_after_a_restore_and_an_instance_without_a_vote_resets_the_time() {
    use quorate_test_support::eventually;

    let clock = Settable::new();
    let loopback = crate::loopback::Loopback::new(1);
    let builder = |number| loopback.builder(number).voters(1).seams(clock.seams());
    let instance = builder(0).start().await.unwrap();
    clock.ahead_during(300, expire(&instance, 0, SECOND)).await;
    expire(&instance, 1, SECOND).await;
    eventually("a new timer fires", async || !exists(&instance, 1).await).await;
    expire(&instance, 2, DAY).await;
    let file = loopback.path("backup");
    instance.backup(&file).await.unwrap();
    instance.shutdown().await.unwrap();
    std::fs::remove_dir_all(loopback.path("0")).unwrap();

    let restored = builder(0).offline().restore(&file).await.unwrap().start().await.unwrap();
    let other = builder(1).start().await.unwrap();
    expire(&other, 3, SECOND).await;
    eventually("a timer fires after the restore", async || !exists(&other, 3).await).await;
    assert!(days_ahead(&restored).await > 299.0);

    assert!(client(&other).reset_time().await.unwrap() > 299 * DAY);
    eventually("the difference ends", async || days_ahead(&restored).await <= 0.0).await;
    assert!(exists(&other, 2).await);
    clock.days_ahead.store(1, Ordering::SeqCst);
    eventually("the moved timer fires", async || !exists(&other, 2).await).await;
    other.shutdown().await.unwrap();
    restored.shutdown().await.unwrap();
}
