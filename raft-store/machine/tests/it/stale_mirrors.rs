//! A mirror presents neither half of a migration nor the rows from before a pause as a good snapshot.

use crate::bank::only;
use crate::doubles::{memory, start};
use crate::shop::{ORDERS, Shop, Write, on_store, order, write};
use quorate_machine::{Error, Migration, Schema, State, Table, TableMachine};
use quorate_seams::{ManualClock, Seams};
use quorate_test_support::{eventually, soon};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const BANNED: Table<u32, ()> = Table::new("banned");
const BANS: Table<u32, ()> = Table::new("bans");

static IS_MENDED: AtomicBool = AtomicBool::new(false);

/// The migration of the second release fails at row 600, until [`IS_MENDED`].
struct Bans<const RELEASE: u32>;

impl<const RELEASE: u32> TableMachine for Bans<RELEASE> {
    const NAME: &'static str = "bans";
    const VERSION: u32 = RELEASE;
    type Command = u32;
    type Response = ();
    type Rejection = ();

    fn schema(schema: &mut Schema<Self>) {
        if RELEASE == 2 {
            let move_row = Migration::new("move", BANNED, |state, user, ()| {
                assert!(user != 600 || IS_MENDED.load(Ordering::Relaxed));
                state.table(BANNED).delete(&user);
                state.table(BANS).insert(&user, &());
            });
            schema.migration(2, move_row);
        }
    }

    fn apply(&self, state: &mut State<'_>, count: u32) -> Result<(), ()> {
        (0..count).for_each(|user| state.table(BANNED).insert(&user, &()));
        Ok(())
    }
}

#[tokio::test]
async fn a_mirror_is_stale_until_a_migration_has_finished() {
    let store = memory();
    start(&store, Bans::<1>).await.execute(1000).await.unwrap().unwrap();
    let stuck = start(&store, Bans::<2>).await;
    assert!(matches!(soon(stuck.wait_for_schema()).await, Err(Error::Stuck { .. })));
    let mirror = stuck.mirror(BANS).await.unwrap();
    let stale = mirror.snapshot().map(|rows| rows.len()).unwrap_err();
    assert!(matches!(stale.cause(), Error::Stuck { .. }), "{stale}");
    assert!(matches!(soon(mirror.sync()).await, Err(Error::Stale(_))));

    let mut updates = mirror.updates();
    IS_MENDED.store(true, Ordering::Relaxed);
    let _mended = start(&store, Bans::<2>).await;
    let first = soon(async {
        loop {
            if let Ok(update) = updates.next().await.unwrap() {
                return update;
            }
        }
    });
    assert_eq!(first.await.changes.len(), 1000);
    assert_eq!(mirror.snapshot().unwrap().len(), 1000);
}

#[tokio::test]
async fn a_mirror_is_stale_after_a_pause_until_it_has_caught_up() {
    let store = memory();
    let shop = on_store(store.clone()).await;
    write(&shop, [order(1, "tea")]).await;
    let clock = ManualClock::new();
    let seams = Seams { clock: clock.clone(), ..Seams::system() };
    let machines = only(Shop);
    let proposer = machines.in_memory(store.clone()).await.unwrap();
    let paused = machines.client::<Shop>(store, proposer, &seams).unwrap();
    let mut mirror = paused.mirror(ORDERS).await.unwrap();
    eventually("its tasks wait", async || clock.next_deadline().is_some()).await;

    clock.advance(Duration::from_secs(20));
    let stale = mirror.snapshot().map(|rows| rows.len()).unwrap_err();
    assert!(stale.cause().is_transient(), "{stale}");
    write(&shop, [Write::Cancel(1)]).await;
    while !mirror.snapshot().is_ok_and(|rows| rows.is_empty()) {
        soon(mirror.changed()).await;
    }
}
