//! `overload` and `saturation`: five processes with the default settings send more commands than the cluster can apply.

mod message;
pub(crate) mod process;
mod senders;

use super::Options;
use crate::Outcome;
use crate::figure::{print, print_count};
use message::{Counts, Load};
use senders::{PROCESSES, Senders};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// The CPU time that a command takes beside its write.
const WORKLOADS: [(&str, Duration); 2] =
    [("commands of 1 ms", Duration::from_millis(1)), ("trivial commands", Duration::ZERO)];
/// The loads, as multiples of the capacity.
const FACTORS: [f64; 2] = [2.0, 10.0];
/// The capacity is the best rate with any of these numbers of callers in each process.
const CALLERS: [usize; 2] = [32, 256];
const PEAK_WARM_UP: Duration = Duration::from_secs(1);
const PEAK_TIME: Duration = Duration::from_secs(5);
/// Longer than it takes the queues to fill.
const WARM_UP: Duration = Duration::from_secs(12);
const MEASURING_TIME: Duration = Duration::from_secs(10);
const SATURATION_TIME: Duration = Duration::from_mins(5);

/// What all processes have done in some time.
struct Interval {
    counts: Counts,
    seconds: f64,
}

impl Interval {
    fn rate(&self) -> f64 {
        self.counts.acknowledged as f64 / self.seconds
    }

    fn cpu_micros(&self) -> f64 {
        1e6 * self.counts.cpu_seconds / self.counts.acknowledged.max(1) as f64
    }
}

/// Acknowledged commands beyond the capacity, in relation to the peak of the same round.
pub(super) async fn overload(options: &Options) -> Outcome<()> {
    let mut senders = Senders::start(&options.dir).await?;
    for (name, cost) in WORKLOADS {
        let mut peaks = Vec::new();
        let mut overloads = FACTORS.map(|_| Vec::new());
        for _ in 0..options.rounds {
            let peak = peak(&mut senders, cost).await?;
            for (factor, intervals) in FACTORS.iter().zip(&mut overloads) {
                let load = steady(factor * peak.rate(), cost);
                intervals.push(measure(&mut senders, load, WARM_UP, MEASURING_TIME).await?);
            }
            peaks.push(peak);
        }
        let rates: Vec<_> = peaks.iter().map(Interval::rate).collect();
        print(format!("{name}: peak"), "/s", rates);
        let cpu: Vec<_> = peaks.iter().map(Interval::cpu_micros).collect();
        print(format!("{name}: CPU per command at the peak"), "µs", cpu);
        for (factor, intervals) in FACTORS.iter().zip(&overloads) {
            print_overload(&format!("{name}, {factor} times the capacity"), intervals, &peaks);
        }
    }
    Ok(())
}

fn print_overload(name: &str, intervals: &[Interval], peaks: &[Interval]) {
    let to_peak = |count: fn(&Counts) -> usize| {
        let rates = intervals.iter().map(|it| count(&it.counts) as f64 / it.seconds);
        rates.zip(peaks).map(|(rate, peak)| rate / peak.rate()).collect::<Vec<_>>()
    };
    print(format!("{name}: sent, to the peak"), "times", to_peak(|counts| counts.sent));
    let acknowledged = to_peak(|counts| counts.acknowledged);
    print(format!("{name}: acknowledged, to the peak"), "times", acknowledged);
    let cpu: Vec<_> = intervals.iter().map(Interval::cpu_micros).collect();
    print(format!("{name}: CPU per acknowledged command"), "µs", cpu);
    let failed = intervals.iter().map(|it| it.counts.failed).sum();
    let sent = intervals.iter().map(|it| it.counts.sent).sum();
    print_count(format!("{name}: failures other than refusals"), failed, sent);
}

/// Elections and lost grants at twice the capacity, while other threads use every core.
pub(super) async fn saturation(options: &Options) -> Outcome<()> {
    let mut senders = Senders::start(&options.dir).await?;
    let capacity = peak(&mut senders, Duration::ZERO).await?.rate();
    let before = senders.counts().await?;
    let spinning = Spinning::start()?;
    let load = steady(2.0 * capacity, Duration::ZERO);
    let interval = measure(&mut senders, load, Duration::ZERO, SATURATION_TIME).await?;
    drop(spinning);
    let all = senders.counts().await?.since(before);

    let name = "five minutes at full load, with all cores busy";
    print(format!("{name}: acknowledged commands"), "/s", [interval.rate()]);
    print(format!("{name}: elections"), "times", [all.term as f64]);
    print_count(format!("{name}: lost grants"), all.released, before.acquired - before.released);
    print_count(format!("{name}: failures other than refusals"), all.failed, all.sent);
    Ok(())
}

fn steady(rate: f64, cost: Duration) -> Load {
    Load::Steady { rate: rate / PROCESSES as f64, cost }
}

async fn peak(senders: &mut Senders, cost: Duration) -> Outcome<Interval> {
    let mut intervals = Vec::new();
    for callers in CALLERS {
        let load = Load::Callers { callers, cost };
        intervals.push(measure(senders, load, PEAK_WARM_UP, PEAK_TIME).await?);
    }
    let best = intervals.into_iter().max_by(|a, b| a.rate().total_cmp(&b.rate()));
    Ok(best.ok_or("nothing was measured")?)
}

/// Applies a load, and returns once all its commands are answered.
async fn measure(
    senders: &mut Senders,
    load: Load,
    warm_up: Duration,
    time: Duration,
) -> Outcome<Interval> {
    senders.set_load(load).await?;
    sleep(warm_up).await;
    let before = senders.counts().await?;
    let began = Instant::now();
    sleep(time).await;
    let counts = senders.counts().await?.since(before);
    let seconds = began.elapsed().as_secs_f64();
    senders.set_load(Load::None).await?;
    senders.wait("commands are not answered", Counts::is_answered).await?;
    Ok(Interval { counts, seconds })
}

/// Keeps every core busy until it is dropped.
struct Spinning(Arc<AtomicBool>);

impl Spinning {
    fn start() -> Outcome<Self> {
        let spinning = Self(Arc::new(AtomicBool::new(true)));
        for _ in 0..std::thread::available_parallelism()?.get() {
            let goes_on = Arc::clone(&spinning.0);
            std::thread::spawn(move || {
                while goes_on.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            });
        }
        Ok(spinning)
    }
}

impl Drop for Spinning {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Relaxed);
    }
}
