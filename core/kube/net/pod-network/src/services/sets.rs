//! The sets and maps in the table of Services and their elements, as netlink messages.

use super::ServicePort;
use crate::kernel::{
    NFT_DATA_VERDICT, NFT_MSG_DELSETELEM, NFT_MSG_GETSETELEM, NFT_MSG_NEWSETELEM, NFT_SET_EVAL,
    NFT_SET_MAP, NFT_SET_TIMEOUT, NFTA_SET_DATA_LEN, NFTA_SET_DATA_TYPE, NFTA_SET_DESC,
    NFTA_SET_ELEM_DATA, NFTA_SET_ELEM_EXPR, NFTA_SET_ELEM_KEY, NFTA_SET_ELEM_LIST_ELEMENTS,
    NFTA_SET_ELEM_LIST_SET, NFTA_SET_EXPR, NFTA_SET_FLAGS, NFTA_SET_USERDATA, NLM_F_CREATE,
    NLM_F_DUMP, NLM_F_EXCL,
};
use crate::message::{Attributes, Batch, Fill, array, attributes, part};
use crate::nftables::{ADDRESS, LIST_ELEMENT, TableId, big};
use crate::socket::Socket;
use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};

pub(super) const SERVICES: &str = "services";
pub(super) const SERVICES_FOR_PODS: &str = "services-for-pods";
pub(super) const ENDPOINTS: &str = "endpoints";
pub(super) const CLIENTS: &str = "clients";
pub(super) const DRAWS: &str = "draws";
/// The interfaces with forwarding enabled.
pub(super) const FORWARDING: &str = "doors";
pub(super) const PASSED_OVER: &str = "passed-over";
pub(super) const HAIRPINS: &str = "hairpins";
pub(super) const NO_ENDPOINTS: &str = "no-endpoints";
pub(super) const REDIRECTS: &str = "redirects";

/// Data types as `nft` shows them, besides that of addresses.
const PROTOCOL: u32 = 12;
const PORT: u32 = 13;
const NUMBER: u32 = 19;
const INTERFACE: u32 = 41;

/// Limit on the clients that are remembered for session affinity. Any pod serves the others.
const MAX_CLIENTS: u32 = 65_536;

/// Creates the sets and maps for forwarding to pods.
pub(super) fn create(batch: Batch, table: TableId<'_>) -> Batch {
    let port = [PROTOCOL, ADDRESS, PORT];
    let pod = [ADDRESS, PORT];
    let numbered = [PROTOCOL, ADDRESS, PORT, NUMBER];
    let client = [PROTOCOL, ADDRESS, PORT, ADDRESS];
    // Each element counts the connections that look it up.
    let counters = |of: &mut Attributes<'_>| {
        of.nest(NFTA_SET_EXPR, |of| {
            of.text(1, "counter");
            of.nest(2, |_| {});
        });
    };
    let verdicts = |of: &mut Attributes<'_>| {
        to_verdicts(of);
        counters(of);
    };
    let batch = set(batch, table, (10, NO_ENDPOINTS), &port, counters);
    let batch = set(batch, table, (1, SERVICES), &port, verdicts);
    let batch = set(batch, table, (2, ENDPOINTS), &numbered, |of| data(of, NFT_SET_MAP, &pod));
    let batch = set(batch, table, (3, CLIENTS), &client, |of| {
        // A map to which rules add entries that expire.
        data(of, NFT_SET_MAP | NFT_SET_TIMEOUT | NFT_SET_EVAL, &[NUMBER]);
        of.nest(NFTA_SET_DESC, |of| big(of, 1, MAX_CLIENTS));
    });
    let batch = set(batch, table, (4, DRAWS), &numbered, |of| data(of, NFT_SET_MAP, &[NUMBER]));
    let batch = set(batch, table, (5, FORWARDING), &[INTERFACE], |of| {
        // The byte order of the keys, which `nft` needs to show names.
        of.put(NFTA_SET_USERDATA, &[&[0, 4][..], &1_u32.to_ne_bytes()].concat());
    });
    let batch = set(batch, table, (6, PASSED_OVER), &[ADDRESS], |_| {});
    let batch = set(batch, table, (7, SERVICES_FOR_PODS), &port, verdicts);
    set(batch, table, (8, HAIRPINS), &[ADDRESS, ADDRESS], |of| {
        big(of, NFTA_SET_FLAGS, NFT_SET_TIMEOUT | NFT_SET_EVAL);
        of.nest(NFTA_SET_DESC, |of| big(of, 1, MAX_CLIENTS));
    })
}

/// Creates the map of redirections.
pub(super) fn create_redirects(batch: Batch, table: TableId<'_>) -> Batch {
    set(batch, table, (9, REDIRECTS), &[PROTOCOL, ADDRESS, PORT], |of| {
        data(of, NFT_SET_MAP, &[ADDRESS, PORT]);
    })
}

/// Creates a map from ports, or else from addresses, to chains.
pub(super) fn verdict_map(table: TableId<'_>, name: &str, of_ports: bool) -> Batch {
    let key = if of_ports { &[PROTOCOL, ADDRESS, PORT][..] } else { &[ADDRESS] };
    set(Batch::default(), table, (11, name), key, to_verdicts)
}

fn to_verdicts(of: &mut Attributes<'_>) {
    big(of, NFTA_SET_FLAGS, NFT_SET_MAP);
    big(of, NFTA_SET_DATA_TYPE, NFT_DATA_VERDICT);
}

/// Makes a set a map, with values of these parts.
fn data(of: &mut Attributes<'_>, flags: u32, parts: &[u32]) {
    big(of, NFTA_SET_FLAGS, flags);
    big(of, NFTA_SET_DATA_TYPE, kind(parts));
    big(of, NFTA_SET_DATA_LEN, size(parts));
}

/// As [`TableId::set`], with a key of these parts.
fn set(batch: Batch, table: TableId<'_>, id: (u32, &str), key: &[u32], more: impl Fill) -> Batch {
    table.set(batch, id, (kind(key), size(key)), more)
}

/// The type of a concatenation of values, as `nft` computes it.
fn kind(parts: &[u32]) -> u32 {
    parts.iter().fold(0, |all, part| all << 6 | part)
}

fn size(parts: &[u32]) -> u32 {
    parts.iter().map(|part| if *part == INTERFACE { 16 } else { 4 }).sum()
}

/// Adds or removes an element of a set. `data` writes the value of a map's element.
pub(super) fn element(
    batch: Batch,
    table: TableId<'_>,
    there: bool,
    (set, key): (&str, &[u8]),
    data: impl Fill,
) -> Batch {
    let message = match there {
        true => (NFT_MSG_NEWSETELEM, NLM_F_CREATE | NLM_F_EXCL),
        false => (NFT_MSG_DELSETELEM, 0),
    };
    let is_map = !matches!(set, FORWARDING | PASSED_OVER | NO_ENDPOINTS);
    table.elements(batch, message, set, |of| {
        of.nest(LIST_ELEMENT, |of| {
            of.nest(NFTA_SET_ELEM_KEY, |of| of.put(1, key));
            if is_map && there {
                of.nest(NFTA_SET_ELEM_DATA, data);
            }
        });
    })
}

/// A port as a key of the kernel's maps: each part is padded to four bytes.
pub(super) fn key(port: ServicePort) -> [u8; 12] {
    let ServicePort { protocol, address, port } = port;
    let ([a, b, c, d], [high, low]) = (address.octets(), port.to_be_bytes());
    [protocol, 0, 0, 0, a, b, c, d, high, low, 0, 0]
}

/// The address and port of a pod in the same format.
pub(super) fn end(pod: SocketAddrV4) -> [u8; 8] {
    let ([a, b, c, d], [high, low]) = (pod.ip().octets(), pod.port().to_be_bytes());
    [a, b, c, d, high, low, 0, 0]
}

/// How many connections each port in these sets has had.
pub(super) fn connections(
    socket: &Socket,
    table: TableId<'_>,
    sets: &[&str],
) -> io::Result<BTreeMap<ServicePort, u64>> {
    let mut found = BTreeMap::new();
    for set in sets {
        let all = table.message(Batch::default(), NFT_MSG_GETSETELEM, NLM_F_DUMP, |of| {
            of.text(NFTA_SET_ELEM_LIST_SET, set);
        });
        socket.query(&all, |kind, body| {
            if kind == NFT_MSG_NEWSETELEM {
                let list = body.get(4..).unwrap_or_default();
                let elements = part(list, NFTA_SET_ELEM_LIST_ELEMENTS).unwrap_or_default();
                found.extend(attributes(elements).filter_map(|(_, element)| counted(element)));
            }
        })?;
    }
    Ok(found)
}

fn counted(element: &[u8]) -> Option<(ServicePort, u64)> {
    let [protocol, _, _, _, a, b, c, d, high, low, _, _] =
        array::<12>(part(part(element, NFTA_SET_ELEM_KEY)?, 1)?, 0)?;
    let port = u16::from_be_bytes([high, low]);
    // The counter has one packet for each connection: only the first one is looked up.
    let packets = part(part(part(element, NFTA_SET_ELEM_EXPR)?, 2)?, 2)?;
    let address = Ipv4Addr::new(a, b, c, d);
    Some((ServicePort { protocol, address, port }, u64::from_be_bytes(array(packets, 0)?)))
}
