//! Defects of the log file, applied after the task has exited.

use super::Fault;
use std::path::Path;

/// Damages a complete log.
pub(super) fn corrupt(fault: Option<Fault>, log: &Path) -> std::io::Result<()> {
    let spoil: fn((usize, &str)) -> Option<String> = match fault {
        _ if !log.exists() => return Ok(()),
        Some(Fault::TruncatesOutput) => |(at, line)| (at < 1000).then(|| line.to_owned()),
        Some(Fault::DropsOutput) => |_| None,
        Some(Fault::MixesStreams) => |(_, line)| Some(line.replacen(" stderr ", " stdout ", 1)),
        Some(Fault::DropsPartialLines) => |(_, line)| (!line.contains(" P ")).then(|| line.into()),
        _ => return Ok(()),
    };
    let text = std::fs::read_to_string(log)?;
    let text: String = text.lines().enumerate().filter_map(spoil).map(|line| line + "\n").collect();
    std::fs::write(log, text)
}
