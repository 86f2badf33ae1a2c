//! Runs the programs of firewalls.

use std::env;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// Where they are installed. The `PATH` of a service or a user may lack these.
const DIRECTORIES: [&str; 3] = ["/usr/sbin", "/sbin", "/usr/bin"];

/// Runs a program to its end. Returns its output, followed by its warnings.
pub(super) fn run(name: &str, arguments: &[&str]) -> io::Result<String> {
    let path = env::var_os("PATH").unwrap_or_default();
    let directories = env::split_paths(&path).chain(DIRECTORIES.map(PathBuf::from));
    let program = directories.map(|directory| directory.join(name)).find(|file| file.is_file());
    let absent = || io::Error::new(ErrorKind::NotFound, format!("{name} is not installed"));
    let mut command = Command::new(program.ok_or_else(absent)?);
    let output = command.args(arguments).env("LC_ALL", "C").stdin(Stdio::null()).output()?;
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    if output.status.success() {
        return Ok(printed);
    }
    let reason = printed.lines().rfind(|line| !line.is_empty());
    let reason = reason.map_or_else(|| output.status.to_string(), str::to_owned);
    Err(io::Error::other(format!("{name}: {reason}")))
}
