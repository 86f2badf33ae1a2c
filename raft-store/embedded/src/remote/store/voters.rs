//! What an instance knows of the voters, and which of them it uses. Pure.
//!
//! Invariant: once a leader has been reported, no member of an earlier term is used, except for serializable reads.

use super::Lineage;
use super::wire::Report;
use quorate_store::Error;
use quorate_types::Revision;
use std::collections::{BTreeMap, BTreeSet};

/// How many seeds are polled at a time, of the hundreds that a DNS name may stand for.
const SEEDS_AT_ONCE: usize = 4;

#[derive(Debug, Default)]
pub(super) struct Voters {
    pub(super) seeds: Vec<String>,
    /// The voters' addresses, according to the member that was used last.
    pub(super) addresses: Vec<String>,
    /// The addresses that others have named since there is no leader.
    referred: BTreeSet<String>,
    /// The result of the last poll of each address.
    pub(super) contacts: BTreeMap<String, Contact>,
    /// The members that answer, but have lacked a revision for too long.
    pub(super) lagging: BTreeSet<String>,
    /// The newest term that had a leader.
    pub(super) term: u64,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Contact {
    Member(Report),
    /// An instance that is no member, and the voters that it knows.
    Referral(Vec<String>),
    OtherLineage(Lineage),
    /// It has not answered, for this reason.
    Silent(String),
    /// It has been silent for so long that no call waits for it any more.
    Down(String),
}

/// Where a call was sent, and in which term.
#[derive(Clone, Debug)]
pub(super) struct Route {
    pub(super) address: String,
    term: u64,
    /// A member without a leader cannot catch up, so it is asked for no more than this revision.
    pub(super) min_revision: Option<Revision>,
    is_watch: bool,
}

/// Whether a call can be sent again without harm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Repeat {
    Safe,
    Never,
}

impl Voters {
    /// Records the result of a poll, and returns whether it is news.
    pub(super) fn record(&mut self, address: &str, contact: Contact) -> bool {
        if self.contacts.get(address) == Some(&contact) {
            return false;
        }
        if let Contact::Member(Report { leader: Some(_), term, .. }) = &contact {
            self.term = self.term.max(*term);
        }
        self.contacts.insert(address.to_owned(), contact);
        if let Some((_, report)) = self.best() {
            self.addresses = report.voters.clone();
            self.referred.clear();
        } else {
            self.referred.extend(self.contacts.values().flat_map(Contact::voters).cloned());
        }
        true
    }

    /// The leader, which saves a hop, or else a member that hears from it.
    pub(super) fn best(&self) -> Option<(&String, &Report)> {
        let usable =
            self.contacts.keys().filter_map(|address| Some((address, self.usable(address)?)));
        usable.max_by_key(|(address, report)| {
            (report.leader == Some(report.member), report.voters.contains(address))
        })
    }

    /// Where the next call goes.
    pub(super) fn route(&self) -> Result<Route, Error> {
        if let Some((address, _)) = self.best() {
            return Ok(self.route_to(address));
        }
        let mut reasons = vec!["this instance reaches no voter that has a leader".to_owned()];
        reasons.extend(self.contacts.iter().map(|(address, contact)| contact.describe(address)));
        Err(Error::unavailable(reasons.join("; ")))
    }

    /// Where a serializable read of this revision goes: without a leader, to any voter that answers.
    pub(super) fn route_serializable(&self, revision: Revision) -> Result<Route, Error> {
        self.route().or_else(|error| {
            let voters = self.contacts.iter().filter_map(|(address, contact)| match contact {
                Contact::Member(report) if report.voters.contains(address) => {
                    Some((report.term, address))
                }
                _ => None,
            });
            let (_, address) = voters.max().ok_or(error)?;
            Ok(Route { min_revision: Some(revision), ..self.route_to(address) })
        })
    }

    /// Where a watch goes. Instances spread over the followers by their random `origin`, which
    /// spares the leader a copy of each change for each of them.
    pub(super) fn route_watch(&self, origin: usize) -> Result<Route, Error> {
        let followers: Vec<_> = self.followers().collect();
        let route = match origin.checked_rem(followers.len()) {
            Some(at) => self.route_to(followers[at]),
            None => self.route()?,
        };
        Ok(Route { is_watch: true, ..route })
    }

    /// Records whether a member lags, and returns whether that is news.
    pub(super) fn record_lag(&mut self, address: &str, lags: bool) -> bool {
        if lags { self.lagging.insert(address.to_owned()) } else { self.lagging.remove(address) }
    }

    fn route_to(&self, address: &str) -> Route {
        Route { address: address.to_owned(), term: self.term, min_revision: None, is_watch: false }
    }

    /// The voters that follow the leader and keep up with it.
    fn followers(&self) -> impl Iterator<Item = &String> {
        self.addresses.iter().filter(|address| {
            let follows = self.usable(address).is_some_and(|it| it.leader != Some(it.member));
            follows && !self.lagging.contains(*address)
        })
    }

    /// Whether a member lags, and a watch could go to another one.
    fn is_outrun(&self, address: &str) -> bool {
        self.lagging.contains(address)
            && self.route_watch(0).is_ok_and(|other| other.address != address)
    }

    /// Whether a call should stop waiting. Giving up a write leaves its outcome unknown, so that takes more.
    pub(super) fn should_abandon(&self, route: &Route, repeat: Repeat) -> bool {
        match (self.contacts.get(&route.address), repeat) {
            (Some(Contact::Down(_)), _) => true,
            (Some(Contact::Silent(_)), Repeat::Never) => self.term > route.term,
            (_, Repeat::Never) => false,
            (_, Repeat::Safe) if route.is_watch && self.is_outrun(&route.address) => true,
            (_, Repeat::Safe) => self.usable(&route.address).is_none() && self.best().is_some(),
        }
    }

    /// The addresses to poll. While there is no leader, each round includes other seeds.
    pub(super) fn to_poll(&self, round: usize) -> BTreeSet<String> {
        let mut polled: BTreeSet<_> =
            self.addresses.iter().chain(&self.referred).cloned().collect();
        if let Some((address, _)) = self.best() {
            polled.insert(address.clone());
        } else if let Some(first) = round.wrapping_mul(SEEDS_AT_ONCE).checked_rem(self.seeds.len())
        {
            polled.extend(self.seeds.iter().cycle().skip(first).take(SEEDS_AT_ONCE).cloned());
        }
        polled
    }

    fn usable(&self, address: &str) -> Option<&Report> {
        match self.contacts.get(address)? {
            Contact::Member(report) if report.leader.is_some() && report.term == self.term => {
                Some(report)
            }
            _ => None,
        }
    }
}

impl Contact {
    fn voters(&self) -> &[String] {
        match self {
            Self::Member(Report { voters, .. }) | Self::Referral(voters) => voters,
            _ => &[],
        }
    }

    fn describe(&self, address: &str) -> String {
        match self {
            Self::Member(_) => format!("{address} knows no current leader"),
            Self::Referral(_) => format!("{address} is not a member"),
            Self::OtherLineage(lineage) => {
                format!("{address} belongs to another cluster or incarnation: {lineage}")
            }
            Self::Silent(reason) | Self::Down(reason) => reason.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(member: u64, leader: u64, term: u64) -> Contact {
        Contact::Member(Report {
            member,
            leader: Some(leader),
            term,
            voters: vec!["1".into(), "2".into()],
            ..Report::default()
        })
    }

    #[test]
    fn reads_leave_a_silent_leader_at_once_and_writes_when_it_is_replaced() {
        let mut voters = Voters::default();
        voters.record("1", member(1, 1, 5));
        voters.record("2", member(2, 1, 5));
        let route = voters.route().unwrap();
        assert_eq!(route.address, "1");
        assert!(!voters.should_abandon(&route, Repeat::Safe));
        voters.record("1", Contact::Silent(String::new()));
        assert!(voters.should_abandon(&route, Repeat::Safe));
        assert!(!voters.should_abandon(&route, Repeat::Never));
        voters.record("2", member(2, 2, 6));
        assert!(voters.should_abandon(&route, Repeat::Never));
    }

    #[test]
    fn a_deposed_leader_is_not_used_even_if_nobody_else_answers() {
        let mut voters = Voters::default();
        voters.record("2", member(2, 2, 6));
        voters.record("2", Contact::Silent(String::new()));
        voters.record("1", member(1, 1, 5));
        voters.route().unwrap_err();
    }

    #[test]
    fn seeds_are_polled_a_few_at_a_time_and_only_without_a_leader() {
        let mut voters =
            Voters { seeds: (10..20).map(|seed| seed.to_string()).collect(), ..Voters::default() };
        assert_eq!(voters.to_poll(0).len(), SEEDS_AT_ONCE);
        assert_eq!(
            (0..3).flat_map(|round| voters.to_poll(round)).collect::<BTreeSet<_>>().len(),
            10
        );
        voters.record("1", member(1, 1, 5));
        assert_eq!(Vec::from_iter(voters.to_poll(0)), ["1", "2"]);
    }
}
