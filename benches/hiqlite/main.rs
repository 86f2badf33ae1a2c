//! Starts three nodes of hiqlite in this process, inserts rows with one index on the leader, and
//! prints how many it inserted per second, and the microseconds of CPU for each.
//!
//! The settings are hiqlite's defaults, except that the log is synced before a write is acknowledged,
//! as Quorate's is.

use hiqlite::{Client, LogSync, Node, NodeConfig, Param};
use std::net::TcpListener;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

static NEXT_ID: AtomicU64 = AtomicU64::new(0);

const NODES: usize = 3;
const START_TIMEOUT: Duration = Duration::from_secs(120);
const SCHEMA: [&str; 2] = [
    "CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT NOT NULL, profile TEXT NOT NULL)",
    "CREATE INDEX users_by_email ON users (email)",
];

type Outcome<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

#[tokio::main]
async fn main() -> Outcome<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [dir, writers, seconds] = &arguments[..] else {
        return Err("usage: hiqlite-inserts DIRECTORY WRITERS SECONDS".into());
    };
    let writers = writers.parse()?;
    let duration = Duration::from_secs(seconds.parse()?);

    let nodes = timeout(START_TIMEOUT, start(dir)).await??;
    let leader = timeout(START_TIMEOUT, leader(&nodes)).await??;
    for statement in SCHEMA {
        leader.execute(statement, Vec::new()).await?;
    }
    // The first run warms up.
    insert(leader, writers, duration / 2).await?;
    let begin = Instant::now();
    let cpu_before = cpu_time()?;
    let inserted = insert(leader, writers, duration).await? as f64;
    let cpu_us = (cpu_time()? - cpu_before).as_secs_f64() * 1e6;
    println!("{} {}", inserted / begin.elapsed().as_secs_f64(), cpu_us / inserted);
    // The data is thrown away, so there is no need to wait for an orderly shutdown.
    std::process::exit(0)
}

async fn start(dir: &str) -> Outcome<Vec<Client>> {
    let nodes = unused_addresses()?;
    let mut starting = JoinSet::new();
    for node in &nodes {
        starting.spawn(hiqlite::start_node(NodeConfig {
            node_id: node.id,
            nodes: nodes.clone(),
            listen_addr_api: "127.0.0.1".into(),
            listen_addr_raft: "127.0.0.1".into(),
            data_dir: format!("{dir}/{}", node.id).into(),
            wal_sync: LogSync::Immediate,
            secret_raft: "only for this benchmark".into(),
            secret_api: "only for this benchmark".into(),
            ..NodeConfig::default()
        }));
    }
    Ok(starting.join_all().await.into_iter().collect::<Result<_, _>>()?)
}

fn unused_addresses() -> Outcome<Vec<Node>> {
    let mut held = Vec::new();
    let mut address = || -> Outcome<String> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let address = listener.local_addr()?;
        held.push(listener);
        Ok(address.to_string())
    };
    (1..)
        .take(NODES)
        .map(|id| Ok(Node { id, addr_raft: address()?, addr_api: address()? }))
        .collect()
}

/// Waits until a node leads and all vote.
async fn leader(nodes: &[Client]) -> Outcome<&Client> {
    loop {
        for node in nodes {
            let metrics = node.metrics_db().await?;
            let voters = metrics.membership_config.voter_ids().count();
            if metrics.current_leader == Some(metrics.id) && voters == NODES {
                return Ok(node);
            }
        }
        sleep(Duration::from_millis(100)).await;
    }
}

/// User and system time of this process: fields 14 and 15 of its `stat`, in hundredths of a second.
fn cpu_time() -> Outcome<Duration> {
    let stat = std::fs::read_to_string("/proc/self/stat")?;
    let ticks = stat.split_whitespace().skip(13).take(2).map(str::parse::<u64>);
    Ok(Duration::from_millis(10 * ticks.sum::<Result<u64, _>>()?))
}

/// Returns the number of rows. Each writer has one insert in flight.
async fn insert(leader: &Client, writers: usize, duration: Duration) -> Outcome<usize> {
    let begin = Instant::now();
    let running: JoinSet<_> =
        (0..writers).map(|_| write(leader.clone(), begin + duration)).collect();
    running.join_all().await.into_iter().sum()
}

async fn write(leader: Client, end: Instant) -> Outcome<usize> {
    let mut inserted = 0;
    while Instant::now() < end {
        let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
        let row =
            vec![Param::from(id.cast_signed()), email(id).into(), email(!id).repeat(4).into()];
        inserted += leader.execute("INSERT INTO users VALUES ($1, $2, $3)", row).await?;
    }
    Ok(inserted)
}

/// Consecutive ids are far apart in the index.
fn email(id: u64) -> String {
    format!("{:016x}@example.com", id.wrapping_mul(0x9e37_79b9_7f4a_7c15))
}
