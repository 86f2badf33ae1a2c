//! Command-line options.

use super::perf;
use clap::builder::PossibleValue;
use std::path::PathBuf;
use std::time::Duration;

/// A scenario: its name, what it measures, and its time limit in seconds.
type Scenario = (&'static str, &'static str, u32);

/// The scenarios in the order in which they run, before those of [`perf`]. Consecutive ones share a cluster.
const SCENARIOS: [Scenario; 3] = [
    ("sustained", "50,000 pods on 5,000 nodes, and what one more pod costs", 150),
    ("idle", "5,000 nodes and 150,000 pods while nothing happens", 150),
    ("restart", "that cluster again from its disk, until its controllers run", 60),
];
/// Time limit for each scenario of [`perf`] in seconds.
const PERF_TIME_LIMIT: u32 = 45;
/// Seconds for the whole run, which takes at most ten minutes including cleanup.
const DEFAULT_LIMIT: u32 = 580;

#[derive(Clone, Debug, clap::Parser)]
pub(crate) struct Options {
    /// What to measure.
    #[arg(value_parser = possible_values(), default_value = "all")]
    scenarios: Vec<String>,
    /// Run one part in this process.
    #[arg(long = "part", hide = true)]
    pub(crate) is_part: bool,
    /// Number of nodes.
    #[arg(long, value_name = "N")]
    nodes: Option<u32>,
    /// Number of pods.
    #[arg(long, value_name = "N")]
    pods: Option<u32>,
    /// Divide the default sizes by this number.
    #[arg(long, value_name = "N")]
    divide: Option<u32>,
    /// Number of pods per transaction of the client (default: 100).
    #[arg(long, value_name = "N")]
    batch: Option<u32>,
    /// How long to observe an idle cluster (default: 30).
    #[arg(long, value_name = "N")]
    seconds: Option<u32>,
    /// Time limit for the whole run (default: 580).
    #[arg(long, value_name = "SECONDS")]
    limit: Option<u32>,
    /// The directory for all data.
    #[arg(long, env = "BENCH_DIR", default_value_os_t = std::env::temp_dir())]
    pub(crate) dir: PathBuf,
}

/// The size of a scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Size {
    pub(crate) nodes: u32,
    pub(crate) pods: u32,
}

impl Options {
    pub(crate) fn scenarios(&self) -> Vec<&'static str> {
        let named = |word: &String| -> Vec<_> {
            match word.as_str() {
                "perf" => perf_names().collect(),
                word => names().filter(|name| word == "all" || word == *name).collect(),
            }
        };
        self.scenarios.iter().flat_map(named).collect()
    }

    /// The options that were given, to be passed on to the processes of the parts.
    pub(crate) fn forwarded(&self) -> Vec<String> {
        let flags = ["--nodes", "--pods", "--divide", "--batch", "--seconds", "--limit"];
        let values = [self.nodes, self.pods, self.divide, self.batch, self.seconds, self.limit];
        let given =
            |(flag, value): (&str, Option<u32>)| Some([flag.to_owned(), value?.to_string()]);
        flags.into_iter().zip(values).filter_map(given).flatten().collect()
    }

    pub(crate) fn batch(&self) -> u32 {
        self.batch.unwrap_or(100).max(1)
    }

    pub(crate) fn idle_time(&self) -> Duration {
        Duration::from_secs(self.seconds.unwrap_or(30).max(1).into())
    }

    pub(crate) fn limit(&self) -> Duration {
        Duration::from_secs(self.limit.unwrap_or(DEFAULT_LIMIT).into())
    }

    /// The size of a scenario whose default is this many nodes and pods.
    pub(crate) fn size(&self, nodes: u32, pods: u32) -> Size {
        let chosen = |chosen: Option<u32>, usual: u32| {
            chosen.unwrap_or_else(|| (usual / self.divide.unwrap_or(1).max(1)).max(1))
        };
        Size { nodes: chosen(self.nodes, nodes), pods: chosen(self.pods, pods) }
    }

    /// The time limit of a scenario. It grows with the limit for the whole run.
    pub(crate) fn time_limit(&self, scenario: &str) -> Duration {
        let known = SCENARIOS.iter().find(|(name, ..)| *name == scenario);
        self.stretched(known.map_or(PERF_TIME_LIMIT, |(.., seconds)| *seconds))
    }

    /// Scales a time limit in seconds with the limit for the whole run.
    pub(crate) fn stretched(&self, seconds: u32) -> Duration {
        self.limit() * seconds / DEFAULT_LIMIT
    }

    /// Splits the scenarios into parts that do not depend on each other.
    pub(crate) fn parts(&self) -> Vec<Vec<&'static str>> {
        let is_large = |scenario: &str| SCENARIOS.iter().any(|(name, ..)| *name == scenario);
        let share = |one: &&str, next: &&str| is_large(one) && is_large(next);
        self.scenarios().chunk_by(share).map(<[_]>::to_vec).collect()
    }
}

fn names() -> impl Iterator<Item = &'static str> {
    SCENARIOS.iter().map(|(name, ..)| *name).chain(perf_names())
}

fn perf_names() -> impl Iterator<Item = &'static str> {
    perf::SCENARIOS.iter().map(|scenario| scenario.name)
}

fn possible_values() -> Vec<PossibleValue> {
    let own = SCENARIOS.iter().map(|(name, about, _)| PossibleValue::new(name).help(about));
    let perf = PossibleValue::new("perf").help("all that follow, from scheduler_perf");
    own.chain(["all".into(), perf]).chain(perf_names().map(Into::into)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    fn parsed(line: &str) -> Options {
        Options::parse_from(["scale"].into_iter().chain(line.split_whitespace()))
    }

    #[test]
    fn scenarios_that_share_a_cluster_run_in_one_part() {
        let options =
            parsed("SchedulingBasic sustained idle --seconds 5 restart TopologySpreading idle");
        let parts: Vec<String> = options.parts().iter().map(|part| part.join(" ")).collect();
        assert_eq!(
            parts,
            ["SchedulingBasic", "sustained idle restart", "TopologySpreading", "idle"]
        );
        assert_eq!(options.forwarded(), ["--seconds", "5"]);
        let all = parsed("");
        assert_eq!(all.scenarios(), parsed("all").scenarios());
        assert!(all.scenarios().ends_with(&parsed("perf").scenarios()));
    }

    #[test]
    fn sizes_can_be_set_or_divided() {
        let size = |line: &str| {
            let size = parsed(line).size(5000, 50_000);
            (size.nodes, size.pods)
        };
        assert_eq!(size(""), (5000, 50_000));
        assert_eq!(size("--divide 100"), (50, 500));
        assert_eq!(size("--nodes 7 --divide 9999999"), (7, 1));
    }

    #[test]
    fn scenario_limits_scale_with_the_total_limit() {
        assert_eq!(parsed("").time_limit("restart"), Duration::from_secs(60));
        assert_eq!(parsed("--limit 5800").time_limit("restart"), Duration::from_secs(600));
        let seconds: u32 = SCENARIOS.iter().map(|(.., seconds)| seconds).sum();
        assert!(seconds < DEFAULT_LIMIT, "the first ones can all be given up");
    }

    #[test]
    fn invalid_arguments_are_rejected() {
        for (word, words) in
            [("restar", "'restart'"), ("--nodes", "required"), ("--dir", "required")]
        {
            let error = Options::try_parse_from(["scale", word]).unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }
}
