//! Partitions whose owners number messages in memory, so that a second owner would overwrite some.
//!
//! The second release adds an index, and a total that a migration begins.

use quorate_runtime::seams::sync::Mutex;
use quorate_runtime::{
    Assignment, Client, Index, Instance, InstanceBuilder, Migration, Placement, Policy, Result,
    Schema, Serving, State, StateMachine, Table, TaskError,
};
use quorate_simulation::{Application, Process};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// A partition, and a number in it.
type Key = (u64, u64);
type Acknowledged = Arc<Mutex<BTreeMap<Key, u64>>>;

const PARTITIONS: u64 = 8;
const MESSAGES: Table<Key, u64> = Table::new("messages");
const BY_TEXT: Index<Key, u64, u64> = MESSAGES.unique_index("text", |text| *text);
const TOTAL: Table<(), u64> = Table::new("total");

struct Store<const RELEASE: u32>(Process);

impl<const RELEASE: u32> StateMachine for Store<RELEASE> {
    const NAME: &'static str = "messages";
    const VERSION: u32 = RELEASE;
    type Command = (Key, u64);
    type Response = ();
    type Rejection = String;
    type Value = ();

    fn schema(schema: &mut Schema<Self>) {
        if RELEASE >= 2 {
            let total = Migration::new("total", MESSAGES, |state, _, _| add_to_total(state));
            schema.index_in(2.., BY_TEXT).migration(2, total);
        }
    }

    fn since(_: &Self::Command) -> u32 {
        1
    }

    fn apply(&self, state: &mut State<'_>, (key, text): Self::Command) -> Result<(), String> {
        if state.version() > RELEASE {
            self.0.fail(format!("release {RELEASE} runs a command of version {}", state.version()));
        }
        // This may be a write in flight that its fence will stop. Then the rejection reaches no caller.
        if state.table(MESSAGES).contains_key(&key) {
            return Err(format!("message {key:?} is written twice"));
        }
        state.table(MESSAGES).insert(&key, &text);
        if state.version() >= 2 {
            add_to_total(state);
        }
        Ok(())
    }
}

fn add_to_total(state: &State<'_>) {
    let total = state.table(TOTAL);
    total.insert(&(), &(total.get(&()).unwrap_or(0) + 1));
}

#[derive(Default)]
pub(crate) struct Messages {
    acknowledged: Acknowledged,
}

pub(crate) struct MessagesService(Release);

enum Release {
    First(Service<1>),
    Second(Service<2>),
}

impl Application for Messages {
    type Service = MessagesService;

    fn configure(&self, builder: InstanceBuilder, process: &Process) -> InstanceBuilder {
        match process.release() {
            1 => builder.machine(Store::<1>(process.clone())),
            _ => builder.machine(Store::<2>(process.clone())),
        }
    }

    async fn start(&self, instance: &Instance, process: &Process) -> Result<MessagesService> {
        Ok(MessagesService(match process.release() {
            1 => Release::First(Service::start(instance, process, &self.acknowledged).await?),
            _ => Release::Second(Service::start(instance, process, &self.acknowledged).await?),
        }))
    }

    async fn request(&self, service: &MessagesService, _: &Process) -> Result<()> {
        match &service.0 {
            Release::First(service) => service.request().await,
            Release::Second(service) => service.request().await,
        }
    }

    async fn check(&self, service: &MessagesService, _: &Process) -> Result<()> {
        let Release::Second(Service { writer, partitions, .. }) = &service.0 else {
            panic!("a process was not upgraded");
        };
        (0..PARTITIONS).try_for_each(|partition| partitions.owner(&partition).map(drop))?;
        let acknowledged = self.acknowledged.lock().clone();
        let stored = BTreeMap::from_iter(writer.store.table(MESSAGES).all().await?);
        for (key, text) in &acknowledged {
            assert_eq!(stored.get(key), Some(text), "message {key:?} is lost");
        }
        // An owner may still write its last message between these reads.
        let indexed = writer.store.index(BY_TEXT).all().count().await?;
        let total = writer.store.table(TOTAL).get(&()).await?.unwrap_or(0);
        if indexed != total || total != stored.len() as u64 {
            return Err(format!("{} rows, {indexed} indexed, {total} counted", stored.len()).into());
        }
        Ok(())
    }

    fn restored(&self) {
        self.acknowledged.lock().clear();
    }
}

struct Service<const RELEASE: u32> {
    writer: Writer<RELEASE>,
    partitions: Placement<u64, ()>,
    _serving: Serving,
}

impl<const RELEASE: u32> Service<RELEASE> {
    async fn start(
        instance: &Instance,
        process: &Process,
        acknowledged: &Acknowledged,
    ) -> Result<Self> {
        let writer = Writer {
            store: instance.machine()?,
            process: process.clone(),
            acknowledged: acknowledged.clone(),
        };
        let partitions = instance.placement("partitions", Policy::new().max_moves(2)).await?;
        partitions.insert_all((0..PARTITIONS).map(|partition| (partition, ()))).await?;
        let owner = writer.clone();
        let serving = partitions.serve(move |assignment| owner.clone().own(assignment));
        Ok(Self { writer, partitions, _serving: serving })
    }

    /// Appends to a partition that this instance owns, or else reads the last acknowledged message of another.
    async fn request(&self) -> Result<()> {
        let Writer { store, process, acknowledged } = &self.writer;
        let partition = process.random(PARTITIONS);
        if let Some((grant, next)) = self.partitions.local::<AtomicU64>(&partition) {
            // The partition may move meanwhile.
            self.writer.work().await;
            // This is not the owner's task, so the grant has to be named.
            let writer = Writer { store: store.fenced(&grant), ..self.writer.clone() };
            return writer.append(partition, &next).await;
        }
        let last = acknowledged
            .lock()
            .range(..(partition + 1, 0))
            .next_back()
            .map(|(key, text)| (*key, *text));
        let (key, text) = last.ok_or("nothing is written yet")?;
        assert_eq!(store.table(MESSAGES).get(&key).await?, Some(text), "a stale read of {key:?}");
        Ok(())
    }
}

#[derive(Clone)]
struct Writer<const RELEASE: u32> {
    store: Client<Store<RELEASE>>,
    process: Process,
    acknowledged: Acknowledged,
}

impl<const RELEASE: u32> Writer<RELEASE> {
    async fn own(self, assignment: Assignment<u64, ()>) -> Result<(), TaskError> {
        let partition = *assignment.key();
        self.work_or_fail().await?;
        let grant = assignment.acquire().await;
        let last = self.store.table(MESSAGES).prefix(&partition).rev().first().await?;
        let next = grant.attach(AtomicU64::new(last.map_or(0, |((_, number), _)| number + 1)));
        self.work_or_fail().await?;
        if partition.is_multiple_of(2) {
            grant.revoked().await;
            self.work().await;
            self.append(partition, &next).await?;
        }
        Ok(())
    }

    async fn append(&self, partition: u64, next: &AtomicU64) -> Result<()> {
        let key = (partition, next.fetch_add(1, Ordering::Relaxed));
        let text = self.process.random(u64::MAX);
        let answer = self.store.execute((key, text)).await?;
        answer.inspect_err(|rejection| self.process.fail(rejection))?;
        self.acknowledged.lock().insert(key, text);
        Ok(())
    }

    async fn work(&self) {
        self.process.sleep(Duration::from_millis(self.process.random(300))).await;
    }

    async fn work_or_fail(&self) -> Result<(), TaskError> {
        self.work().await;
        if self.process.random(30) == 0 { Err("a planned failure".into()) } else { Ok(()) }
    }
}
