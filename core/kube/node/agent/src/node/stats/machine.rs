//! The usage of the whole machine, from `/proc`.

use super::cgroup::{Figures, counts};
use crate::node::usage::nano_cores;
use quorate_seams::sync::Mutex;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::time::Duration;

/// The shortest time over which the CPU usage is averaged.
const WINDOW_MS: u64 = 10_000;
const MICROS_PER_TICK: u64 = 10_000;

/// What an interface has received and transmitted: bytes, packets, errors, and dropped packets.
pub(super) type Traffic = [[u64; 4]; 2];
/// The name and traffic of the machine's main interface.
pub(super) type Uplink = Option<(String, Traffic)>;

/// The time and the CPU time of two earlier measurements, the older first.
#[derive(Debug, Default)]
pub(super) struct Machine(Mutex<Option<[(i64, u64); 2]>>);

pub(super) struct Measured {
    pub(super) figures: Figures,
    pub(super) booted_ms: i64,
    pub(super) memory: Option<u64>,
}

pub(super) fn read(file: &str) -> String {
    read_in(Path::new("/proc"), file)
}

fn read_in(kernel: &Path, file: &str) -> String {
    // These files tell no length, and would otherwise be read in many small pieces.
    let mut text = String::with_capacity(16 << 10);
    let read =
        File::open(kernel.join(file)).and_then(|it| it.take(u64::MAX).read_to_string(&mut text));
    read.map(|_| text).unwrap_or_default()
}

/// The CPU time in microseconds and the working set in bytes, from a directory like `/proc`.
pub(crate) fn machine_totals(kernel: &Path) -> Option<(u64, u64)> {
    let Measured { figures, .. } = Machine::default().measure_in(kernel, 0);
    figures.cpu_us.zip(figures.working_set)
}

impl Machine {
    pub(super) fn measure(&self, at_ms: i64) -> Measured {
        self.measure_in(Path::new("/proc"), at_ms)
    }

    fn measure_in(&self, kernel: &Path, at_ms: i64) -> Measured {
        let read = |file| read_in(kernel, file);
        let stat = read("stat");
        let ticks = stat.split_ascii_whitespace().skip(1).map_while(|it| it.parse::<u64>().ok());
        // Without the time in which it was idle or waited for disks.
        let busy = ticks.take(7).enumerate().filter(|(at, _)| !matches!(at, 3 | 4));
        let cpu_us = busy.map(|(_, ticks)| ticks * MICROS_PER_TICK).reduce(u64::saturating_add);
        let booted_ms = counts(&stat, "", ["btime"])[0].unwrap_or(0).cast_signed() * 1000;
        let nano_cores = cpu_us.map(|cpu_us| {
            let mut earlier = self.0.lock();
            let earlier = earlier.get_or_insert([(booted_ms, 0); 2]);
            if at_ms.abs_diff(earlier[1].0) >= WINDOW_MS {
                *earlier = [earlier[1], (at_ms, cpu_us)];
            }
            nano_cores(
                cpu_us.saturating_sub(earlier[0].1),
                Duration::from_millis(at_ms.abs_diff(earlier[0].0)),
            )
        });
        let names = [
            "MemTotal:",
            "AnonPages:",
            "Cached:",
            "Buffers:",
            "Inactive(file):",
            "SwapTotal:",
            "SwapFree:",
        ];
        let [total, rss, cached, buffers, inactive, swap, free_swap] =
            counts(&read("meminfo"), "", names).map(|kib| Some(kib? * 1024));
        let [page_faults, major_page_faults] =
            counts(&read("vmstat"), "", ["pgfault", "pgmajfault"]);
        let less = |all: Option<u64>, part: Option<u64>| Some(all?.saturating_sub(part?));
        let (memory, cache) =
            ([rss, cached, buffers].into_iter().sum(), [cached, buffers].into_iter().sum());
        let (working_set, swap) = (less(memory, inactive), less(swap, free_swap));
        let threads = read("loadavg").split([' ', '/']).nth(4).and_then(|it| it.parse().ok());
        let figures = Figures {
            at_ms,
            cpu_us,
            nano_cores,
            memory,
            working_set,
            rss,
            cache,
            swap,
            page_faults,
            major_page_faults,
            threads,
            ..Figures::default()
        };
        Measured { figures, booted_ms, memory: total }
    }
}

/// The interfaces of the node's network by name.
pub(super) fn interfaces() -> BTreeMap<String, Traffic> {
    let interface = |line: &str| {
        let (name, rest) = line.split_once(':')?;
        let numbers: Vec<u64> =
            rest.split_ascii_whitespace().take(12).map_while(|it| it.parse().ok()).collect();
        Some((name.trim().to_owned(), [*numbers.first_chunk()?, *numbers.get(8..)?.first_chunk()?]))
    };
    read("thread-self/net/dev").lines().filter_map(interface).collect()
}

/// The interface of the default route, or else that of the first route.
pub(super) fn uplink(mut interfaces: BTreeMap<String, Traffic>) -> Uplink {
    let routes = read("thread-self/net/route");
    let all = || routes.lines().skip(1).filter_map(|it| it.split_once('\t'));
    let (name, _) = all().find(|(_, to)| to.starts_with("00000000")).or_else(|| all().next())?;
    interfaces.remove_entry(name)
}
