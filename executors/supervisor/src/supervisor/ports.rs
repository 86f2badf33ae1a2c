//! Chooses the ports of a program.

use super::directory::Record;
use super::node::{Node, Slots};
use super::slot::Slot;
use crate::logs::on_disk;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, TcpListener, UdpSocket};
use std::ops::Range;
use std::sync::Arc;

impl Node {
    /// A free port for each name; `None` if there are too few.
    pub(super) fn choose_ports(
        &self,
        names: &[String],
        slots: &Slots,
    ) -> Option<BTreeMap<String, u16>> {
        let is_free = |port| !slots.ports.contains_key(&port) && self.is_free(port);
        choose(names, &self.ports, self.random.next_u64(), is_free)
    }

    /// Gives a program that does not run other ports in place of those that something else has taken, such as a program of another
    /// supervisor on this machine. Returns whether it has.
    pub(super) async fn replace_taken_ports(self: &Arc<Self>, slot: &Slot) -> io::Result<bool> {
        let mut ports = slot.ports.lock().clone();
        let taken = ports.iter().filter(|(_, port)| !self.is_free(**port));
        let taken: Vec<_> = taken.map(|(name, _)| name.clone()).collect();
        if taken.is_empty() {
            return Ok(false);
        }
        let Some(fresh) = self.reserve_ports(&taken) else { return Ok(false) };
        let former: Vec<_> = taken.iter().map(|name| ports[name]).collect();
        ports.extend(fresh.clone());
        let record = Record { ports: ports.clone(), ..slot.record.clone() };
        let node = Arc::clone(self);
        if let Err(error) = on_disk(move || node.directory.save(&record)).await {
            self.slots.lock().release_ports(fresh.values());
            return Err(error);
        }
        tracing::info!(
            program = slot.record.name,
            ?former,
            ?fresh,
            "a program gets other ports, because its own are in use"
        );
        *slot.ports.lock() = ports;
        self.slots.lock().release_ports(&former);
        Ok(true)
    }

    fn reserve_ports(&self, names: &[String]) -> Option<BTreeMap<String, u16>> {
        let mut slots = self.slots.lock();
        let ports = self.choose_ports(names, &slots)?;
        slots.take_ports(ports.values());
        Some(ports)
    }

    fn is_free(&self, port: u16) -> bool {
        !self.directory.is_real() || is_free(self.host, port)
    }
}

/// A port for each name, searched from a random place; `None` if the range has too few. Pure but for `is_free`.
fn choose(
    names: &[String],
    range: &Range<u16>,
    random: u64,
    is_free: impl Fn(u16) -> bool,
) -> Option<BTreeMap<String, u16>> {
    let offset = random.checked_rem(range.len() as u64).unwrap_or_default();
    let first = range.start + u16::try_from(offset).unwrap_or_default();
    let candidates = (first..range.end).chain(range.start..first);
    let mut free = candidates.filter(|port| is_free(*port));
    names.iter().map(|name| Some((name.clone(), free.next()?))).collect()
}

/// Whether no program of the machine uses a port.
fn is_free(host: IpAddr, port: u16) -> bool {
    // The machine may not have the address yet, or only behind a NAT.
    let is_unused =
        |bound: io::Result<()>| !bound.is_err_and(|it| it.kind() == ErrorKind::AddrInUse);
    is_unused(TcpListener::bind((host, port)).map(drop))
        && is_unused(UdpSocket::bind((host, port)).map(drop))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_that_are_taken_or_in_use_are_passed_over() {
        let names = ["a".to_owned(), "b".to_owned()];
        let taken = [13];
        let chosen =
            choose(&names, &(10..14), 2, |port| port != 10 && !taken.contains(&port)).unwrap();
        assert_eq!(Vec::from_iter(chosen.into_values()), [12, 11]);
        assert_eq!(choose(&names, &(12..14), 0, |port| !taken.contains(&port)), None);
        assert_eq!(choose(&[], &(0..0), 7, |_| true), Some(BTreeMap::new()));

        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        assert!(!is_free(address.ip(), address.port()));
    }
}
