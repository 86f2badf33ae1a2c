//! `quorate-bench store`: the store's promised figures, compared with a real etcd on the same disk,
//! alternately.

mod bench;
mod in_process;
mod large;
mod large_list;
mod lease;
mod load;
mod machine;
mod mixed;
mod options;
mod phase;
mod put;
mod range;
mod restart;
mod sample;
mod server;
mod soak;
pub(crate) mod table;
mod watch;
mod wire;

use crate::Outcome;
use bench::Bench;
pub(crate) use options::Options;
use quorate_seams::SystemClock;
use table::Table;

pub(crate) async fn run(options: Options) -> Outcome<()> {
    let programs = server::programs(&options)?;
    let scenarios = options.scenarios.clone();
    let clock = SystemClock::shared();
    let mut bench = Bench { options, programs, clock, table: Table::default() };
    // A server that fails in one scenario may work in the others.
    let mut failures = Vec::new();
    for scenario in crate::expand(&scenarios, &options::SCENARIOS) {
        let done = match scenario {
            "put" => put::run(&mut bench).await,
            "range" => range::run(&mut bench).await,
            "mixed" => mixed::run(&mut bench).await,
            "watch" => watch::run(&mut bench).await,
            "lease" => lease::run(&mut bench).await,
            "restart" => restart::run(&mut bench).await,
            "machine" => machine::run(&mut bench).await,
            "soak" => soak::run(&mut bench).await,
            "large" => large::run(&mut bench).await,
            _ => large_list::run(&mut bench).await,
        };
        if let Err(error) = done {
            bench.say(&format!("{scenario} failed: {error}"));
            failures.push(format!("{scenario}: {error}"));
        }
    }
    bench.table.print();
    if failures.is_empty() { Ok(()) } else { Err(failures.join("; ").into()) }
}
