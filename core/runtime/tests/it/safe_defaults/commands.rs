//! Commands across elections, and idempotency keys in a small store.

use crate::loopback::{Loopback, leader, wait_for_roles};
use futures::future::{join_all, try_join_all};
use quorate_runtime::{Instance, State, Table, TableMachine, machine};
use quorate_test_support::eventually;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

/// How often each payment has been booked.
const BOOKED: Table<u32, u32> = Table::new("booked");

struct Payments;

impl TableMachine for Payments {
    const NAME: &'static str = "payments";
    type Command = u32;
    type Response = u32;
    type Rejection = String;

    fn apply(&self, state: &mut State<'_>, payment: u32) -> Result<u32, String> {
        let times = state.table(BOOKED).get(&payment).unwrap_or(0) + 1;
        state.table(BOOKED).insert(&payment, &times);
        Ok(times)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_command_is_applied_once_across_an_election() {
    let loopback = Loopback::new(3);
    let starts = (0..4)
        .map(|number| loopback.builder(number).machine(Payments).may_vote(number < 3).start());
    let all = try_join_all(starts).await.unwrap();
    wait_for_roles(&all, 3, 0).await;
    let first = leader(&all).await;
    let next = AtomicU32::new(0);
    let is_over = AtomicBool::new(false);
    let pay = async |payer: usize| {
        let payments = all[[(first + 1) % 3, 3][payer % 2]].machine::<Payments>().unwrap();
        while !is_over.load(Ordering::Relaxed) {
            let payment = next.fetch_add(1, Ordering::Relaxed);
            let answer = loop {
                match payments.execute(payment).await {
                    Err(error) if error.is_transient() => {}
                    answer => break answer,
                }
            };
            assert_eq!(answer.unwrap(), Ok(1));
        }
    };
    let fail = async {
        eventually("some payments", async || next.load(Ordering::Relaxed) > 200).await;
        all[first].kill().await;
        is_over.store(true, Ordering::Relaxed);
    };
    tokio::join!(join_all((0..64).map(pay)), fail);
    let booked = all[3].machine::<Payments>().unwrap().table(BOOKED).all().await.unwrap();
    assert_eq!(booked.rows, Vec::from_iter((0..next.into_inner()).map(|payment| (payment, 1))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn young_keys_that_outgrow_their_share_are_announced_and_then_refuse_new_ones() {
    let dir = tempfile::tempdir().unwrap();
    let instance =
        Instance::builder(dir.path()).quota(16 << 20).machine(Payments).start().await.unwrap();
    let payments = instance.machine::<Payments>().unwrap();
    let pay = async |number: u32| {
        payments.execute_once(payments.idempotency_key(number.to_string()), 0).await
    };
    assert_eq!(pay(0).await.unwrap(), Ok(1));
    let mut has_warned = false;
    for batch in 0..100 {
        let outcomes = join_all((0..400).map(|at| pay(batch * 400 + at))).await;
        if let Some(refusal) = outcomes.into_iter().find_map(Result::err) {
            assert!(matches!(refusal, machine::Error::TooManyKeys { .. }), "{refusal}");
            assert!(refusal.is_transient() && has_warned);
            assert_eq!(pay(0).await.unwrap(), Ok(1));
            assert_eq!(payments.execute(1).await.unwrap(), Ok(1));
            return;
        }
        has_warned =
            instance.status().await.problems.iter().any(|it| it.what.contains("idempotency keys"));
    }
    panic!("no key is refused");
}
