//! CPU time and memory of processes.

use crate::Outcome;

/// CPU seconds of processes so far: user and system, fields 14 and 15 of `/proc/<pid>/stat`.
pub(crate) fn cpu_seconds(pids: &[u32]) -> Outcome<f64> {
    let mut sum = 0.0;
    for pid in pids {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
        let (_, rest) = stat.rsplit_once(')').ok_or("/proc/<pid>/stat has another form")?;
        let fields: Vec<&str> = rest.split_whitespace().collect();
        for at in [11, 12] {
            let ticks: f64 = fields.get(at).ok_or("/proc/<pid>/stat is short")?.parse()?;
            // On every architecture, Linux reports CPU times to user space in hundredths of a
            // second.
            sum += ticks / 100.0;
        }
    }
    Ok(sum)
}

/// Resident memory of processes in MiB.
pub(crate) fn resident_mib(pids: &[u32]) -> Outcome<f64> {
    sum_of_status(pids, "VmRSS:")
}

/// Peak resident memory of processes since [`reset_peak`], in MiB.
pub(crate) fn peak_mib(pids: &[u32]) -> Outcome<f64> {
    sum_of_status(pids, "VmHWM:")
}

/// Resets the peak memory of processes.
pub(crate) fn reset_peak(pids: &[u32]) -> Outcome<()> {
    for pid in pids {
        // 5 resets only the peak (`man 5 proc`).
        std::fs::write(format!("/proc/{pid}/clear_refs"), "5")?;
    }
    Ok(())
}

fn sum_of_status(pids: &[u32], field: &str) -> Outcome<f64> {
    pids.iter().map(|pid| mib(&format!("/proc/{pid}/status"), field)).sum()
}

/// A size in a file such as `/proc/meminfo`.
pub(crate) fn mib(file: &str, field: &str) -> Outcome<f64> {
    let text = std::fs::read_to_string(file)?;
    let line = text.lines().find_map(|line| line.strip_prefix(field));
    let line = line.ok_or_else(|| format!("{file} has no {field}"))?;
    Ok(line.trim().trim_end_matches(" kB").parse::<f64>()? / 1024.0)
}
