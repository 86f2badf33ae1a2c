//! A queue of jobs, in several releases.

use quorate_machine::{Index, Migration, Schema, State, StateMachine, Table, Timer};
use serde::{Deserialize, Serialize};
use std::time::{Duration, SystemTime};

pub(super) const JOBS: Table<i32, Job> = Table::new("jobs");
pub(super) const BY_QUEUE: Index<i32, Job, (String, u8)> =
    JOBS.index("queue", |job| (job.queue.clone(), job.priority));
pub(super) const BY_NAME: Index<i32, Job, String> =
    JOBS.partial_index("name", |job| job.name.clone()).unique();
pub(super) const BY_TAG: Index<i32, Job, u8> = JOBS.multi_index("tag", |job| job.tags.clone());
pub(super) const ALARM: Timer<Alarm> = Timer::new("alarm");
/// The alarms that have rung, in order.
pub(super) const RUNG: Table<u64, (Alarm, SystemTime)> = Table::new("rung");

/// Version 1, without a schema.
pub(super) const BARE: u8 = 0;
/// Version 1, with the indexes and the timer.
pub(super) const INDEXED: u8 = 1;
/// Version 2 raises all priorities, adds [`BY_QUEUE`] and drops [`BY_TAG`].
pub(super) const MIGRATED: u8 = 2;
/// The same with an online migration.
pub(super) const ONLINE: u8 = 3;

pub(super) struct Jobs<const RELEASE: u8>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Job {
    pub(super) queue: String,
    pub(super) priority: u8,
    pub(super) name: Option<String>,
    pub(super) tags: Vec<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, quorate_codec::Key, Serialize, Deserialize)]
#[key(crate = "quorate_codec")]
pub(super) enum Alarm {
    PanicsWithoutJobs,
    Rejected,
    Writes(u32),
    Hourly,
    Plain(u32),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Command {
    Write(Vec<(i32, Option<Job>)>),
    /// Removes the last job of a queue, and answers its id.
    Take(String),
    /// Raises the priorities of a queue while it iterates over it.
    Boost(String),
    Put(String),
    Set(Vec<Alarm>, Duration),
    Cancel(Alarm),
    Ring(Alarm),
    RejectWithTime,
}

impl<const RELEASE: u8> StateMachine for Jobs<RELEASE> {
    const NAME: &'static str = "jobs";
    const VERSION: u32 = if RELEASE < MIGRATED { 1 } else { 2 };
    type Command = Command;
    type Response = Option<i32>;
    type Rejection = SystemTime;
    type Value = usize;

    fn schema(schema: &mut Schema<Self>) {
        if RELEASE == INDEXED {
            schema.index(BY_QUEUE).index(BY_NAME).index(BY_TAG).timer(ALARM, Command::Ring);
        } else if RELEASE >= MIGRATED {
            let raise = Migration::new("raise", JOBS, raise);
            schema.migration(2, if RELEASE == ONLINE { raise.online() } else { raise });
            schema.index_in(2.., BY_QUEUE).index_in(..2, BY_TAG).timer(ALARM, Command::Ring);
        }
    }

    fn since(_: &Command) -> u32 {
        1
    }

    fn apply(&self, state: &mut State<'_, usize>, command: Command) -> Answer {
        apply(state, command)
    }
}

type Answer = Result<Option<i32>, SystemTime>;

fn apply(state: &mut State<'_, usize>, command: Command) -> Answer {
    let jobs = state.table(JOBS);
    match command {
        Command::Write(rows) => {
            for (id, job) in rows {
                match job {
                    Some(job) => jobs.insert(&id, &job),
                    None => jobs.delete(&id),
                }
            }
        }
        Command::Take(queue) => {
            if let Some((id, job)) = state.index(BY_QUEUE).prefix(&queue).next_back() {
                assert_eq!(jobs.remove(&id), Some(job));
                return Ok(Some(id));
            }
        }
        Command::Boost(queue) => {
            for (id, job) in state.index(BY_QUEUE).prefix(&queue) {
                raise(state, id, job);
            }
        }
        Command::Put(key) => state.put(&key, &key.len()),
        Command::Set(alarms, delay) => {
            alarms.iter().for_each(|alarm| state.timer(ALARM).set_after(alarm, delay));
        }
        Command::Cancel(alarm) => assert!(state.timer(ALARM).cancel(&alarm)),
        Command::Ring(alarm) => return ring(state, alarm),
        Command::RejectWithTime => return Err(state.now()),
    }
    Ok(None)
}

fn raise(state: &mut State<'_, usize>, id: i32, mut job: Job) {
    job.priority = job.priority.checked_add(1).expect("the priority is too high");
    state.table(JOBS).insert(&id, &job);
}

fn ring(state: &mut State<'_, usize>, alarm: Alarm) -> Answer {
    let rung = state.table(RUNG);
    rung.insert(&rung.iter().next_back().map_or(0, |(last, _)| last + 1), &(alarm, state.now()));
    match alarm {
        Alarm::PanicsWithoutJobs => assert!(state.table(JOBS).iter().next().is_some(), "no jobs"),
        Alarm::Rejected => return Err(state.now()),
        Alarm::Writes(keys) => (0..keys).for_each(|key| state.put(&format!("{keys}/{key}"), &0)),
        Alarm::Hourly => state.timer(ALARM).set_after(&alarm, Duration::from_hours(1)),
        Alarm::Plain(_) => {}
    }
    Ok(None)
}

pub(super) fn job(queue: &str, priority: u8) -> Job {
    Job { queue: queue.to_owned(), priority, ..Job::default() }
}

pub(super) fn named(name: &str) -> Job {
    Job { name: Some(name.to_owned()), ..Job::default() }
}

pub(super) fn insert(ids: impl IntoIterator<Item = i32>, job: &Job) -> Command {
    Command::Write(ids.into_iter().map(|id| (id, Some(job.clone()))).collect())
}

pub(super) fn remove(id: i32) -> Command {
    Command::Write(vec![(id, None)])
}

pub(super) fn ids(rows: impl IntoIterator<Item = (i32, Job)>) -> Vec<i32> {
    rows.into_iter().map(|(id, _)| id).collect()
}
