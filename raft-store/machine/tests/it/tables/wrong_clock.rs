//! A time that is ahead of the leader's clock, and its reset.

use super::jobs::{ALARM, Alarm, BARE, Command, INDEXED, Jobs, RUNG, insert, job};
use crate::bank::only;
use crate::cluster::Cluster;
use quorate_machine::testing::Harness;
use quorate_machine::{Schema, State, StateMachine, Timer};
use quorate_seams::{Clock, ManualClock, WallTime};
use quorate_test_support::eventually;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_hours(1);
const DAY: Duration = Duration::from_hours(24);

type Queue = Harness<Jobs<INDEXED>>;

/// Stores a time that is so far ahead, and sets the clock right again. Returns the right time.
fn jump(jobs: &mut Queue, ahead: Duration) -> SystemTime {
    let right = jobs.now();
    jobs.set_clock(right + ahead);
    jobs.execute(Command::RejectWithTime).unwrap().unwrap_err();
    jobs.set_clock(right);
    right
}

fn set(jobs: &mut Queue, alarm: Alarm, delay: Duration) {
    jobs.execute(Command::Set(vec![alarm], delay)).unwrap().unwrap();
}

fn deadline(jobs: &Queue, alarm: Alarm) -> Option<SystemTime> {
    jobs.read(|state| state.timer(ALARM).get(&alarm))
}

#[test]
fn timers_periods_and_retries_go_on_a_little_slower() {
    let mut jobs = Harness::new(Jobs::<INDEXED>);
    let start = jump(&mut jobs, 300 * DAY) + 300 * DAY;
    set(&mut jobs, Alarm::Plain(1), 19 * SECOND);
    jobs.advance(20 * SECOND - Duration::from_millis(2)).unwrap();
    assert!(jobs.rows(RUNG).is_empty());
    jobs.advance(SECOND).unwrap();
    assert_eq!(jobs.rows(RUNG), [(0, (Alarm::Plain(1), start + 19 * SECOND))]);

    set(&mut jobs, Alarm::Hourly, HOUR);
    set(&mut jobs, Alarm::PanicsWithoutJobs, Duration::ZERO);
    jobs.advance(SECOND).unwrap_err();
    jobs.execute(insert([1], &job("a", 0))).unwrap().unwrap();
    jobs.advance(20 * HOUR).unwrap();
    assert_eq!(jobs.rows(RUNG).len(), 1 + 1 + 19);
}

#[test]
fn the_difference_ends_by_itself_and_the_time_never_falls() {
    // A small one ends by standing still.
    for (ahead, minutes) in [(60 * SECOND, 1), (HOUR, 20 * 60)] {
        let mut jobs = Harness::new(Jobs::<INDEXED>);
        let mut clock = jump(&mut jobs, ahead);
        let mut last = jobs.now();
        for _ in 0..minutes {
            assert!(last > clock);
            jobs.advance(60 * SECOND).unwrap();
            clock += 60 * SECOND;
            let now = jobs.execute(Command::RejectWithTime).unwrap().unwrap_err();
            assert!(now >= last);
            last = now;
        }
        assert_eq!(last, clock);
        assert_eq!(jobs.reset_time().unwrap(), Duration::ZERO);
    }
}

#[test]
fn a_reset_moves_only_the_deadlines_that_were_set_meanwhile() {
    let mut jobs = Harness::new(Jobs::<INDEXED>);
    let start = jobs.now();
    set(&mut jobs, Alarm::Plain(0), 301 * DAY);
    jobs.set_clock(start + 300 * DAY);
    set(&mut jobs, Alarm::Plain(1), HOUR);
    jobs.set_clock(start);
    set(&mut jobs, Alarm::Plain(2), 1000 * DAY);

    assert_eq!(jobs.reset_time().unwrap(), 300 * DAY);
    assert_eq!(jobs.now(), start);
    let expected = [301 * DAY, HOUR, 1000 * DAY].map(|delay| Some(start + delay));
    assert_eq!([0, 1, 2].map(|key| deadline(&jobs, Alarm::Plain(key))), expected);

    jump(&mut jobs, 1800 * SECOND);
    assert_eq!(jobs.reset_time().unwrap(), 1800 * SECOND);
    assert_eq!([0, 1, 2].map(|key| deadline(&jobs, Alarm::Plain(key))), expected);
    jobs.advance(2 * HOUR).unwrap();
    assert_eq!(jobs.rows(RUNG), [(0, (Alarm::Plain(1), start + HOUR))]);
}

#[test]
fn a_late_reset_keeps_the_time_that_is_left() {
    let mut jobs = Harness::new(Jobs::<INDEXED>);
    let start = jump(&mut jobs, 2 * HOUR);
    set(&mut jobs, Alarm::Plain(1), 20 * HOUR);
    jobs.advance(20 * HOUR).unwrap();
    assert_eq!(jobs.reset_time().unwrap(), HOUR);
    assert_eq!(deadline(&jobs, Alarm::Plain(1)), Some(start + 21 * HOUR));
}

#[test]
fn a_reset_moves_more_timers_than_a_command_can_write_even_if_its_release_lacks_them() {
    let mut jobs = Harness::new(Jobs::<INDEXED>);
    jump(&mut jobs, 300 * DAY);
    for first in (0..5000).step_by(1000) {
        let alarms = (first..first + 1000).map(Alarm::Plain).collect();
        jobs.execute(Command::Set(alarms, HOUR)).unwrap().unwrap();
    }
    let mut bare = jobs.upgrade(Jobs::<BARE>);
    assert_eq!(bare.reset_time().unwrap(), 300 * DAY);
    let mut jobs = bare.upgrade(Jobs::<INDEXED>);
    jobs.advance(HOUR - SECOND).unwrap();
    assert!(jobs.rows(RUNG).is_empty());
    jobs.advance(SECOND).unwrap();
    assert_eq!(jobs.rows(RUNG).len(), 5000);
}

const DATE: Timer<u8> = Timer::new("date");

/// Sets timers to the dates in its commands, and never reads the time.
struct Calendar;

impl StateMachine for Calendar {
    const NAME: &'static str = "calendar";
    type Command = Option<(u8, SystemTime)>;
    type Response = ();
    type Rejection = ();
    type Value = ();

    fn schema(schema: &mut Schema<Self>) {
        schema.timer(DATE, |_| None);
    }

    fn apply(&self, state: &mut State<'_>, command: Self::Command) -> Result<(), ()> {
        if let Some((key, date)) = command {
            // Reading the time does not make a delay of a date.
            assert!(state.now() > UNIX_EPOCH);
            state.timer(DATE).set_at(&key, date);
        }
        Ok(())
    }
}

#[test]
fn a_reset_moves_no_date() {
    let mut calendar = Harness::new(Calendar);
    let start = calendar.now();
    let date =
        |calendar: &Harness<Calendar>, key| calendar.read(|state| state.timer(DATE).get(&key));
    calendar.set_clock(start + 300 * DAY);
    calendar.execute(Some((0, start + HOUR))).unwrap().unwrap();
    calendar.set_clock(start);
    calendar.advance(SECOND).unwrap();
    assert_eq!(date(&calendar, 0), None, "it was in the past, and stays due");

    let near_the_wrong_time = calendar.now() + HOUR;
    calendar.execute(Some((1, near_the_wrong_time))).unwrap().unwrap();
    calendar.execute(Some((2, start + 365 * DAY))).unwrap().unwrap();
    calendar.reset_time().unwrap();
    assert_eq!(date(&calendar, 1), Some(near_the_wrong_time));
    assert_eq!(date(&calendar, 2), Some(start + 365 * DAY));
}

#[tokio::test(flavor = "multi_thread")]
async fn time_goes_on_under_the_next_leader_and_a_follower_resets_it() {
    let clocks = [(); 3].map(|()| ManualClock::new());
    let releases = clocks.clone().map(|clock| {
        let mut machines = only(Jobs::<INDEXED>);
        machines.set_clock(clock);
        machines
    });
    let mut cluster = Cluster::start(&releases.each_ref()).await;
    let leader = cluster.leader().await;
    let right = &clocks[(leader + 1) % 3];
    let time = |WallTime(wall)| UNIX_EPOCH + wall;
    let jobs = cluster.client::<Jobs<INDEXED>>((leader + 1) % 3);
    let execute = async |command| jobs.execute_once(jobs.request_id(), command).await.unwrap();
    let has_rung = async |count, step| {
        for clock in &clocks {
            clock.advance(step);
        }
        jobs.table(RUNG).all().count().await.is_ok_and(|rung| rung == count)
    };

    clocks[leader].advance(300 * DAY);
    let wrong = execute(Command::RejectWithTime).await.unwrap_err();
    assert_eq!(wrong, time(clocks[leader].wall()));
    cluster.crash(leader).await;
    execute(Command::Set(vec![Alarm::Plain(0)], 30 * SECOND)).await.unwrap();
    execute(Command::Set((1..=600).map(Alarm::Plain).collect(), 100 * DAY)).await.unwrap();
    eventually("the first alarm rings", async || has_rung(1, SECOND).await).await;
    assert!(execute(Command::RejectWithTime).await.unwrap_err() >= wrong + 30 * SECOND);

    eventually("the reset", async || jobs.reset_time().await).await;
    assert_eq!(execute(Command::RejectWithTime).await.unwrap_err(), time(right.wall()));
    has_rung(601, 100 * DAY).await;
    eventually("all alarms ring", async || has_rung(601, SECOND).await).await;
    cluster.agrees().await;
}
