//! Checks of a port that is published for a container. The proxy in front of the port accepts every connection.

use crate::logs::on_disk;
use crate::probe::{Connector, Direct};
use quorate_macros::async_impl;
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use tokio::net::TcpStream;

/// The state of a socket that listens, in the kernel's tables.
const LISTEN: &str = "0A";

/// Connects only if something listens in the network of this process.
#[derive(Debug)]
pub(super) struct Published(pub(super) u32);

#[async_impl]
impl Connector for Published {
    async fn connect(&self, own: IpAddr, host: Option<&str>, port: u16) -> io::Result<TcpStream> {
        let pid = self.0;
        // The process of an engine in another PID namespace cannot be found.
        if on_disk(move || listens(pid, port)).await.is_ok_and(|listens| !listens) {
            return Err(io::Error::new(
                ErrorKind::ConnectionRefused,
                "nothing listens there in the container",
            ));
        }
        Direct.connect(own, host, port).await
    }
}

fn listens(pid: u32, port: u16) -> io::Result<bool> {
    let ending = format!(":{port:04X}");
    let has_listener = |table: String| {
        table.lines().any(|line| {
            let mut columns = line.split_whitespace();
            columns.nth(1).is_some_and(|local| local.ends_with(&ending))
                && columns.nth(1) == Some(LISTEN)
        })
    };
    let read = |table| std::fs::read_to_string(format!("/proc/{pid}/net/{table}"));
    Ok(has_listener(read("tcp")?) || read("tcp6").is_ok_and(has_listener))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_socket_that_listens_counts() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        for (address, is_listener) in [(listener.local_addr(), true), (client.local_addr(), false)]
        {
            assert_eq!(listens(std::process::id(), address.unwrap().port()).unwrap(), is_listener);
        }
    }
}
