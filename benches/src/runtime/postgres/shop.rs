//! The loads as tables, commands and queries.

use super::load::{Load, TEAM, TEXT_BYTES};
use crate::Outcome;
use quorate_runtime::{Client, Index, Schema, State, StateMachine, Table};
use quorate_seams::{Random, spawn};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;

/// How many users one command inserts.
const FILL_ROWS: u64 = 1000;

const USERS: Table<u64, User> = Table::new("users");
const BY_EMAIL: Index<u64, User, String> = USERS.unique_index("email", |user| user.email.clone());
const BY_TEAM: Index<u64, User, u64> = USERS.index("team", |user| user.team);
/// The author and the text of each event.
const EVENTS: Table<u64, (u64, String)> = Table::new("events");
const BY_AUTHOR: Index<u64, (u64, String), u64> = EVENTS.index("author", |event| event.0);
const COUNTERS: Table<u64, i64> = Table::new("counters");
/// Whether each job is claimed.
const JOBS: Table<u64, bool> = Table::new("jobs");
const WAITING: Index<u64, bool, u8> =
    JOBS.partial_index("waiting", |is_claimed| (!is_claimed).then_some(0));

pub(super) struct Shop;

#[derive(Serialize, Deserialize)]
struct User {
    email: String,
    team: u64,
    balance: i64,
    text: String,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Command {
    Fill(Range<u64>),
    Count { team: u64 },
    Sum,
    Insert { author: u64, text: String },
    Transfer { payer: u64, recipient: u64 },
    Increment,
    Add,
    Claim,
    Finish { job: u64 },
}

impl StateMachine for Shop {
    const NAME: &'static str = "shop";
    type Command = Command;
    type Response = u64;
    type Rejection = String;
    type Value = ();

    fn schema(schema: &mut Schema<Self>) {
        schema.index(BY_EMAIL);
        schema.index(BY_TEAM);
        schema.index(BY_AUTHOR);
        schema.index(WAITING);
    }

    fn apply(&self, state: &mut State<'_>, command: Command) -> Result<u64, String> {
        match command {
            Command::Fill(ids) => {
                for id in ids {
                    let user = User { email: email(id), team: id / TEAM, balance: 0, text: text() };
                    state.table(USERS).insert(&id, &user);
                }
            }
            Command::Count { team } => {
                return Ok(state.index(BY_TEAM).get_all(&team).count() as u64);
            }
            Command::Sum => {
                let sum: i64 = state.table(USERS).iter().map(|(_, user)| user.balance).sum();
                return Ok(sum.unsigned_abs());
            }
            Command::Insert { author, text } => {
                let events = state.table(EVENTS);
                events.insert(&events.next_id(), &(author, text));
            }
            Command::Transfer { payer, recipient } => {
                let users = state.table(USERS);
                for (id, amount) in [(payer, -1), (recipient, 1)] {
                    let user = users.get(&id).ok_or("there is no such user")?;
                    users.insert(&id, &User { balance: user.balance + amount, ..user });
                }
            }
            Command::Increment => {
                let counters = state.table(COUNTERS);
                counters.insert(&0, &(counters.get(&0).unwrap_or(0) + 1));
            }
            Command::Add => {
                let jobs = state.table(JOBS);
                jobs.insert(&jobs.next_id(), &false);
            }
            Command::Claim => {
                let (job, _) = state.index(WAITING).iter().next().ok_or("no job waits")?;
                state.table(JOBS).insert(&job, &true);
                return Ok(job);
            }
            Command::Finish { job } => state.table(JOBS).delete(&job),
        }
        Ok(0)
    }
}

pub(super) async fn fill(shop: &Client<Shop>, rows: u64) -> Outcome<()> {
    shop.wait_for_schema().await?;
    for first in (0..rows.div_ceil(FILL_ROWS)).map(|part| part * FILL_ROWS) {
        shop.execute(Command::Fill(first..rows.min(first + FILL_ROWS))).await??;
    }
    Ok(())
}

/// Makes one call of a load, and checks what it reads.
pub(super) async fn call(
    shop: &Client<Shop>,
    load: Load,
    rows: u64,
    random: &dyn Random,
) -> Outcome<()> {
    let id = random.below(rows);
    let team = random.below(rows / TEAM);
    let is_right = match load {
        Load::Row => shop.table(USERS).get(&id).await?.is_some(),
        Load::RowUnderLease => shop.under_leader_lease().table(USERS).get(&id).await?.is_some(),
        Load::RowByIndex => shop.index(BY_EMAIL).get(&email(id)).await?.is_some(),
        Load::PageByIndex => shop.index(BY_TEAM).get_all(&team).await?.rows.len() as u64 == TEAM,
        Load::Count => shop.execute(Command::Count { team }).await?? == TEAM,
        Load::Sum => shop.execute(Command::Sum).await?? == 0,
        Load::Insert => shop.execute(Command::Insert { author: id, text: text() }).await?.is_ok(),
        Load::Transfer => {
            let recipient = (id + 1 + random.below(rows - 1)) % rows;
            shop.execute(Command::Transfer { payer: id, recipient }).await?.is_ok()
        }
        Load::Counter => shop.execute(Command::Increment).await?.is_ok(),
        Load::Job => {
            shop.execute(Command::Add).await??;
            let job = shop.execute(Command::Claim).await??;
            shop.execute(Command::Finish { job }).await?.is_ok()
        }
    };
    if is_right { Ok(()) } else { Err(format!("{}: the answer is wrong", load.name()).into()) }
}

/// Adds a job whenever the last one is done, while these workers wait for one. Returns the number of jobs.
pub(super) async fn work(shop: &Client<Shop>, workers: usize, time: Duration) -> Outcome<u64> {
    let (results, mut finished) = mpsc::channel(1);
    let worker = |_| {
        let shop = shop.clone();
        let results = results.clone();
        spawn(async move { while results.send(do_a_job(&shop).await).await.is_ok() {} })
    };
    let _workers = Vec::from_iter((0..workers).map(worker));
    let end = Instant::now() + time;
    let mut jobs = 0;
    while Instant::now() < end {
        shop.execute(Command::Add).await??;
        finished.recv().await.ok_or("there is no worker")??;
        jobs += 1;
    }
    Ok(jobs)
}

async fn do_a_job(shop: &Client<Shop>) -> Outcome<()> {
    let job = shop.execute_waiting(Command::Claim, Duration::MAX).await??;
    shop.execute(Command::Finish { job }).await??;
    Ok(())
}

fn email(id: u64) -> String {
    format!("{id}@example.com")
}

fn text() -> String {
    "x".repeat(TEXT_BYTES)
}
