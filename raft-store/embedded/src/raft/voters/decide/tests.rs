use super::*;
use quorate_seams::{Random, SeededRandom};
use std::collections::BTreeSet;

/// Each word is a process: its role, its zone, and what is special about it. The first one leads.
fn situation(count: usize, words: &str) -> Situation {
    let policy = VoterPolicy { count, ..VoterPolicy::default() };
    let mut members = Vec::new();
    let mut candidates = Vec::new();
    for (id, word) in (1..).map(MemberId).zip(words.split_whitespace()) {
        let zone = word[1..2].to_owned();
        let flag = word.get(3..).unwrap_or_default();
        if word.starts_with('C') {
            candidates.push(Candidate {
                id,
                address: String::new(),
                zone,
                failures: (flag == "failed").into(),
            });
            continue;
        }
        let silent_for = match flag {
            "down" | "lost" => Some(policy.replace_after / 2),
            "dead" => Some(policy.replace_after),
            _ => None,
        };
        members.push(MemberState {
            id,
            address: String::new(),
            is_voter: word.starts_with('V'),
            is_leader: id.0 == 1,
            silent_for,
            zone: Some(zone),
            is_ready: flag != "behind",
            is_leaving: flag == "leaving",
            is_lost: flag == "lost",
        });
    }
    let learner_timeout = policy.replace_after;
    Situation {
        policy,
        members,
        candidates,
        knows_all_candidates: true,
        keeps_standbys: false,
        learner_timeout,
    }
}

/// Takes steps until none is due, and returns them: `+` admits, `^` promotes, `-` removes.
fn settle(situation: &mut Situation) -> String {
    let mut steps = Vec::new();
    while let Some(step) = situation.decide() {
        let Situation { members, candidates, .. } = situation;
        steps.push(match step {
            Step::Admit { id, .. } => {
                let zone = candidates.extract_if(.., |it| it.id == id).next().map(|it| it.zone);
                members.push(MemberState { id, zone, is_ready: true, ..MemberState::default() });
                format!("+{id}")
            }
            Step::Promote(id) => {
                members.iter_mut().find(|it| it.id == id).unwrap().is_voter = true;
                format!("^{id}")
            }
            Step::Remove(id, cause) => {
                let MemberState { address, zone, .. } =
                    members.extract_if(.., |it| it.id == id).next().unwrap();
                if cause == Cause::Surplus {
                    candidates.push(Candidate { id, address, zone: zone.unwrap(), failures: 0 });
                }
                format!("-{id}")
            }
        });
        assert!(has_live_majority(situation.voters()), "{steps:?} lose the majority");
        assert!(steps.len() < 100, "{steps:?} do not end");
    }
    steps.join(" ")
}

#[test]
fn each_situation_leads_to_its_steps() {
    for (count, words, steps) in [
        (3, "Va Ca Ca Ca", "+2 ^2 +3 ^3"),
        (3, "Va Va Va:down Ca", ""),
        (3, "Va Va Va:dead", ""),
        (3, "Va Va Va:dead Ca", "+4 ^4 -3"),
        (3, "Va Va Va:dead La:behind Ca", ""),
        (3, "Va Va Va:dead La:dead Ca:failed Ca", "-4 +6 ^6 -3"),
        (3, "Va Va:dead Va:dead La Ca", ""),
        (3, "Va Va Va La:behind", "-4"),
        (3, "Va Va Va:lost Ca", "-3 +4 ^4"),
        (5, "Va Va Va Va:dead Va:dead Ca Ca", "+6 ^6 -4 +7 ^7 -5"),
        (5, "Va Va Va:dead Ca", "+4 ^4 -3"),
        (3, "Va Vb Vc:dead Ca Cc", "+5 ^5 -3"),
        (3, "Va Va Vb Cb Cc", "+5 ^5 -2"),
        (3, "Va Va Vb:down Cc", ""),
        (3, "Va:leaving Va Va Ca", "+4 ^4 -1"),
        (3, "Va:leaving Va:leaving Va:leaving", "-2 -3"),
        (3, "Va Va:leaving Va:down", ""),
        (1, "Va Va Va", "-3 -2"),
    ] {
        assert_eq!(settle(&mut situation(count, words)), steps, "{count} of {words}");
    }
}

#[test]
fn standbys_stay_learners_until_a_voter_is_dead() {
    for (words, steps) in
        [("Va Va Va Cb Cc", "+4 +5"), ("Va Va Va Va", ""), ("Va Vb Vc:dead La Lc", "^5 -3")]
    {
        assert_eq!(settle(&mut Situation { keeps_standbys: true, ..situation(3, words) }), steps);
    }
}

#[test]
fn a_new_leader_waits_for_successors_before_it_lets_a_voter_leave() {
    let new = Situation { knows_all_candidates: false, ..situation(3, "Va Va Va:leaving") };
    assert_eq!(new.decide(), None);
}

#[test]
fn random_clusters_keep_their_majority_and_end_up_spread_over_zones() {
    for seed in 0..2000 {
        let random = SeededRandom::new(seed);
        let below = |limit: usize| usize::try_from(random.next_u64() % limit as u64).unwrap();
        let mut words = "Va".to_owned();
        for _ in 0..below(12) {
            let process =
                [" V_", " V_", " V_:dead", " V_:leaving", " L_", " L_:dead", " C_", " C_"]
                    [below(8)];
            words += &process.replace('_', ["a", "b", "c", "d"][below(4)]);
        }
        let count = 1 + 2 * below(3);
        let mut cluster = situation(count, &words);
        let healthy = words.split(' ').filter(|it| it.len() == 2);
        let zones: BTreeSet<_> = healthy.clone().map(|it| &it[1..]).collect();
        let can_recover = has_live_majority(cluster.voters()) && healthy.count() >= count;
        settle(&mut cluster);
        if can_recover {
            assert_eq!(cluster.members.len(), count, "{words}");
            assert_eq!(cluster.staying().count(), count, "{words}");
            let used: BTreeSet<_> = cluster.voters().map(MemberState::zone).collect();
            assert_eq!(used.len(), zones.len().min(count), "{words}");
        }
    }
}
