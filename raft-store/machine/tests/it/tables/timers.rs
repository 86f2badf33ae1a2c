//! Timers, with time that the test advances.

use super::jobs::{ALARM, Alarm, Command, INDEXED, Jobs, RUNG, insert, job};
use crate::bank::only;
use quorate_machine::testing::Harness;
use quorate_seams::{ManualClock, Random, Seams, SeededRandom};
use quorate_store::MemoryStore;
use quorate_test_support::eventually;
use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

const HOUR: Duration = Duration::from_hours(1);

fn rung(jobs: &Harness<Jobs<INDEXED>>) -> Vec<(Alarm, SystemTime)> {
    jobs.rows(RUNG).into_iter().map(|(_, rung)| rung).collect()
}

#[test]
fn timers_fire_once_in_order_and_at_their_last_deadlines() {
    for seed in 0..20 {
        let random = SeededRandom::new(seed);
        let mut jobs = Harness::new(Jobs::<INDEXED>);
        let mut deadlines = BTreeMap::new();
        let mut expected = Vec::new();
        for _ in 0..60 {
            let alarm = Alarm::Plain(random.below(8).try_into().unwrap());
            let delay = Duration::from_millis(random.below(10));
            if random.below(4) == 0 {
                jobs.advance(delay).unwrap();
                let mut due: Vec<_> = deadlines.extract_if(.., |_, at| *at <= jobs.now()).collect();
                due.sort_by_key(|(_, at)| *at);
                expected.extend(due);
            } else if random.below(3) == 0 && deadlines.remove(&alarm).is_some() {
                jobs.execute(Command::Cancel(alarm)).unwrap().unwrap();
            } else {
                jobs.execute(Command::Set(vec![alarm], delay)).unwrap().unwrap();
                deadlines.insert(alarm, jobs.now() + delay);
            }
        }
        assert_eq!(rung(&jobs), expected, "seed {seed}");
    }
}

#[test]
fn a_timer_can_set_itself_again() {
    let mut jobs = Harness::new(Jobs::<INDEXED>);
    let start = jobs.now();
    jobs.execute(Command::Set(vec![Alarm::Hourly], HOUR)).unwrap().unwrap();
    jobs.advance(3 * HOUR).unwrap();
    assert_eq!(rung(&jobs), [1, 2, 3].map(|hours| (Alarm::Hourly, start + hours * HOUR)));
}

#[test]
fn a_rejection_ends_a_timer_and_a_panic_postpones_it_while_others_fire() {
    let mut jobs = Harness::new(Jobs::<INDEXED>);
    let start = jobs.now();
    let alarms = vec![Alarm::PanicsWithoutJobs, Alarm::Rejected, Alarm::Plain(1)];
    jobs.execute(Command::Set(alarms, Duration::ZERO)).unwrap().unwrap();
    let error = jobs.advance(Duration::from_secs(4)).unwrap_err().to_string();
    assert!(error.contains("PanicsWithoutJobs, and fires again in 1s: it panicked"), "{error}");
    assert_eq!(jobs.read(|state| state.timer(ALARM).get(&Alarm::Rejected)), None);

    jobs.execute(insert([1], &job("a", 0))).unwrap().unwrap();
    jobs.advance(HOUR).unwrap();
    let late = start + Duration::from_secs(1 + 2 + 4);
    assert_eq!(rung(&jobs), [(Alarm::Plain(1), start), (Alarm::PanicsWithoutJobs, late)]);
}

#[tokio::test]
async fn in_memory_large_timers_are_split_into_transactions_that_the_store_takes() {
    let clock = ManualClock::new();
    let store = MemoryStore::new(clock.clone());
    let mut machines = only(Jobs::<INDEXED>);
    machines.set_clock(clock.clone());
    let proposer = machines.in_memory(store.clone()).await.unwrap();
    let jobs = machines.client::<Jobs<INDEXED>>(store, proposer, &Seams::system()).unwrap();

    let fitting = [Alarm::Writes(200), Alarm::Writes(4000), Alarm::Plain(1)];
    jobs.execute(Command::Set(vec![Alarm::Writes(4100)], HOUR)).await.unwrap().unwrap();
    jobs.execute(Command::Set(fitting.into(), HOUR)).await.unwrap().unwrap();
    clock.advance(HOUR);
    eventually("three have rung", async || jobs.table(RUNG).get(&2).await.unwrap()).await;
    let rung = jobs.table(RUNG).all().await.unwrap().into_iter().map(|(_, (alarm, _))| alarm);
    assert_eq!(rung.collect::<Vec<_>>(), fitting);
}
