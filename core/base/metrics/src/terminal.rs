//! The thread that keeps the last line of a terminal up to date with the work in progress.

pub(crate) mod bar;

use crate::{Progress, ProgressStatus};
use std::io::{self, IsTerminal, Write};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

const REFRESH_INTERVAL: Duration = Duration::from_millis(250);
/// Work is shown only after this time: a line for shorter work would flicker.
const DELAY: Duration = Duration::from_millis(500);

/// Shows progress until it is dropped.
#[derive(Debug)]
#[must_use = "it is shown until this is dropped"]
pub struct ProgressDisplay(Option<(Sender<()>, JoinHandle<()>)>);

impl ProgressDisplay {
    /// Calls `draw` with the work to show, or with `None` to clear the line.
    pub(crate) fn start(mut draw: impl FnMut(Option<ProgressStatus>) + Send + 'static) -> Self {
        let (stop, stopped) = mpsc::channel();
        let refresh = move || {
            let (mut running, mut shown) = (true, false);
            while running {
                running = stopped.recv_timeout(REFRESH_INTERVAL) == Err(RecvTimeoutError::Timeout);
                let status = awaited(Progress::running()).filter(|_| running);
                if shown || status.is_some() {
                    shown = status.is_some();
                    draw(status);
                    // The cursor stays at the start of the line, so that other output overwrites it.
                    let _ = write!(io::stderr(), "\r");
                }
            }
        };
        Self(io::stderr().is_terminal().then(|| (stop, thread::spawn(refresh))))
    }
}

impl Drop for ProgressDisplay {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            // The thread clears its line before it ends.
            let _ = thread.join();
        }
    }
}

/// The user waits for the work that started last.
fn awaited(running: Vec<ProgressStatus>) -> Option<ProgressStatus> {
    running.into_iter().rfind(|status| status.elapsed >= DELAY)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_work_is_shown_after_a_delay() {
        let of = |elapsed| ProgressStatus { name: String::new(), done: 0, total: 0, elapsed };
        assert_eq!(awaited(vec![of(DELAY / 2)]), None, "it may be over in a moment");
        assert_eq!(awaited(vec![of(DELAY * 2), of(DELAY), of(DELAY / 2)]), Some(of(DELAY)));
    }

    #[test]
    fn only_a_terminal_shows_progress() {
        assert_eq!(ProgressDisplay::start(drop).0.is_some(), io::stderr().is_terminal());
    }
}
