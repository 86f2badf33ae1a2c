//! `quorate-bench net`: Services, DNS and Ingresses between the pods of a machine.
//!
//! The machine and its pods are network namespaces. This program runs itself again in each of them,
//! so nothing changes in the real machine's network. Clients run in a pod. The compared sides
//! alternate, so that each ratio compares measurements of the same minute. If something cannot be
//! measured, the scenario reports it at the end, and the others continue.

mod change;
mod client;
mod dns;
mod idle;
mod ingress;
mod machine;
mod many;
mod pod;
mod relay;
mod services;
mod start;

use crate::Outcome;
use crate::expand;
use crate::figure::print;
use quorate::seams::{SystemClock, timeout};
use quorate_network::open_files;
use std::net::SocketAddrV4;
use std::time::{Duration, Instant};
use tokio::net::TcpStream;

const SCENARIOS: [&str; 6] = ["services", "many", "change", "dns", "ingress", "idle"];

/// The environment variable that tells a child process of this program what to do.
const ROLE: &str = "QUORATE_BENCH_ROLE";

/// Time limit of a scenario. The slowest one needs two or three minutes.
const SCENARIO_TIMEOUT: Duration = Duration::from_secs(600);

/// Time limit of a single wait within a scenario.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// How much to measure.
#[derive(Clone, Copy, Debug)]
struct Rounds {
    /// Number of rounds, in each of which all sides are measured.
    rounds: usize,
    /// Duration of one measurement.
    turn: Duration,
}

impl Rounds {
    /// The number of rounds for figures that vary widely.
    fn often(self) -> usize {
        self.rounds.max(9)
    }

    /// The duration of a measurement as an argument for a client.
    fn millis(self) -> u128 {
        self.turn.as_millis()
    }
}

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// What to measure.
    #[arg(value_parser = [&SCENARIOS[..], &["all"]].concat(), required_unless_present = "role")]
    scenarios: Vec<String>,
    /// Fewer and shorter rounds.
    #[arg(long)]
    quick: bool,
    #[arg(long, env = ROLE, hide = true)]
    role: Option<String>,
}

pub(crate) async fn run(options: Options) -> Outcome<()> {
    match options.role.as_deref().unwrap_or_default().split(' ').collect::<Vec<_>>()[..] {
        [""] => machine::start_again(),
        ["machine"] => measure(&options).await,
        ["pod", name] => pod::serve(name).await,
        ["proxy", first, pod] => idle::serve(first.parse()?, pod.parse()?).await,
        ref words => client::run(words).await,
    }
}

async fn measure(options: &Options) -> Outcome<()> {
    let (rounds, turn) = if options.quick { (5, 500) } else { (7, 2000) };
    let extent = Rounds { rounds, turn: Duration::from_millis(turn) };
    // Pods and clients inherit the limit.
    let _ = open_files();
    machine::begin().await?;
    let mut failed = Vec::new();
    for scenario in expand(&options.scenarios, &SCENARIOS) {
        let measured = limited(SCENARIO_TIMEOUT, async {
            match scenario {
                "services" => services::run(extent).await,
                "many" => many::run(extent).await,
                "change" => change::run(extent).await,
                "dns" => dns::run(extent).await,
                "ingress" => ingress::run(extent).await,
                _ => idle::run().await,
            }
        });
        let measured = measured.await;
        // Remove the Services before the next scenario.
        if let Err(error) = measured.and(machine::clear().await) {
            println!("{scenario}: {error}");
            failed.push(scenario);
        }
    }
    match failed.is_empty() {
        true => Ok(()),
        false => Err(format!("figures are missing of {}", failed.join(", ")).into()),
    }
}

/// One side in percent of another, per round.
fn ratios(one: &[f64], other: &[f64]) -> Vec<f64> {
    one.iter().zip(other).map(|(one, other)| 100.0 * one / other).collect()
}

/// CPU seconds that this machine has spent on everything, including the kernel.
fn busy() -> Outcome<f64> {
    let stat = std::fs::read_to_string("/proc/stat")?;
    let fields = stat.lines().next().unwrap_or_default().split_whitespace().skip(1);
    let ticks: Vec<f64> = fields.map(str::parse).collect::<Result<_, _>>()?;
    // Everything except idle time and waiting for disks.
    let spent = ticks.iter().take(8).enumerate().filter(|(at, _)| !matches!(at, 3 | 4));
    Ok(spent.map(|(_, ticks)| ticks).sum::<f64>() / 100.0)
}

/// Adds a time limit to a future.
async fn limited<T>(limit: Duration, work: impl Future<Output = Outcome<T>>) -> Outcome<T> {
    let done = timeout(&*SystemClock::shared(), limit, work).await;
    done.unwrap_or_else(|| Err(format!("it is not done within {limit:?}").into()))
}

/// Polls until a condition holds.
async fn until(what: &str, mut is_so: impl AsyncFnMut() -> bool) -> Outcome<()> {
    let begin = Instant::now();
    while !is_so().await {
        if begin.elapsed() > WAIT_TIMEOUT {
            return Err(format!("{what}: not within {WAIT_TIMEOUT:?}").into());
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    Ok(())
}

/// Waits until a server accepts connections.
async fn reached(address: SocketAddrV4) -> Outcome<()> {
    until(&format!("{address} answers"), async || TcpStream::connect(address).await.is_ok()).await
}
