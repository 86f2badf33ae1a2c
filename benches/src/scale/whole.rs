//! A whole run. Each part has its own process, and a directory that is removed afterwards.

use super::Options;
use super::bench::{FAILED, MEASURED};
use crate::Outcome;
use crate::usage::mib;
use quorate::seams::{Monotonic, Seams, SharedClock};
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};

/// How often to check the time and the machine's free memory.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Memory that must stay free for other programs.
const RESERVE_MIB: f64 = 1024.0;
/// A part enforces the limits of its scenarios itself. If it takes this much longer, it is killed.
const GRACE: Duration = Duration::from_secs(10);

/// Runs the parts one after the other and forwards their output.
pub(crate) async fn run(options: &Options) -> Outcome<()> {
    let clock = Seams::system().clock;
    let end = clock.now() + options.limit();
    let mut missing = Vec::new();
    for part in options.parts() {
        let time_limit: Duration = part.iter().map(|name| options.time_limit(name)).sum();
        let limit = end.min(clock.now() + time_limit + GRACE);
        missing.extend(follow(options, &part, &clock, limit).await?);
    }
    if missing.is_empty() {
        return Ok(());
    }
    Err(format!("not measured: {}", missing.join(", ")).into())
}

/// Runs a part. Returns the scenarios that were not measured.
async fn follow(
    options: &Options,
    part: &[&'static str],
    clock: &SharedClock,
    end: Monotonic,
) -> Outcome<Vec<&'static str>> {
    let dir = tempfile::tempdir_in(&options.dir)?;
    let mut child = Command::new(std::env::current_exe()?)
        .args(["scale", "--part"])
        .args(part)
        .args(options.forwarded())
        .arg("--dir")
        .arg(dir.path())
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let mut left = part.iter();
    let mut missing = Vec::new();
    let report = |line: &str| {
        match line {
            MEASURED => {
                left.next();
            }
            FAILED => missing.extend(left.next()),
            row => println!("{row}"),
        }
        !left.as_slice().is_empty()
    };
    let ended = tokio::select! {
        ended = lines(&mut child, report) => ended,
        reason = abort_reason(clock, end) => Ok(reason.to_owned()),
        stopped = stopped() => stopped.and(Err("stopped by a signal".into())),
    };
    // The process may have exited already.
    let _ = child.kill().await;
    let reason = ended?;
    for name in left {
        println!("{name}: not measured, {reason}");
        missing.push(*name);
    }
    Ok(missing)
}

/// Passes each line that a process prints to `each`, until that returns false. What a part does
/// after its last scenario is not needed, because its directory is removed here. Returns how the
/// process has ended.
async fn lines(child: &mut Child, mut each: impl FnMut(&str) -> bool) -> Outcome<String> {
    let stdout = child.stdout.take().ok_or("the process has no output")?;
    let mut lines = BufReader::new(stdout).lines();
    while let Some(line) = lines.next_line().await? {
        if !each(&line) {
            return Ok("all was measured".to_owned());
        }
    }
    Ok(format!("its process ended with {}", child.wait().await?))
}

/// Waits until a part has to be stopped, and returns the reason.
async fn abort_reason(clock: &SharedClock, end: Monotonic) -> &'static str {
    while clock.now() < end {
        if mib("/proc/meminfo", "MemAvailable:").is_ok_and(|available| available < RESERVE_MIB) {
            return "the machine ran out of memory";
        }
        clock.sleep(POLL_INTERVAL).await;
    }
    "there was no time left"
}

/// Waits for SIGINT or SIGTERM.
async fn stopped() -> Outcome<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        interrupted = tokio::signal::ctrl_c() => interrupted?,
        _ = terminate.recv() => {}
    }
    Ok(())
}
