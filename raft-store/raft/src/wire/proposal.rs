//! A command that is forwarded to the leader, with its flow and the time that it has left.
//!
//! It travels as a call of [`Method::Enclosed`] with one more field.

use super::{WireError, decode, encode_message};
use crate::overload::{Flow, FlowOrigin};
use crate::transport::Method;
use bytes::Bytes;
use std::time::Duration;

/// What the leader's queue needs to know of a forwarded command. The default is for a plain
/// [`Method::Propose`], which release 0.5 sends until its state has cluster version 6.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(crate) struct Ticket {
    /// See [`FlowOrigin::Remote`].
    #[prost(fixed64, tag = "1")]
    origin: u64,
    #[prost(bool, tag = "2")]
    is_system: bool,
    #[prost(uint64, optional, tag = "3")]
    millis_left: Option<u64>,
}

/// The fields 2 and 3 are those of every enclosed call.
#[derive(Clone, PartialEq, Eq, prost::Message)]
struct ProposalMsg {
    #[prost(uint32, tag = "2")]
    method: u32,
    #[prost(bytes = "bytes", tag = "3")]
    command: Bytes,
    #[prost(message, optional, tag = "4")]
    ticket: Option<Ticket>,
}

impl Ticket {
    /// The ticket of a command that the member with the id `own` forwards.
    pub(crate) fn new(flow: Flow, own: u64, left: Duration) -> Self {
        let origin = match flow.origin {
            FlowOrigin::Local | FlowOrigin::Controllers => own,
            FlowOrigin::Remote(origin) => origin,
        };
        let millis_left = u64::try_from(left.as_millis()).ok();
        Self { origin, is_system: flow.is_system, millis_left }
    }

    pub(crate) fn flow(self) -> Flow {
        Flow { origin: FlowOrigin::Remote(self.origin), is_system: self.is_system }
    }

    pub(crate) fn time_left(self) -> Option<Duration> {
        self.millis_left.map(Duration::from_millis)
    }
}

/// The call that proposes a command.
pub(crate) fn encode_proposal(command: Bytes, ticket: Ticket) -> (Method, Bytes) {
    let message = ProposalMsg { method: Method::Propose.number(), command, ticket: Some(ticket) };
    (Method::Enclosed, encode_message(&message))
}

/// The ticket in a call as it has arrived.
pub(crate) fn decode_ticket(method: Method, body: &Bytes) -> Result<Ticket, WireError> {
    if method != Method::Enclosed {
        return Ok(Ticket::default());
    }
    Ok(decode::<ProposalMsg>("enclosed call", body.clone())?.ticket.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::lineage::{Founders, decode_call, encode_call};

    #[test]
    fn a_ticket_travels_with_its_command_in_any_lineage() {
        let ticket = Ticket::new(Flow::SYSTEM, 7, Duration::from_secs(3));
        let command = Bytes::from_static(b"command");
        for founders in [Founders::default(), Founders { nonces: [(1, 2)].into() }] {
            let (method, body) = encode_proposal(command.clone(), ticket);
            let (method, body) = encode_call(founders.clone(), method, body);
            assert_eq!(decode_ticket(method, &body), Ok(ticket));
            assert_eq!(decode_call(method, body), Ok((founders, Method::Propose, command.clone())));
        }
        assert_eq!(ticket.flow(), Flow { origin: FlowOrigin::Remote(7), is_system: true });
        assert_eq!(decode_ticket(Method::Propose, &command).unwrap().time_left(), None);
    }
}
