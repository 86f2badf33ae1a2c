//! The latest figures, stored in the cache directory as `bench-figures.json`, or in the file that
//! `BENCH_FIGURES` names.
//!
//! Invariant: the file is always complete. A new measurement of a figure replaces the previous one.

use quorate_seams::SystemClock;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::error::Error;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::{env, fs};
use tempfile::NamedTempFile;

/// A figure with the results of each side.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Saved {
    pub(crate) figure: String,
    pub(crate) unit: String,
    /// Ours is first.
    pub(crate) sides: Vec<Side>,
}

/// The results of one side.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Side {
    pub(crate) name: String,
    /// One per round.
    pub(crate) values: Vec<f64>,
    /// The promised target, such as `>= 150 /s`.
    pub(crate) promise: String,
    pub(crate) missed: bool,
}

/// Where a figure comes from.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Source {
    /// The arguments of `quorate-bench`.
    pub(crate) command: String,
    pub(crate) machine: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) source: Source,
    /// Unix time in seconds.
    pub(crate) measured: i64,
    #[serde(flatten)]
    pub(crate) saved: Saved,
}

/// All figures by bench and name, in the order in which they were first measured.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Figures(Vec<Entry>);

/// The path of the file.
pub(crate) fn path() -> Result<PathBuf, &'static str> {
    if let Some(path) = env::var_os("BENCH_FIGURES") {
        return Ok(path.into());
    }
    let home = || Some(PathBuf::from(env::var_os("HOME")?).join(".cache"));
    let cache = env::var_os("XDG_CACHE_HOME").map(PathBuf::from).or_else(home);
    Ok(cache.ok_or("neither BENCH_FIGURES nor HOME is set")?.join("quorate/bench-figures.json"))
}

/// Saves figures for the report. If that fails, the bench continues.
#[allow(clippy::print_stderr, reason = "a bench speaks to a person")]
pub(crate) fn save(saved: impl IntoIterator<Item = Saved>) {
    if let Err(error) = path().map_err(Into::into).and_then(|path| add(&path, saved)) {
        eprintln!("the figures are not kept for `quorate-bench report`: {error}");
    }
}

fn add(path: &Path, saved: impl IntoIterator<Item = Saved>) -> Result<(), Box<dyn Error>> {
    let mut figures = Figures::read(path)?;
    let source = Source { command: command(env::args().skip(1)), machine: machine() };
    let measured = SystemClock::shared().wall().as_secs();
    for saved in saved {
        figures.put(Entry { source: source.clone(), measured, saved });
    }
    figures.write(path)
}

/// The command without options that concern only one machine or a part of a run.
fn command(mut words: impl Iterator<Item = String>) -> String {
    let mut found = Vec::new();
    while let Some(word) = words.next() {
        match word.as_str() {
            "--part" => {}
            "--dir" => drop(words.next()),
            _ => found.push(word),
        }
    }
    found.join(" ")
}

/// CPU model, number of cores, memory and kernel.
fn machine() -> String {
    let read = |path| fs::read_to_string(path).unwrap_or_default();
    let value = |text: &str, name: &str| {
        let line = text.lines().find(|line| line.starts_with(name));
        line.and_then(|line| line.split_once(':')).map(|(_, value)| value.trim().to_owned())
    };
    let memory = value(&read("/proc/meminfo"), "MemTotal").unwrap_or_default();
    let kib: u64 = memory.trim_end_matches(" kB").parse().unwrap_or(0);
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let processor = value(&read("/proc/cpuinfo"), "model name");
    format!(
        "{}, {cores} cores, {} GiB, Linux {}",
        processor.as_deref().unwrap_or(env::consts::ARCH),
        (kib + (1 << 19)) >> 20,
        read("/proc/sys/kernel/osrelease").trim()
    )
}

impl Entry {
    /// The bench that measures it: the first word of its command.
    pub(crate) fn bench(&self) -> &str {
        self.source.command.split(' ').next().unwrap_or_default()
    }

    /// Whether a side misses its target.
    pub(crate) fn is_missed(&self) -> bool {
        self.saved.sides.iter().any(|side| side.missed)
    }
}

impl Figures {
    /// Reads the saved figures; none if there is no file.
    pub(crate) fn read(path: &Path) -> Result<Self, Box<dyn Error>> {
        let named = |error: &dyn Error| format!("{}: {error}", path.display());
        match fs::read(path) {
            Ok(text) => Ok(serde_json::from_slice(&text).map_err(|error| named(&error))?),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(named(&error).into()),
        }
    }

    fn write(&self, path: &Path) -> Result<(), Box<dyn Error>> {
        let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
        fs::create_dir_all(dir)?;
        let mut file = NamedTempFile::new_in(dir)?;
        file.write_all(&serde_json::to_vec_pretty(self)?)?;
        file.persist(path)?;
        Ok(())
    }

    fn put(&mut self, entry: Entry) {
        let same = |old: &&mut Entry| {
            old.saved.figure == entry.saved.figure && old.bench() == entry.bench()
        };
        match self.0.iter_mut().find(same) {
            Some(old) => *old = entry,
            None => self.0.push(entry),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// The commands that the figures come from.
    pub(crate) fn commands(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|entry| entry.source.command.as_str())
    }

    /// The figures, grouped by bench.
    pub(crate) fn by_bench(&self) -> BTreeMap<&str, Vec<&Entry>> {
        let mut benches: BTreeMap<&str, Vec<&Entry>> = BTreeMap::new();
        for entry in &self.0 {
            benches.entry(entry.bench()).or_default().push(entry);
        }
        benches
    }
}

#[cfg(test)]
pub(crate) fn sample(figure: &str, command: &str, values: &[f64]) -> Figures {
    let mut figures = Figures::default();
    let side = |name: &str, times: f64, promise: &str| Side {
        name: name.to_owned(),
        values: values.iter().map(|value| value * times).collect(),
        promise: promise.to_owned(),
        missed: !promise.is_empty(),
    };
    let sides = vec![side("ours", 1.0, ""), side("etcd 3.4", 0.5, ">= 3x")];
    let saved = Saved { figure: figure.to_owned(), unit: "/s".to_owned(), sides };
    let source = Source { command: command.to_owned(), machine: "a machine".to_owned() };
    figures.put(Entry { source, measured: 1_700_000_000, saved });
    figures
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_figure_that_is_measured_again_replaces_the_former_one() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("new/figures.json");
        assert!(Figures::read(&path).unwrap().is_empty());
        let mut figures = sample("puts", "store put", &[1.0]);
        figures.put(sample("puts", "store all --quick", &[2.0]).0.remove(0));
        figures.put(sample("puts", "api", &[3.0]).0.remove(0));
        figures.write(&path).unwrap();
        let read = Figures::read(&path).unwrap();
        let firsts: Vec<f64> = read.0.iter().map(|one| one.saved.sides[0].values[0]).collect();
        assert_eq!(firsts, [2.0, 3.0]);
        assert_eq!(read.0[0].source.command, "store all --quick");
        fs::write(&path, "[{").unwrap();
        assert!(Figures::read(&path).unwrap_err().to_string().contains("figures.json"));
    }

    #[test]
    fn a_command_is_recorded_without_its_directory() {
        let words = "scale --part small idle --quick --dir /tmp/x".split(' ').map(str::to_owned);
        assert_eq!(command(words), "scale small idle --quick");
        assert!(machine().contains(" cores, "), "{}", machine());
    }
}
