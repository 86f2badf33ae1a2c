//! The CPU time of the processes of one side.

use crate::Outcome;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// How long the use at rest is measured.
const REST: Duration = Duration::from_secs(3);
/// The time for replicas to catch up after a load, and for its connections to end.
const AFTERMATH: Duration = Duration::from_millis(300);

pub(super) struct Meter {
    pids: Vec<u32>,
    /// CPU seconds in each second at rest.
    rest: f64,
}

impl Meter {
    /// Measures what these processes take while they are idle.
    pub(super) async fn at_rest(pids: Vec<u32>) -> Outcome<Self> {
        sleep(REST).await;
        let before = cpu_seconds(&pids)?;
        sleep(REST).await;
        Ok(Self { rest: (cpu_seconds(&pids)? - before) / REST.as_secs_f64(), pids })
    }

    /// Runs a load, which returns its number of calls.
    #[allow(clippy::cast_precision_loss, reason = "far fewer calls than 2^52")]
    pub(super) async fn micros_per_call(
        &self,
        load: impl Future<Output = Outcome<u64>>,
    ) -> Outcome<f64> {
        let began = Instant::now();
        let before = cpu_seconds(&self.pids)?;
        let calls = load.await?;
        sleep(AFTERMATH).await;
        let used = cpu_seconds(&self.pids)? - before - self.rest * began.elapsed().as_secs_f64();
        Ok(used * 1e6 / calls as f64)
    }
}

/// The CPU time of processes and their children, and of the ended children of this one, such as `pgbench`.
fn cpu_seconds(pids: &[u32]) -> Outcome<f64> {
    let mut ticks = 0.0;
    for entry in std::fs::read_dir("/proc")? {
        let Ok(pid) = entry?.file_name().to_string_lossy().parse::<u32>() else { continue };
        // It may have ended meanwhile.
        let Ok(stat) = std::fs::read_to_string(format!("/proc/{pid}/stat")) else { continue };
        let (_, rest) = stat.rsplit_once(')').ok_or("/proc/<pid>/stat has another form")?;
        // From field 3 on. Field 4 is the parent, 14 and 15 are its own times, 16 and 17 those of ended children.
        let fields: Vec<_> = rest.split_whitespace().collect();
        let counted = if pids.contains(&pid) || pids.contains(&fields[1].parse()?) {
            &fields[11..15]
        } else if pid == std::process::id() {
            &fields[13..15]
        } else {
            continue;
        };
        ticks += counted.iter().map(|it| it.parse::<f64>()).sum::<Result<f64, _>>()?;
    }
    // On every architecture, Linux reports CPU times to user space in hundredths of a second.
    Ok(ticks / 100.0)
}
