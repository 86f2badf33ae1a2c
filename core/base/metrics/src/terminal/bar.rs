//! Draws progress with indicatif.

use crate::{ProgressDisplay, ProgressStatus};
use indicatif::{ProgressBar, ProgressStyle};

/// Draws the work of this process in the last line of the terminal that standard error goes to. If
/// it goes to a file or a pipe, nothing is written.
pub fn draw_progress() -> ProgressDisplay {
    let mut bar = None;
    ProgressDisplay::start(move |status| match status {
        Some(status) => update(bar.get_or_insert_with(ProgressBar::new_spinner), status),
        // Dropping a bar clears its line.
        None => drop(bar.take()),
    })
}

fn update(bar: &ProgressBar, status: ProgressStatus) {
    // The name comes last, where it is cut to the width of the terminal.
    let template = match (status.done, status.total) {
        (0, 0) => "{elapsed} {wide_msg}",
        (_, 0) => "{elapsed} {decimal_bytes} {wide_msg}",
        _ => "{elapsed} {bar:10} {decimal_bytes} of {decimal_total_bytes} {wide_msg}",
    };
    bar.set_style(ProgressStyle::with_template(template).expect("the templates are valid"));
    bar.set_elapsed(status.elapsed);
    bar.update(|state| {
        state.set_len(status.total);
        state.set_pos(status.done);
    });
    bar.set_message(status.name);
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn the_bar_follows_the_status() {
        let (bar, elapsed) = (ProgressBar::hidden(), Duration::from_secs(7));
        for (done, total) in [(0, 0), (1000, 0), (3000, 4000)] {
            update(&bar, ProgressStatus { name: "pulling".to_owned(), done, total, elapsed });
            assert_eq!((bar.position(), bar.length()), (done, Some(total)));
            assert!(bar.message() == "pulling" && bar.elapsed() >= elapsed);
        }
    }
}
