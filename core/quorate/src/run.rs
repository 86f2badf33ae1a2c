//! The main function of a program: async runtime and exit code.

use quorate_runtime::assembly::with_causes;
use std::error::Error;
use std::future::Future;
use std::io::{self, Write as _};
use std::process::{ExitCode, Termination};
use std::time::Duration;

/// Tasks that a worker thread runs between two polls for I/O and timers. With tokio's default, 61, one busy client
/// would delay the requests of all others noticeably.
const EVENT_INTERVAL: u32 = 8;
/// How long blocking work may continue after `main` has returned.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs a program's async main function on a tokio runtime with one thread for each core.
/// [`#[quorate::main]`](crate::main) expands to it; otherwise call it as the first statement of `main`.
///
/// A cluster runs on any tokio runtime. This one polls for I/O more often than tokio's default, and an error is
/// printed with its causes; the exit code is then 1. It begins with `maybe_shim`, for the few programs that need that.
///
/// ```no_run
/// fn main() -> std::process::ExitCode {
///     quorate::run(async {
///         let cluster = quorate::Cluster::builder().data_dir("data").agents(1).start().await?;
///         cluster.run_until_signal().await
///     })
/// }
/// ```
pub fn run<F>(main: F) -> ExitCode
where
    F: Future,
    F::Output: MainOutput,
{
    #[cfg(feature = "process")]
    crate::maybe_shim();
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = match runtime.enable_all().event_interval(EVENT_INTERVAL).build() {
        Ok(runtime) => runtime,
        Err(error) => return Err::<(), _>(error).exit_code(),
    };
    let code = runtime.block_on(main).exit_code();
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    code
}

/// What an async main function may return: `()`, an [`ExitCode`], or a `Result`.
#[diagnostic::on_unimplemented(
    message = "`main` cannot return `{Self}`",
    note = "return `quorate::Result<()>`, another `Result` whose error `Box<dyn std::error::Error>` takes, \
            `ExitCode` or nothing"
)]
pub trait MainOutput {
    /// Converts the value to the exit code of the process. An error is printed first.
    fn exit_code(self) -> ExitCode;
}

impl MainOutput for () {
    fn exit_code(self) -> ExitCode {
        ExitCode::SUCCESS
    }
}

impl MainOutput for ExitCode {
    fn exit_code(self) -> ExitCode {
        self
    }
}

impl<T: Termination, E: Into<Box<dyn Error>>> MainOutput for Result<T, E> {
    fn exit_code(self) -> ExitCode {
        match self {
            Ok(value) => value.report(),
            Err(error) => {
                // If standard error is closed, the exit code has to do.
                let _ = io::stderr().write_all(describe(&*error.into()).as_bytes());
                ExitCode::FAILURE
            }
        }
    }
}

/// An error and its causes, one on each line.
fn describe(error: &dyn Error) -> String {
    format!("error: {}\n", with_causes(error, "\n  caused by: "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use thiserror::Error;

    #[derive(Debug, Error)]
    #[error("the game is over")]
    struct Over(#[source] crate::Error);

    #[test]
    fn each_cause_is_printed_once() {
        let source = io::Error::other("disk full");
        let error = Over(crate::Error::Io { path: "data".into(), source });
        assert_eq!(describe(&error), "error: the game is over\n  caused by: data: disk full\n");
    }
}
