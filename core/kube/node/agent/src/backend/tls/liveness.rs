//! Decides when a connection sends a keepalive, and when it is lost. Pure.
//!
//! Packets are answered within a second, so a connection that is in use is found dead quickly, while an idle one costs
//! almost nothing.

use quorate_http::allowance;
use std::time::Duration;

/// The interval of [`Liveness::tick`].
pub(super) const TICK: Duration = Duration::from_secs(1);
/// How long an answer may take in a local network.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(6);
/// The interval of keepalives on an idle connection, which also keep the mapping in a NAT.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(15);
/// A relayed connection without packets is closed after this time. It outlasts two rounds of the network check.
const UNUSED_TIMEOUT: Duration = Duration::from_secs(150);

/// What has passed since the last tick.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Traffic {
    pub(super) sent_packet: bool,
    pub(super) received_packet: bool,
    pub(super) received_anything: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Wait,
    SendKeepalive,
    Lost,
    Unused,
}

#[derive(Debug, Default)]
pub(super) struct Liveness {
    answer_timeout: Duration,
    is_relayed: bool,
    since_sent: Duration,
    since_received: Duration,
    since_packet: Duration,
    unanswered: Option<Duration>,
}

impl Liveness {
    pub(super) fn new(round_trip: Duration, is_relayed: bool) -> Self {
        Self {
            answer_timeout: ANSWER_TIMEOUT + allowance(round_trip),
            is_relayed,
            ..Self::default()
        }
    }

    pub(super) fn tick(&mut self, traffic: Traffic) -> Step {
        let Traffic { sent_packet, received_packet, received_anything } = traffic;
        let since =
            |time: Duration, happened: bool| if happened { Duration::ZERO } else { time + TICK };
        self.since_sent = since(self.since_sent, sent_packet);
        self.since_received = since(self.since_received, received_anything);
        self.since_packet = since(self.since_packet, sent_packet || received_packet);
        let waited = self.unanswered.map(|it| it + TICK).or(sent_packet.then_some(TICK));
        self.unanswered = waited.filter(|_| !received_anything);
        if self.unanswered > Some(self.answer_timeout)
            || self.since_received > KEEPALIVE_INTERVAL + self.answer_timeout
        {
            Step::Lost
        } else if self.is_relayed && self.since_packet > UNUSED_TIMEOUT {
            Step::Unused
        } else if received_packet || self.since_sent >= KEEPALIVE_INTERVAL {
            self.since_sent = Duration::ZERO;
            Step::SendKeepalive
        } else {
            Step::Wait
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds for which a connection lasts with this traffic, up to an hour, and its keepalives.
    fn run(mut liveness: Liveness, traffic: Traffic) -> (usize, usize) {
        let steps = (0..3600).map(|_| liveness.tick(traffic));
        let steps: Vec<_> =
            steps.take_while(|it| matches!(it, Step::Wait | Step::SendKeepalive)).collect();
        (steps.len(), steps.iter().filter(|it| **it == Step::SendKeepalive).count())
    }

    #[test]
    fn an_idle_connection_is_quiet_and_the_limits_of_a_dead_one_follow_the_round_trip() {
        let direct = |millis| Liveness::new(Duration::from_millis(millis), false);
        let nothing = Traffic::default();
        let (idle, unanswered) = (
            Traffic { received_anything: true, ..nothing },
            Traffic { sent_packet: true, ..nothing },
        );
        assert_eq!(run(direct(0), idle), (3600, 240));
        assert_eq!(run(direct(0), Traffic { received_packet: true, ..idle }), (3600, 3600));
        assert_eq!([0, 400, 9000].map(|it| run(direct(it), unanswered).0), [6, 12, 21]);
        assert_eq!([0, 400, 9000].map(|it| run(direct(it), nothing).0), [21, 27, 36]);
        assert_eq!(run(Liveness::new(Duration::ZERO, true), idle).0, 150);
    }
}
