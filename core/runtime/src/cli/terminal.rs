//! Results go to standard output. Questions, progress and errors go to standard error.

use super::arguments::{Format, Options};
use crate::Error;
use crate::operator::protocol::{Refusal, RefusalKind};
use quorate_metrics::printable;
use quorate_seams::{SharedClock, SystemClock, spawn_blocking};
use serde::Serialize;
use std::convert::Infallible;
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::process::ExitCode;
use std::time::Duration;

/// How often long work is looked at.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// After so many intervals, progress is repeated although it has not changed.
const REPEAT_AFTER: u32 = 10;

/// The exit codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Exit {
    Success = 0,
    Failed = 1,
    Usage = 2,
    Warning = 3,
    Critical = 4,
    NotFound = 5,
    Changed = 6,
    Declined = 7,
}

/// A command ends early.
#[derive(Debug)]
pub(super) struct Failure {
    exit: Exit,
    reason: String,
}

pub(super) type Outcome<T = Exit> = Result<T, Failure>;

pub(super) struct Terminal {
    format: Format,
    clock: SharedClock,
}

impl Terminal {
    pub(super) fn new(options: &Options) -> Self {
        Self { format: options.output, clock: SystemClock::shared() }
    }

    /// Prints a result as JSON, or as its text.
    pub(super) fn show(
        &self,
        result: &impl Serialize,
        text: impl FnOnce() -> String,
    ) -> Outcome<()> {
        let mut text = match self.format {
            Format::Json => serde_json::to_string_pretty(result).map_err(Error::other)?,
            Format::Table => text(),
        };
        if !text.ends_with('\n') {
            text.push('\n');
        }
        Ok(write_output(text.as_bytes())?)
    }

    /// Prints the result of a change that has nothing else to tell.
    pub(super) fn done(&self, message: &str) -> Outcome<()> {
        self.show(&serde_json::json!({ "message": message }), || printable(message))
    }

    /// Prints a line that is no part of the result.
    pub(super) fn note(&self, line: &str) {
        // There is nowhere to report that this has failed.
        drop(writeln!(io::stderr(), "{}", printable(line)));
    }

    /// Says what will happen, and asks whether to go on.
    pub(super) async fn confirm(&self, is_confirmed: bool, consequence: &[String]) -> Outcome<()> {
        self.confirm_unless("--yes", is_confirmed, consequence).await
    }

    /// As [`Terminal::confirm`], for a question that these options answer.
    pub(super) async fn confirm_unless(
        &self,
        options: &str,
        is_confirmed: bool,
        consequence: &[String],
    ) -> Outcome<()> {
        if is_confirmed {
            return Ok(());
        }
        consequence.iter().for_each(|line| self.note(line));
        if !io::stdin().is_terminal() {
            return Err(
                Exit::Declined.because(format!("there is no terminal to ask on: add {options}"))
            );
        }
        write!(io::stderr(), "Go on? [y/N] ")?;
        let line = spawn_blocking(|| io::stdin().lines().next()).await.flatten().transpose()?;
        let answer = line.unwrap_or_default().trim().to_lowercase();
        if answer != "y" && answer != "yes" {
            return Err(Exit::Declined.because("nothing has been changed"));
        }
        Ok(())
    }

    /// Prints how far some work has come, whenever that changes.
    pub(super) async fn with_progress<T, F: Future<Output = String>>(
        &self,
        work: impl Future<Output = T>,
        progress: impl Fn() -> F,
    ) -> T {
        tokio::select! {
            biased;
            done = work => done,
            never = self.report(progress) => match never {},
        }
    }

    async fn report<F: Future<Output = String>>(&self, progress: impl Fn() -> F) -> Infallible {
        let began = self.clock.now();
        let mut last = String::new();
        let mut unchanged = 0;
        loop {
            self.clock.sleep(PROGRESS_INTERVAL).await;
            let line = progress().await;
            unchanged += 1;
            if line != last || unchanged == REPEAT_AFTER {
                self.note(&format!("[{} s] {line}", (self.clock.now() - began).as_secs()));
                last = line;
                unchanged = 0;
            }
        }
    }

    pub(super) fn finish(&self, outcome: Outcome) -> ExitCode {
        let exit = outcome.unwrap_or_else(|Failure { exit, reason }| {
            if exit != Exit::Success {
                self.note(&format!("error: {reason}"));
            }
            exit
        });
        ExitCode::from(exit as u8)
    }
}

pub(super) fn write_output(bytes: &[u8]) -> io::Result<()> {
    let mut output = io::stdout().lock();
    output.write_all(bytes)?;
    output.flush()
}

impl Exit {
    pub(super) fn because(self, reason: impl Into<String>) -> Failure {
        Failure { exit: self, reason: reason.into() }
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        let exit = match refusal.kind {
            RefusalKind::NotHere | RefusalKind::NotFound => Exit::NotFound,
            RefusalKind::Changed => Exit::Changed,
            RefusalKind::Elsewhere | RefusalKind::Transient | RefusalKind::Failed => Exit::Failed,
        };
        exit.because(refusal.reason)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        if matches!(error, Error::Setting { field: "seeds", .. }) {
            return Exit::Usage.because(error.to_string());
        }
        Refusal::from(error).into()
    }
}

/// A reader that has had enough, as `head` does, is no error.
impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        let exit = if error.kind() == ErrorKind::BrokenPipe { Exit::Success } else { Exit::Failed };
        exit.because(error.to_string())
    }
}
