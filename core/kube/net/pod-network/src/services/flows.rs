//! UDP flows in connection tracking: as long as a client keeps sending, its packets go to the pod that got the first
//! one.

use super::{ServicePort, UDP};
use crate::kernel::{
    AF_INET, CTA_IP_V4_DST, CTA_IP_V4_SRC, CTA_PROTO_DST_PORT, CTA_PROTO_NUM, CTA_PROTO_SRC_PORT,
    CTA_TUPLE_IP, CTA_TUPLE_ORIG, CTA_TUPLE_PROTO, CTA_TUPLE_REPLY, IPCTNL_MSG_CT_DELETE,
    IPCTNL_MSG_CT_GET, NLA_F_NESTED, NLM_F_ACK, NLM_F_DUMP,
};
use crate::message::{Batch, array, part};
use crate::nftables::head;
use crate::socket::{Socket, unless};
use rustix::io::Errno;
use std::io;
use std::net::SocketAddrV4;

/// Where a flow goes: the destination to which the client sends, and the pod that gets the packets.
pub(super) type Flow = (ServicePort, SocketAddrV4);

/// Makes the kernel forget the flows for which `is_lost` holds, so that their next packets go to other pods.
pub(super) fn forget(is_lost: impl Fn(&Flow) -> bool) -> io::Result<()> {
    let (socket, mut flows) = (Socket::filter()?, Vec::new());
    let all = Batch::default().add(IPCTNL_MSG_CT_GET, NLM_F_DUMP, &head(AF_INET, 0), |_| {});
    let asked = socket.query(&all, |_, body| {
        let flow = body.get(4..).unwrap_or_default();
        if way(flow).is_some_and(|way| is_lost(&way)) {
            flows.extend(part(flow, CTA_TUPLE_ORIG).map(<[u8]>::to_vec));
        }
    });
    // Some kernels are built without this query. There, a flow expires when its client is silent.
    unless(Errno::INVAL, asked)?;
    flows.iter().try_for_each(|flow| {
        let one = Batch::default().add(IPCTNL_MSG_CT_DELETE, NLM_F_ACK, &head(AF_INET, 0), |of| {
            of.put(CTA_TUPLE_ORIG | NLA_F_NESTED, flow);
        });
        // It may have ended meanwhile.
        unless(Errno::NOENT, socket.execute(&one))
    })
}

/// The way of a UDP flow.
fn way(flow: &[u8]) -> Option<Flow> {
    let (asked, answered) = (part(flow, CTA_TUPLE_ORIG)?, part(flow, CTA_TUPLE_REPLY)?);
    let protocol = *part(part(asked, CTA_TUPLE_PROTO)?, CTA_PROTO_NUM)?.first()?;
    let (address, port) = end(asked, CTA_IP_V4_DST, CTA_PROTO_DST_PORT)?;
    let (pod, pods_port) = end(answered, CTA_IP_V4_SRC, CTA_PROTO_SRC_PORT)?;
    let service = ServicePort { protocol, address: address.into(), port };
    (protocol == UDP).then(|| (service, SocketAddrV4::new(pod.into(), pods_port)))
}

/// The address and the port of one end of a tuple.
fn end(tuple: &[u8], address: u16, port: u16) -> Option<([u8; 4], u16)> {
    let address = array(part(part(tuple, CTA_TUPLE_IP)?, address)?, 0)?;
    let port = array(part(part(tuple, CTA_TUPLE_PROTO)?, port)?, 0)?;
    Some((address, u16::from_be_bytes(port)))
}
