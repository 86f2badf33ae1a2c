//! `mini-kube dev` in a separate process.

use crate::Outcome;
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

pub(super) fn program() -> Outcome<PathBuf> {
    Ok(std::env::current_exe()?.with_file_name("mini-kube"))
}

/// The process, until this is dropped.
pub(crate) struct MiniKube {
    process: Child,
    pub(crate) address: SocketAddr,
    pub(super) dir: tempfile::TempDir,
}

impl Drop for MiniKube {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl MiniKube {
    pub(crate) fn start() -> Outcome<Self> {
        Self::start_in(tempfile::tempdir()?)
    }

    /// Its data directory is `data` in this one.
    pub(super) fn start_in(dir: tempfile::TempDir) -> Outcome<Self> {
        let program = program()?;
        let mut process = Command::new(&program)
            .args(["dev", "--shared-network", "--port", "0", "--data-dir"])
            .arg(dir.path().join("data"))
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .map_err(|error| format!("{}: {error}; build the workspace", program.display()))?;
        let output = process.stdout.take().ok_or("no output")?;
        let mut said = BufReader::new(output).lines().map_while(Result::ok);
        let address = said.find_map(|line| {
            let (_, rest) = line.split_once("http://")?;
            rest.split(' ').next()?.parse().ok()
        });
        let Some(address) = address else {
            let _ = process.kill();
            return Err("mini-kube did not start".into());
        };
        Ok(Self { process, address, dir })
    }

    pub(crate) fn pid(&self) -> u32 {
        self.process.id()
    }
}
