//! Defects of the log file, applied after the task has exited.

use super::Fault;
use std::path::Path;

/// Damages a complete log.
pub(super) fn corrupt(fault: Option<Fault>, log: &Path) -> std::io::Result<()> {
    let spoiled = matches!(
        fault,
        Some(Fault::TruncatesOutput | Fault::MixesStreams | Fault::DropsPartialLines)
    );
    if !spoiled || !log.exists() {
        return Ok(());
    }
    let text = std::fs::read_to_string(log)?;
    let lines = text.lines();
    let kept: Vec<String> = match fault {
        Some(Fault::TruncatesOutput) => lines.take(1000).map(str::to_owned).collect(),
        Some(Fault::MixesStreams) => {
            lines.map(|line| line.replacen(" stderr ", " stdout ", 1)).collect()
        }
        _ => lines.filter(|line| !line.contains(" P ")).map(str::to_owned).collect(),
    };
    let text: String = kept.into_iter().map(|line| line + "\n").collect();
    std::fs::write(log, text)
}
