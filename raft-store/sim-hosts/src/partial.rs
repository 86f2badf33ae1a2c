//! Partial failures: one host is half broken. It runs, and answers some of what it is asked.
//!
//! Invariant: the other hosts are healthy, and connected to each other.

use crate::{Net, pick};
use quorate_seams::{Control, Host, Random};
use std::fmt;

const DAY_SECONDS: i64 = 86_400;

/// What is wrong with one host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartialFailure {
    /// No sync of its Raft log returns.
    StalledDisk,
    /// A firewall drops the connections to it. Its own calls work.
    TakesNoCalls,
    /// A firewall drops the connections that it opens. Calls to it work.
    MakesNoCalls,
    /// It has lost its link to this one host.
    LostLink(Host),
    /// The large packets that it sends are lost.
    SendsNoLargePackets,
    /// The large packets that are sent to it are lost.
    GetsNoLargePackets,
    /// Large packets are lost in both directions.
    PassesNoLargePackets,
    /// Its wall clock is ahead by so many days, or behind.
    WrongClock(i64),
}

impl PartialFailure {
    /// A fault of the connections of a host. `other` is the far end if a link is lost.
    pub fn one_way(random: &dyn Random, other: Host) -> Self {
        pick(random, &[Self::TakesNoCalls, Self::MakesNoCalls, Self::LostLink(other)])
    }

    /// A loss of large packets.
    pub fn large_packets(random: &dyn Random) -> Self {
        pick(
            random,
            &[Self::SendsNoLargePackets, Self::GetsNoLargePackets, Self::PassesNoLargePackets],
        )
    }

    /// A wrong clock.
    pub fn wrong_clock(random: &dyn Random) -> Self {
        Self::WrongClock(pick(random, &[-300, -2, 2, 300]))
    }

    /// Whether a leader with this failure has to give way, although the others might serve under it.
    #[must_use]
    pub fn disqualifies_leader(self) -> bool {
        matches!(self, Self::StalledDisk | Self::WrongClock(_))
    }

    /// Begins the failure of a host among these hosts, or ends it.
    pub fn set(self, control: &Control, net: &Net, host: Host, hosts: &[Host], lasts: bool) {
        let others = hosts.iter().copied().filter(|other| *other != host);
        match self {
            Self::StalledDisk if lasts => control.stall_disk(host),
            Self::StalledDisk => control.resume_disk(host),
            Self::TakesNoCalls => others.for_each(|other| net.set_firewalled(other, host, lasts)),
            Self::MakesNoCalls => others.for_each(|other| net.set_firewalled(host, other, lasts)),
            Self::LostLink(other) => {
                net.set_firewalled(host, other, lasts);
                net.set_firewalled(other, host, lasts);
            }
            Self::SendsNoLargePackets => {
                others.for_each(|other| net.set_black_hole(host, other, lasts));
            }
            Self::GetsNoLargePackets => {
                others.for_each(|other| net.set_black_hole(other, host, lasts));
            }
            Self::PassesNoLargePackets => {
                Self::SendsNoLargePackets.set(control, net, host, hosts, lasts);
                Self::GetsNoLargePackets.set(control, net, host, hosts, lasts);
            }
            Self::WrongClock(days) if lasts => control.jump_wall(host, days * DAY_SECONDS),
            Self::WrongClock(days) => control.jump_wall(host, -days * DAY_SECONDS),
        }
    }
}

impl fmt::Display for PartialFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::StalledDisk => f.write_str("has a stalled disk"),
            Self::TakesNoCalls => f.write_str("takes no calls"),
            Self::MakesNoCalls => f.write_str("can make no calls"),
            Self::LostLink(other) => write!(f, "has no link to host {}", other.0),
            Self::SendsNoLargePackets => f.write_str("loses the large packets that it sends"),
            Self::GetsNoLargePackets => f.write_str("gets no large packets"),
            Self::PassesNoLargePackets => f.write_str("loses large packets in both directions"),
            Self::WrongClock(days) => write!(f, "has a clock that is wrong by {days} days"),
        }
    }
}

/// By how many seconds the wall clock of a host is ahead of the true time.
#[must_use]
pub fn wall_offset(control: &Control, host: Host) -> i64 {
    let seconds = |host| control.clock(host).wall().0.as_secs().cast_signed();
    seconds(host) - seconds(Host::HARNESS)
}
