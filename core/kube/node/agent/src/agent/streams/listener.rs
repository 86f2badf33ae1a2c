//! Finds out whether a socket that listens on all addresses of the machine belongs to a pod. Such a socket also
//! answers at the address of every pod that has no network namespace. Blocks briefly.

use quorate_network::listening;
use quorate_network::table::Protocol;
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

/// How many threads and open files are looked at.
const MAX_ENTRIES: usize = 10_000;

/// The inodes of the sockets that answer at an address and port, if they listen on all addresses.
pub(super) fn on_all_addresses(address: Ipv4Addr, port: u16) -> Vec<u64> {
    wildcards(listening(Protocol::Tcp), address, port)
}

fn wildcards(mut sockets: BTreeMap<u64, SocketAddr>, address: Ipv4Addr, port: u16) -> Vec<u64> {
    // The kernel prefers such a one.
    let has_own = sockets.values().any(|it| it.ip() == address && it.port() == port);
    sockets.retain(|_, it| !has_own && it.ip().is_unspecified() && it.port() == port);
    sockets.into_keys().collect()
}

/// Whether a task with one of these main processes has one of the sockets open.
///
/// # Errors
/// That cannot be told: this process may not look at those, or they have too many threads and files.
pub(super) fn is_held_by(tasks: &[u32], inodes: &[u64]) -> io::Result<bool> {
    let sockets: Vec<String> = inodes.iter().map(|inode| format!("socket:[{inode}]")).collect();
    let mut processes = tasks.iter().map(|main| root_of(*main)).collect::<io::Result<Vec<_>>>()?;
    let (mut budget, mut found) = (0..MAX_ENTRIES, Ok(false));
    while let Some(pid) = processes.pop() {
        let mut entries = |name: &str| -> io::Result<Vec<_>> {
            let all = fs::read_dir(format!("/proc/{pid}/{name}"))?.flatten();
            Ok(all.zip(&mut budget).map(|(entry, _)| entry.path()).collect())
        };
        for thread in entries("task").unwrap_or_default() {
            let children = fs::read_to_string(thread.join("children")).unwrap_or_default();
            processes.extend(children.split_whitespace().filter_map(|it| it.parse::<u32>().ok()));
        }
        let files: io::Result<Vec<io::Result<PathBuf>>> =
            entries("fd").map(|files| files.into_iter().map(fs::read_link).collect());
        for file in files.unwrap_or_else(|error| vec![Err(error)]) {
            match file {
                Ok(file) if sockets.iter().any(|it| file.as_os_str() == it.as_str()) => {
                    return Ok(true);
                }
                // Processes and their files come and go.
                Err(error) if error.kind() != ErrorKind::NotFound => found = Err(error),
                _ => {}
            }
        }
        if budget.is_empty() {
            return Err(io::Error::other("too many threads and open files"));
        }
    }
    found
}

/// The process below which all those of a task are: the shim that has started its main process and adopts its orphans,
/// or without one the main process.
fn root_of(main: u32) -> io::Result<u32> {
    // Some kernels do not list children.
    fs::metadata(format!("/proc/{main}/task/{main}/children"))?;
    let status = fs::read_to_string(format!("/proc/{main}/status"))?;
    let parent =
        status.lines().find_map(|line| line.strip_prefix("PPid:")?.trim().parse::<u32>().ok());
    Ok(parent.filter(|parent| *parent > 1 && *parent != std::process::id()).unwrap_or(main))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;
    use std::os::fd::{AsRawFd, OwnedFd};
    use std::os::unix::fs::MetadataExt;
    use std::process::{Command, Stdio};

    #[test]
    fn a_socket_on_all_addresses_counts_unless_one_listens_at_the_address_itself() {
        let pod = Ipv4Addr::new(127, 20, 1, 2);
        let sockets = ["0.0.0.0:80", "[::]:80", "127.0.0.1:81", "[::]:82", "127.20.1.2:82"];
        let sockets = sockets.map(|it| it.parse::<SocketAddr>().unwrap());
        let at = |port| wildcards((1..).zip(sockets).collect(), pod, port);
        assert_eq!([at(80), at(81), at(82)], [vec![1, 2], vec![], vec![]]);
    }

    #[test]
    fn a_socket_belongs_to_the_task_that_has_it_open() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let inode = fs::metadata(format!("/proc/self/fd/{}", listener.as_raw_fd())).unwrap().ino();
        let start = |output: Stdio| {
            Command::new("cat").stdin(Stdio::piped()).stdout(output).spawn().unwrap()
        };
        let tasks = [start(OwnedFd::from(listener).into()), start(Stdio::null())];
        let held = tasks.each_ref().map(|task| is_held_by(&[task.id()], &[inode]).ok());
        for mut task in tasks {
            task.wait().unwrap();
        }
        let lists_children = fs::exists("/proc/thread-self/children").unwrap();
        assert_eq!(held, [true, false].map(|held| lists_children.then_some(held)));
    }
}
