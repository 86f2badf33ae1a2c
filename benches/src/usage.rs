//! CPU time and memory of processes.

use crate::Outcome;

/// CPU seconds of this process so far: user and system, fields 14 and 15 of `/proc/<pid>/stat`.
pub(crate) fn cpu_seconds() -> Outcome<f64> {
    let stat = std::fs::read_to_string("/proc/self/stat")?;
    let (_, rest) = stat.rsplit_once(')').ok_or("/proc/<pid>/stat has another form")?;
    let ticks = rest.split_whitespace().skip(11).take(2).map(str::parse::<f64>);
    // On every architecture, Linux reports CPU times to user space in hundredths of a second.
    Ok(ticks.sum::<Result<f64, _>>()? / 100.0)
}

pub(crate) fn resident_mib(pid: u32) -> Outcome<f64> {
    mib(&format!("/proc/{pid}/status"), "VmRSS:")
}

/// Runs `work`, and returns by how much the resident memory of a process grew at its peak.
pub(crate) async fn growth_mib<T>(
    pid: u32,
    work: impl Future<Output = Outcome<T>>,
) -> Outcome<(T, f64)> {
    let before = resident_mib(pid)?;
    // 5 resets only the peak (`man 5 proc`).
    std::fs::write(format!("/proc/{pid}/clear_refs"), "5")?;
    let done = work.await?;
    Ok((done, mib(&format!("/proc/{pid}/status"), "VmHWM:")? - before))
}

/// A size in a file such as `/proc/meminfo`.
pub(crate) fn mib(file: &str, field: &str) -> Outcome<f64> {
    let text = std::fs::read_to_string(file)?;
    let line = text.lines().find_map(|line| line.strip_prefix(field));
    let line = line.ok_or_else(|| format!("{file} has no {field}"))?;
    Ok(line.trim().trim_end_matches(" kB").parse::<f64>()? / 1024.0)
}
