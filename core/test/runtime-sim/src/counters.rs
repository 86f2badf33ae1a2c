//! Counters that any instance calls, and whose owners fail over at a refused connection.
//!
//! An owner hands out numbers from memory, and saves each with a plain command, which carries its fence. So a number is acknowledged only once, even
//! while two tasks overlap.

use quorate_runtime::seams::sync::Mutex;
use quorate_runtime::{
    Assignment, CallErrorKind, Client, Handlers, Instance, InstanceBuilder, Method, Owned,
    Placement, Policy, Responder, Result, Serving, State, StateMachine, StreamMethod, Table,
    TaskError,
};
use quorate_simulation::{Application, Process};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

const COUNTERS: u64 = 3;
/// The id of the call that got each number of each counter.
const NUMBERS: Table<(u64, u64), u64> = Table::new("numbers");
/// Takes the id of the call, and answers with a number.
const DRAW: Method<u64, u64> = Method::new("draw");
/// Replies with the numbers below a bound.
const COUNT: StreamMethod<u64, u64> = StreamMethod::new("count");

struct Numbers;

impl StateMachine for Numbers {
    const NAME: &'static str = "numbers";
    type Command = ((u64, u64), u64);
    type Response = ();
    type Rejection = String;
    type Value = ();

    fn apply(&self, state: &mut State<'_>, (key, id): Self::Command) -> Result<(), String> {
        if state.table(NUMBERS).contains_key(&key) {
            return Err(format!("number {key:?} is drawn twice"));
        }
        state.table(NUMBERS).insert(&key, &id);
        Ok(())
    }
}

/// What has become of a call.
#[derive(Clone, Copy, Debug, PartialEq)]
enum CallOutcome {
    Begun,
    /// Its caller was told that it has not run.
    Refused,
}

#[derive(Clone, Default)]
pub(crate) struct Counters {
    outcomes: Arc<Mutex<BTreeMap<u64, CallOutcome>>>,
    acknowledged: Arc<Mutex<BTreeMap<(u64, u64), u64>>>,
}

pub(crate) struct CountersService {
    store: Client<Numbers>,
    placement: Placement<u64, ()>,
    _serving: Serving,
}

struct Counter {
    key: u64,
    next: AtomicU64,
    store: Client<Numbers>,
    counters: Counters,
    process: Process,
}

impl Application for Counters {
    type Service = CountersService;

    fn configure(&self, builder: InstanceBuilder, _: &Process) -> InstanceBuilder {
        builder.machine(Numbers)
    }

    async fn start(&self, instance: &Instance, process: &Process) -> Result<CountersService> {
        let store = instance.machine::<Numbers>()?;
        let policy = Policy::new().fast_failover().grace_period(Duration::from_secs(2));
        let placement = instance.placement("counters", policy).await?;
        placement.insert_all((0..COUNTERS).map(|key| (key, ()))).await?;
        let handlers = placement.handlers().on(DRAW, draw).on_stream(COUNT, count);
        let parts = (store.clone(), self.clone(), process.clone());
        let serving =
            placement.serve(move |assignment| own(assignment, handlers.clone(), parts.clone()));
        Ok(CountersService { store, placement, _serving: serving })
    }

    async fn request(&self, service: &CountersService, process: &Process) -> Result<()> {
        let key = process.random(COUNTERS);
        let limit = Duration::from_millis(100 << (3 * process.random(3)));
        let callee = service.placement.to(&key).timeout(limit);
        if process.random(5) == 0 {
            let bound = process.random(6);
            let mut replies = callee.stream(COUNT, bound).await?;
            for number in 0..=bound {
                assert_eq!(replies.next().await.transpose()?, (number < bound).then_some(number));
            }
            return Ok(());
        }
        let id = process.random(u64::MAX);
        match callee.call(DRAW, id).await {
            Ok(number) => drop(self.acknowledged.lock().insert((key, number), id)),
            Err(error) => {
                assert!(
                    !matches!(error.kind(), CallErrorKind::UnknownMethod | CallErrorKind::Invalid),
                    "{error}"
                );
                if !error.may_have_run() {
                    self.record(id, CallOutcome::Refused, process);
                }
                return Err(error.into());
            }
        }
        Ok(())
    }

    async fn check(&self, service: &CountersService, process: &Process) -> Result<()> {
        for key in 0..COUNTERS {
            service.placement.to(&key).call(DRAW, process.random(u64::MAX)).await?;
        }
        let acknowledged = self.acknowledged.lock().clone();
        let stored = BTreeMap::from_iter(service.store.table(NUMBERS).all().await?);
        for (key, id) in &acknowledged {
            assert_eq!(stored.get(key), Some(id), "number {key:?} is lost");
        }
        Ok(())
    }

    fn restored(&self) {
        self.acknowledged.lock().clear();
    }
}

impl Counters {
    /// A call has only one outcome.
    fn record(&self, id: u64, outcome: CallOutcome, process: &Process) {
        if let Some(former) = self.outcomes.lock().insert(id, outcome) {
            process.fail(format!("call {id} is {outcome:?} after it was {former:?}"));
        }
    }
}

async fn own(
    assignment: Assignment<u64, ()>,
    handlers: Handlers<u64, Counter>,
    (store, counters, process): (Client<Numbers>, Counters, Process),
) -> Result<(), TaskError> {
    let key = *assignment.key();
    let grant = assignment.acquire().await;
    let last = store.table(NUMBERS).prefix(&key).rev().first().await?;
    let next = AtomicU64::new(last.map_or(0, |((_, number), _)| number + 1));
    handlers.attach(&grant, Counter { key, next, store, counters, process });
    Ok(())
}

async fn draw(counter: Owned<Counter>, id: u64) -> Result<u64, TaskError> {
    let Counter { key, next, store, counters, process } = &*counter;
    counters.record(id, CallOutcome::Begun, process);
    for pause in [process.random(200), 0] {
        if !counter.grant().is_valid() {
            process.fail(format!("call {id} runs without a valid grant"));
        }
        process.sleep(Duration::from_millis(pause)).await;
    }
    let number = next.fetch_add(1, Ordering::Relaxed);
    let saved = store.execute(((*key, number), id)).await?;
    saved.inspect_err(|rejection| process.fail(rejection))?;
    Ok(number)
}

async fn count(
    counter: Owned<Counter>,
    bound: u64,
    responder: Responder<u64>,
) -> Result<(), TaskError> {
    for number in 0..bound {
        counter.process.sleep(Duration::from_millis(counter.process.random(200))).await;
        responder.send(number).await?;
    }
    Ok(())
}
