//! Ties the life of `mini-kube test` to that of this process.
//!
//! `mini-kube test` keeps a cluster for as long as a command runs. Here that is a shell, which waits for the end of a pipe from
//! this process. The kernel closes the pipe however this process ends.

use crate::Error;
use std::ffi::OsString;
use std::io::{self, BufRead, BufReader};
use std::os::unix::ffi::OsStringExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::Duration;

/// The shell removes the files too, in case `mini-kube` has been killed.
const SCRIPT: &str =
    r#"printf '%s\0' "$KUBECONFIG"; read -r line; rm -f "$KUBECONFIG"; rmdir "${KUBECONFIG%/*}""#;

/// A running `mini-kube test`.
#[derive(Debug)]
pub(crate) struct MiniKube {
    child: Child,
    /// Delivers the path of the kubeconfig, and closes once both `mini-kube` and the shell have ended. The mutex only makes
    /// this type `Sync`.
    output: Mutex<Receiver<PathBuf>>,
    timeout: Duration,
}

impl MiniKube {
    /// Starts `command`, which is `mini-kube test` with its options.
    pub(crate) fn spawn(mut command: Command, timeout: Duration) -> io::Result<Self> {
        let (reader, writer) = io::pipe()?;
        let (sender, output) = mpsc::channel();
        thread::Builder::new().name("mini-kube".to_owned()).spawn(move || {
            let mut paths = BufReader::new(reader).split(0).map_while(Result::ok);
            paths.try_for_each(|path| sender.send(OsString::from_vec(path).into()))
        })?;
        command.args(["--", "/bin/sh", "-c", SCRIPT]).stdin(Stdio::piped()).stdout(writer);
        // Test runners kill the whole process group of a test, which would leave nobody to clean up.
        command.process_group(0);
        Ok(Self { child: command.spawn()?, output: output.into(), timeout })
    }

    /// Returns the path of the kubeconfig.
    pub(crate) fn wait_until_ready(&mut self) -> Result<PathBuf, Error> {
        self.receive().map_err(|error| match error {
            RecvTimeoutError::Timeout => Error::Timeout(self.timeout),
            RecvTimeoutError::Disconnected => {
                self.child.wait().map_or_else(Error::Wait, Error::Exited)
            }
        })
    }

    fn receive(&mut self) -> Result<PathBuf, RecvTimeoutError> {
        self.output.get_mut().expect("it is never locked").recv_timeout(self.timeout)
    }
}

impl Drop for MiniKube {
    fn drop(&mut self) {
        drop(self.child.stdin.take());
        // After a start that timed out, the path may still arrive.
        while self.receive().is_ok() {}
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
