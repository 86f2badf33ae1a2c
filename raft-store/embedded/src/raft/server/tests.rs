use super::identity::{Authorities, Credentials, ServerIdentity};
use super::registry::{Registry, ServerRecord};
use crate::{Layout, MemberSettings};
use quorate_seams::{Clock, ManualClock, Random, Seams, SeededRandom, WallTime};
use quorate_types::MemberId;
use std::time::Duration;

const DAY: Duration = Duration::from_secs(86_400);
const NOW: WallTime = WallTime(Duration::from_secs(1_800_000_000));

fn authorities() -> Authorities {
    let mut authorities = Authorities::default();
    authorities.add(NOW).unwrap();
    authorities
}

/// Servers look at the registry in any order, and rotations begin at any time.
#[test]
fn during_rotations_every_server_trusts_every_other() {
    let members = [1, 2, 3].map(MemberId);
    for seed in 0..50 {
        let (random, mut registry) =
            (SeededRandom::new(seed), Registry::new(authorities(), String::new()));
        let mut known = members.map(|_| registry.authorities.clone());
        for step in 0..60 {
            if step < 30 && random.below(8) == 0 {
                registry.authorities.add(NOW).unwrap();
            }
            let at = usize::try_from(if step < 45 { random.below(3) } else { step % 3 }).unwrap();
            known[at] = registry.authorities.clone();
            let (trusts, signs) = (known[at].newest(), known[at].signing);
            let record = ServerRecord {
                member: members[at],
                url: String::new(),
                trusts,
                signs,
                standby: false,
            };
            registry.servers.insert(at.to_string(), record);
            registry.advance(&members);
            for (one, other) in
                known.iter().flat_map(|one| known.iter().map(move |other| (one, other)))
            {
                assert!(one.generations().contains(&other.signing), "seed {seed}: {known:?}");
            }
        }
        let newest = registry.authorities.newest();
        assert!(known.iter().all(|one| one.generations() == [newest]), "seed {seed}: {known:?}");
    }
}

#[test]
fn certificates_are_renewed_monthly_and_the_authority_yearly() {
    let (dir, clock) = (tempfile::tempdir().unwrap(), ManualClock::new());
    let seams = Seams { clock: clock.clone(), ..Seams::system() };
    let settings =
        MemberSettings::new(Layout::new(dir.path()), Default::default(), Default::default(), seams);
    let mut identity = ServerIdentity::new("a".to_owned(), MemberId(2));
    identity.authorities = authorities();
    let mut credentials = Credentials::issue(identity.clone(), clock.wall()).unwrap();
    for (days, is_renewed) in [(29, false), (2, true), (1, false)] {
        clock.advance(DAY * days);
        assert_eq!(credentials.update(identity.clone(), &settings).unwrap(), is_renewed);
    }
    let is_due = |days| identity.authorities.is_due(WallTime(NOW.0 + DAY * days));
    assert_eq!((is_due(364), is_due(366)), (false, true));

    let mut from_the_future = Authorities::default();
    from_the_future.add(WallTime(NOW.0 + DAY * 3650)).unwrap();
    assert!(from_the_future.is_due(NOW));
    assert!(!from_the_future.is_due(WallTime(Duration::ZERO)), "a clock that is not set");
}
