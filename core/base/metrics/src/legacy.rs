//! Names that are kept only for programs written against earlier releases.

use crate::{ProgressDisplay, ProgressStatus};
use std::io::{self, Write};

/// The former name of [`ProgressDisplay`].
#[deprecated(note = "renamed to `ProgressDisplay`")]
pub type ShownProgress = ProgressDisplay;

/// Shows the work of this process in the last line of the terminal that standard error goes to, as
/// plain text. If it goes to a file or a pipe, nothing is written.
#[deprecated(note = "use `draw_progress` of the feature `terminal`, or `Progress::running`")]
pub fn show_progress() -> ProgressDisplay {
    ProgressDisplay::start(|status| {
        let line = status.map(|ProgressStatus { name, done, total, elapsed }| {
            let percent = done.saturating_mul(100).checked_div(total);
            let percent = percent.map(|it| format!(": {} %", it.min(100))).unwrap_or_default();
            format!("{name:.60}{percent}, {} s", elapsed.as_secs())
        });
        // If the line cannot be written, nothing is lost.
        let _ = write!(io::stderr(), "\x1b[K{}", line.unwrap_or_default());
    })
}
