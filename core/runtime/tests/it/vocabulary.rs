//! The names that an application needs are in the crate's root, and one verb does one thing.

use crate::notes::{NOTES, Notes, client, wait_for_grants, write};
use quorate_runtime::{
    Error, Explanation, Instance, Policy, Query, RequestId, State, StateMachine, Table,
    TableMachine,
};
use serde::{Deserialize, Serialize};
use std::io;

const SEATS: Table<u32, ()> = Table::new("seats");

struct Show;

#[derive(Debug, PartialEq, Serialize, Deserialize, thiserror::Error)]
#[error("the show is sold out")]
struct SoldOut;

impl From<SoldOut> for Error {
    fn from(rejection: SoldOut) -> Self {
        Self::other(rejection)
    }
}

impl TableMachine for Show {
    const NAME: &'static str = "show";
    const VERSION: u32 = 3;
    const REMEMBERED_REQUESTS: u64 = 10;
    type Command = u32;
    type Response = usize;
    type Rejection = SoldOut;

    fn since(_seat: &u32) -> u32 {
        2
    }

    fn apply(&self, state: &mut State<'_>, seat: u32) -> Result<usize, SoldOut> {
        let seats = state.table(SEATS);
        if seats.contains_key(&seat) {
            return Err(SoldOut);
        }
        seats.insert(&seat, &());
        Ok(seats.all().count())
    }
}

#[test]
fn a_table_machine_is_a_state_machine_with_its_declarations() {
    assert_eq!(<Show as StateMachine>::NAME, "show");
    assert_eq!(<Show as StateMachine>::VERSION, 3);
    assert_eq!(<Show as StateMachine>::REMEMBERED_REQUESTS, 10);
    assert_eq!(<Show as StateMachine>::since(&1), 2);
}

#[tokio::test(start_paused = true)]
async fn errors_of_the_application_convert_and_can_be_taken_out_again() {
    let instance = Instance::in_memory().machine(Show).start().await.unwrap();
    let show = instance.machine::<Show>().unwrap();
    let book = async |seat| {
        let id: RequestId = show.request_id();
        Ok::<_, Error>(show.execute_once(id, seat).await??)
    };
    assert_eq!(book(7).await.unwrap(), 1);
    assert_eq!(book(8).await.unwrap(), 2);
    assert_eq!(book(7).await.unwrap_err().downcast_ref(), Some(&SoldOut));

    let error = Error::from(io::Error::from(io::ErrorKind::NotFound));
    assert_eq!(error.downcast_ref().map(io::Error::kind), Some(io::ErrorKind::NotFound));
    assert!(error.downcast_ref::<SoldOut>().is_none());
}

#[cfg(feature = "raft")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_cause_of_a_failed_change_of_membership_can_be_matched() {
    use quorate_runtime::MembershipError;

    let dir = tempfile::tempdir().unwrap();
    let instance = Instance::builder(dir.path()).start().await.unwrap();
    let error = instance.leave().await.unwrap_err();
    assert!(matches!(error, Error::Membership(MembershipError::Refused { .. })), "{error}");
    instance.shutdown().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_query_and_a_mirror_select_all_rows_by_the_same_name() {
    let instance = Instance::in_memory().machine(Notes).start().await.unwrap();
    write(&instance, 1, "text").await;
    let query: Query<u32, String> = client(&instance).table(NOTES).all();
    assert_eq!(query.first().await.unwrap(), Some((1, "text".to_owned())));
    let mirror = client(&instance).mirror(NOTES).await.unwrap();
    assert!(mirror.snapshot().unwrap().all().eq([(&1, &"text".to_owned())]));
}

#[tokio::test(start_paused = true)]
async fn a_map_has_the_verbs_of_tables() {
    let instance = Instance::in_memory().start().await.unwrap();
    let limits = instance.map::<u32>("/limits/");
    limits.insert("a", &1).await.unwrap();
    limits.insert("b", &2).await.unwrap();
    assert!(limits.remove("a").await.unwrap());
    assert!(limits.remove("b").await.unwrap());
    assert!(limits.list("").await.unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn handlers_return_the_state_that_they_have_attached() {
    let instance = Instance::in_memory().start().await.unwrap();
    let shards = instance.placement::<u32, String>("shards", Policy::new()).await.unwrap();
    let handlers = shards.handlers::<String>();
    let _serving = shards.serve(|assignment| async move {
        assignment.acquire().await.revoked().await;
        Ok(())
    });
    shards.insert(&1, &String::new()).await.unwrap();
    wait_for_grants(&shards, 1).await;
    let _: Explanation = shards.explain(&1).await.unwrap();
    assert!(handlers.local(&1).is_none());

    let grant = shards.grant(&1).unwrap();
    handlers.attach(&grant, "loaded".to_owned());
    let owned = handlers.local(&1).unwrap();
    assert_eq!(*owned, "loaded");
    assert_eq!(owned.grant().epoch(), grant.epoch());
    assert!(handlers.local(&2).is_none());
}
