//! What a member concludes from the reports of others.
//!
//! Invariant: no clock decides which lineage ends, so a former member cannot end a later one.

use crate::types::Membership;
use crate::wire::lineage::{Founders, Lineage, Report};
use std::collections::BTreeMap;

/// What a member has to do.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// It is no longer pending.
    Enter(Lineage),
    /// It ends, because the cluster goes on in the lineage of this member.
    End(u64),
}

/// What a member knows.
#[derive(Debug)]
pub(crate) struct Evidence<'a> {
    pub(crate) id: u64,
    pub(crate) own: &'a Lineage,
    pub(crate) members: &'a Membership,
    pub(crate) reports: &'a BTreeMap<u64, Report>,
    /// Milliseconds of Unix time.
    pub(crate) now: i64,
}

impl Evidence<'_> {
    pub(crate) fn verdict(&self) -> Option<Verdict> {
        if self.own.is_pending {
            return self.found().or_else(|| self.join()).map(Verdict::Enter);
        }
        self.successor().map(Verdict::End)
    }

    /// The members that have a lineage, and not that of this one.
    pub(crate) fn strangers(&self) -> impl Iterator<Item = (&Report, &Lineage)> {
        self.lineages().filter(|(_, it)| !it.is_pending && self.own.admit(&it.founders).is_err())
    }

    fn lineages(&self) -> impl Iterator<Item = (&Report, &Lineage)> {
        self.reports.values().filter_map(|report| Some((report, report.lineage.as_ref()?)))
    }

    /// A new lineage, if most voters are pending.
    fn found(&self) -> Option<Lineage> {
        let pending = self.lineages().filter(|(_, it)| it.is_pending && it.nonce != 0);
        let mut nonces: BTreeMap<_, _> = pending.map(|(of, it)| (of.member, it.nonce)).collect();
        nonces.insert(self.id, self.own.nonce);
        is_majority(self.members, |id| nonces.contains_key(&id)).then(|| Lineage {
            founders: Founders { nonces },
            since: Some(self.now),
            ancestors: self.own.ancestors.clone(),
            ..Lineage::default()
        })
    }

    /// A lineage that others have founded, and in which no other log has taken this member's place.
    /// One that is older than this member's restore and has no majority may be the very one that
    /// the restore is to replace, so it is not revived.
    fn join(&self) -> Option<Lineage> {
        let awaits_this = |report: &Report, theirs: &Lineage| {
            if let Some(nonce) = theirs.founders.nonces.get(&self.id) {
                return *nonce == self.own.nonce;
            }
            let is_younger = self.own.since.is_some() && self.own.since <= theirs.since;
            theirs.is_founded() && report.recorded == Some(0) && (report.has_majority || is_younger)
        };
        self.lineages().find(|(report, it)| awaits_this(report, it)).map(|(_, it)| it.clone())
    }

    /// A member of a lineage that has replaced this one, or has left it too few voters.
    fn successor(&self) -> Option<u64> {
        let mut gone = Vec::new();
        for (report, theirs) in self.strangers() {
            if !theirs.is_founded() || self.own.has_replaced(theirs) {
                continue;
            }
            if !self.own.is_founded() || theirs.has_replaced(self.own) {
                return Some(report.member);
            }
            gone.push(report.member);
        }
        if is_majority(self.members, |id| !gone.contains(&id)) {
            return None;
        }
        self.members.voter_ids().find(|id| gone.contains(id))
    }
}

pub(crate) fn is_majority(members: &Membership, counts: impl Fn(u64) -> bool) -> bool {
    2 * members.voter_ids().filter(|id| counts(*id)).count() > members.voter_ids().count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Node;

    fn pending(nonce: u64) -> Lineage {
        Lineage { nonce, since: Some(50), ..Lineage::default().successor() }
    }

    fn founded(nonces: &[(u64, u64)], since: i64) -> Lineage {
        let founders = Founders { nonces: nonces.iter().copied().collect() };
        Lineage { founders, since: Some(since), ..Lineage::default() }
    }

    fn report(member: u64, lineage: &Lineage) -> Report {
        Report { member, lineage: Some(lineage.clone()), recorded: Some(0), ..Report::default() }
    }

    /// That of member 1 of three. The membership records the logs 100 and 200 for the first two.
    fn verdict(own: &Lineage, reports: Vec<Report>) -> Option<Verdict> {
        let node = |incarnation| Node { incarnation, ..Node::default() };
        let nodes = BTreeMap::from([(1, node(100)), (2, node(200)), (3, node(0))]);
        let members = &Membership::new(vec![[1, 2, 3].into()], nodes).unwrap();
        let reports = &reports.into_iter().map(|report| (report.member, report)).collect();
        Evidence { id: 1, own, members, reports, now: 60 }.verdict()
    }

    #[test]
    fn majorities_name_the_same_lineage_only_within_one_restore() {
        let own = founded(&[(1, 11), (2, 12)], 0);
        let admits = |nonces: &[(u64, u64)]| own.admit(&founded(nonces, 0).founders).is_ok();
        assert!(admits(&[(2, 12), (3, 13)]));
        assert!(!admits(&[(2, 22), (3, 23)]));
        assert!(!admits(&[(1, 21), (2, 12)]));
        assert!(!admits(&[(3, 33)]), "member 3 was forced");
        assert!(!admits(&[]), "the original lineage");
    }

    #[test]
    fn a_pending_member_founds_or_joins_only_a_lineage_of_its_restore() {
        let after = |report| verdict(&pending(11), vec![report]);
        let own = founded(&[(1, 11), (2, 12)], 60);
        assert_eq!(after(report(2, &pending(12))), Some(Verdict::Enter(own.clone())));
        assert_eq!(after(report(2, &own)), Some(Verdict::Enter(own)));
        assert_eq!(after(report(2, &pending(0))), None);
        assert_eq!(after(report(9, &pending(19))), None, "no voter");
        assert_eq!(after(report(2, &founded(&[(1, 1), (2, 2)], 60))), None);

        let older = founded(&[(2, 2), (3, 3)], 40);
        let working = Report { has_majority: true, ..report(2, &older) };
        assert_eq!(after(report(2, &older)), None);
        assert_eq!(after(working.clone()), Some(Verdict::Enter(older)));
        assert_eq!(after(Report { recorded: Some(7), ..working.clone() }), None);
        assert_eq!(after(Report { lineage: Some(Lineage::default()), ..working }), None);
        assert!(after(report(2, &founded(&[(2, 2), (3, 3)], 55))).is_some());
    }

    #[test]
    fn only_a_replaced_lineage_ends_whatever_the_clocks_say() {
        let original = Lineage::default();
        let first = founded(&[(1, 1), (2, 2)], 90);
        let second = founded(&[(2, 12), (3, 13)], 10);
        let ancestors = first.clone().successor().ancestors;
        let forced = Lineage { ancestors, ..founded(&[(2, 22)], 10) };
        let ends = |own: &Lineage, theirs: &Lineage, members: &[u64]| {
            let reports = members.iter().map(|id| report(*id, theirs)).collect();
            verdict(own, reports) == Some(Verdict::End(2))
        };
        assert!(ends(&original, &first, &[2]));
        assert!(ends(&first, &forced, &[2]));
        assert!(ends(&first, &second, &[2, 3]));
        assert!(!ends(&second, &first, &[2]));
        assert!(!ends(&forced, &first, &[2, 3]));
        assert!(!ends(&first, &original, &[2, 3]));
        assert!(!ends(&original, &pending(12), &[2]), "one member was restored by mistake");
    }
}
