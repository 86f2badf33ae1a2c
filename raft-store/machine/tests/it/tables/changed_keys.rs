//! Releases whose keys have other types take turns on one store. Each read is right, or is refused with the cause.

use crate::bank::only;
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use quorate_codec::{Descending, Key};
use quorate_machine::{Client, Error, Index, Schema, State, StateMachine, Table, Timer};
use quorate_seams::{Random, Seams, SeededRandom};
use quorate_store::{MemoryStore, SharedStore};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::marker::PhantomData;
use std::time::Duration;

/// Keys stand for the numbers below this.
const NUMBERS: u8 = 3;

trait Numbered: Key {
    /// Types of one family differ only harmlessly.
    const FAMILY: &'static str;

    fn of(number: u8) -> Option<Self>;
}

macro_rules! types {
    ($($item:item)*) => { $(
        #[derive(Clone, Debug, PartialEq, Eq, Key, Serialize, Deserialize)]
        #[key(crate = "quorate_codec")]
        $item
    )* };
}

types! {
    struct Id(u32);
    enum Status { Waiting, Done }
    enum Appended { Waiting, Done, Failed }
    enum Renamed { Waiting, #[serde(alias = "Done")] Finished }
    enum Inserted { Failed, Waiting, Done }
    struct Seat { row: u8, column: u8 }
    struct Turned { column: u8, row: u8 }
}

macro_rules! releases {
    ($($type:ty: $family:literal, $of:expr;)*) => {
        $(impl Numbered for $type {
            const FAMILY: &'static str = $family;

            fn of(number: u8) -> Option<Self> {
                let of: fn(u8) -> Option<Self> = $of;
                of(number)
            }
        })*
        const RELEASES: &[fn(&mut World) -> LocalBoxFuture<'_, ()>] =
            &[$(|world| world.run::<$type>().boxed_local()),*];
    };
}

releases! {
    u32: "u32", |n| Some(n.into());
    Id: "u32", |n| Some(Id(n.into()));
    u64: "u64", |n| Some(n.into());
    i32: "i32", |n| Some(n.into());
    Descending<u32>: "descending", |n| Some(Descending(n.into()));
    Status: "status", |n| [Status::Waiting, Status::Done].into_iter().nth(n.into());
    Appended: "status", |n| [Appended::Waiting, Appended::Done, Appended::Failed].into_iter().nth(n.into());
    Renamed: "status", |n| [Renamed::Waiting, Renamed::Finished].into_iter().nth(n.into());
    Inserted: "inserted", |n| [Inserted::Waiting, Inserted::Done, Inserted::Failed].into_iter().nth(n.into());
    Seat: "seat", |n| Some(Seat { row: n, column: 2 - n });
    Turned: "turned", |n| Some(Turned { row: n, column: 2 - n });
}

/// Where a key is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Place {
    Table,
    Index,
    Timer,
}

#[derive(Serialize, Deserialize)]
enum Command {
    Put(Place, u8),
    Delete(Place, u8),
    Get(Place, u8),
}

const INDEXED: Table<u8, u8> = Table::new("indexed");

struct Release<K>(PhantomData<K>);

impl<K: Numbered> Release<K> {
    const TABLE: Table<K, u8> = Table::new("table");
    const INDEX: Index<u8, u8, K> = INDEXED.partial_index("index", |number| K::of(*number));
    const TIMER: Timer<K> = Timer::new("timer");
}

impl<K: Numbered> StateMachine for Release<K> {
    const NAME: &'static str = "numbers";
    type Command = Command;
    type Response = Option<u8>;
    type Rejection = ();
    type Value = ();

    fn schema(schema: &mut Schema<Self>) {
        schema.index(Self::INDEX).timer(Self::TIMER, |_| Command::Get(Place::Table, 0));
    }

    fn apply(&self, state: &mut State<'_>, command: Command) -> Result<Option<u8>, ()> {
        let (Command::Put(_, number) | Command::Delete(_, number) | Command::Get(_, number)) =
            command;
        let key = K::of(number).unwrap();
        // The year of a deadline tells its number.
        let year = Duration::from_hours(24 * 365);
        let deadline = |number: u8| std::time::UNIX_EPOCH + year * (500 + u32::from(number));
        match command {
            Command::Put(Place::Table, _) => state.table(Self::TABLE).insert(&key, &number),
            Command::Put(Place::Index, _) => state.table(INDEXED).insert(&number, &number),
            Command::Put(Place::Timer, _) => {
                state.timer(Self::TIMER).set_at(&key, deadline(number));
            }
            Command::Delete(Place::Table, _) => state.table(Self::TABLE).delete(&key),
            Command::Delete(Place::Index, _) => state.table(INDEXED).delete(&number),
            Command::Delete(Place::Timer, _) => _ = state.timer(Self::TIMER).cancel(&key),
            Command::Get(Place::Table, _) => return Ok(state.table(Self::TABLE).get(&key)),
            Command::Get(Place::Index, _) => {
                return Ok(state.index(Self::INDEX).get(&key).map(|(_, row)| row));
            }
            Command::Get(Place::Timer, _) => {
                let stored = state.timer(Self::TIMER).get(&key);
                return Ok((0..NUMBERS).find(|number| Some(deadline(*number)) == stored));
            }
        }
        Ok(None)
    }
}

struct World {
    seed: u64,
    random: SeededRandom,
    store: SharedStore,
    place: Place,
    numbers: BTreeSet<u8>,
    /// Of the type that has written the numbers.
    family: &'static str,
    refusals: usize,
}

impl World {
    async fn run<K: Numbered>(&mut self) {
        let fits =
            self.place == Place::Index || self.numbers.is_empty() || self.family == K::FAMILY;
        let machines = only(Release::<K>(PhantomData));
        let started = machines.in_memory(self.store.clone()).await;
        let Some(proposer) = self.judge::<K, _>(fits || self.place != Place::Timer, started) else {
            return;
        };
        let client = machines.client(self.store.clone(), proposer, &Seams::system()).unwrap();
        let client: Client<Release<K>> = client.activation_timeout(Duration::from_secs(60));
        // The function of an index must not change, so it gets only the numbers that all types have.
        let end = if self.place == Place::Index { NUMBERS - 1 } else { NUMBERS };
        for number in (0..end).filter(|number| K::of(*number).is_some()) {
            self.read(&client, number, fits).await;
            let is_put = self.random.below(2) == 0;
            let command = if is_put { Command::Put } else { Command::Delete };
            let written = client.execute(command(self.place, number)).await;
            if self.judge::<K, _>(fits, written).is_none() {
                continue;
            }
            if is_put {
                self.numbers.insert(number);
                self.family = K::FAMILY;
            } else {
                self.numbers.remove(&number);
            }
        }
    }

    /// Looks a number up with a command, a query and a mirror.
    async fn read<K: Numbered>(&mut self, client: &Client<Release<K>>, number: u8, fits: bool) {
        let key = K::of(number).unwrap();
        let mut reads =
            vec![client.execute(Command::Get(self.place, number)).await.map(Result::unwrap)];
        if self.place == Place::Index {
            reads.push(client.index(Release::<K>::INDEX).get(&key).await.map(|it| Some(it?.1)));
        } else if self.place == Place::Table {
            let table = client.table(Release::<K>::TABLE);
            reads.push(table.get(&key).await);
            reads.push(table.range(key.clone()..=key.clone()).first().await.map(|it| Some(it?.1)));
            let mirror = client.mirror(Release::<K>::TABLE).await.unwrap();
            reads.push(match mirror.snapshot() {
                Ok(snapshot) => Ok(snapshot.get(&key).copied()),
                // Only a variant that this release lacks is missing.
                Err(stale) if fits => Ok(stale.into_snapshot().get(&key).copied()),
                Err(stale) => Err(stale.into()),
            });
        }
        for read in reads {
            if let Some(found) = self.judge::<K, _>(fits, read) {
                assert_eq!(found, self.numbers.get(&number).copied(), "seed {}", self.seed);
            }
        }
    }

    fn judge<K: Numbered, T>(&mut self, fits: bool, result: Result<T, Error>) -> Option<T> {
        let case = format!("seed {}: {} after {}", self.seed, K::FAMILY, self.family);
        match result {
            Ok(value) => {
                assert!(fits, "{case} is not refused");
                Some(value)
            }
            Err(error) => {
                assert!(
                    !fits && error.to_string().contains("have another type"),
                    "{case}: {error}"
                );
                self.refusals += 1;
                None
            }
        }
    }
}

#[tokio::test]
async fn each_read_is_right_or_refused_with_the_cause() {
    let mut refusals = 0;
    for (seed, place) in
        (0..150).zip([Place::Table, Place::Index, Place::Timer].into_iter().cycle())
    {
        let mut world = World {
            seed,
            random: SeededRandom::new(seed),
            store: MemoryStore::new(Seams::system().clock),
            place,
            numbers: BTreeSet::new(),
            family: "nothing",
            refusals: 0,
        };
        for _ in 0..6 {
            let at = usize::try_from(world.random.below(RELEASES.len() as u64)).unwrap();
            RELEASES[at](&mut world).await;
        }
        refusals += world.refusals;
    }
    assert!(refusals > 100, "{refusals}");
}
