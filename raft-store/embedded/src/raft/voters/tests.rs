use super::situation::majority;
use super::*;
use quorate_seams::{Random, SeededRandom};
use quorate_types::MemberId;
use std::collections::BTreeSet;

const PROMOTE_AFTER: Duration = Duration::from_secs(5);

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
                is_reachable: flag != "failed",
                is_blocked: flag == "blocked",
            });
            continue;
        }
        let silent_for = match flag {
            "blip" => Some(PROMOTE_AFTER / 2),
            "down" | "lost" | "absent" => Some(policy.replace_after / 2),
            "dead" => Some(policy.replace_after),
            _ => None,
        };
        members.push(MemberState {
            id,
            address: String::new(),
            is_voter: word.starts_with('V'),
            is_leader: id.0 == 1,
            silent_for,
            is_behind: flag == "lagging",
            keeps_restarting: flag == "crashing",
            zone: (flag != "absent").then_some(zone),
            is_ready: !["behind", "absent"].contains(&flag),
            is_serving: ["serving", "demoted"].contains(&flag),
            stop: match flag {
                "draining" => Some(Phase::Draining),
                "done" => Some(Phase::Done),
                _ => None,
            },
            is_leaving: ["leaving", "serving"].contains(&flag),
            is_lost: flag == "lost",
        });
    }
    let learner_timeout = policy.replace_after;
    Situation {
        policy,
        members,
        candidates,
        knows_all_candidates: true,
        needs_members: false,
        standbys: 0,
        promote_after: PROMOTE_AFTER,
        learner_timeout,
    }
}

/// Takes steps until none is due, and returns them: `+` admits, `^` promotes, `v` demotes, `-` removes, and `>`
/// makes a voter the leader.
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
            Step::Demote(id, _) => {
                members.iter_mut().find(|it| it.id == id).unwrap().is_voter = false;
                format!("v{id}")
            }
            Step::HandOver(heirs) => {
                let leader = members.iter().find(|it| it.is_leader).unwrap().id;
                let heir = heirs.into_iter().find(|id| *id != leader).unwrap();
                members.iter_mut().for_each(|it| it.is_leader = it.id == heir);
                format!(">{heir}")
            }
            Step::Remove(id, cause) => {
                let MemberState { address, zone, .. } =
                    members.extract_if(.., |it| it.id == id).next().unwrap();
                if let (Cause::Surplus, Some(zone)) = (cause, zone) {
                    let is_reachable = true;
                    candidates.push(Candidate {
                        id,
                        address,
                        zone,
                        is_reachable,
                        ..Candidate::default()
                    });
                }
                format!("-{id}")
            }
        });
        assert!(majority(situation.voters(), MemberState::is_live), "{steps:?} lose the majority");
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
        (3, "Va Va Va La:serving", ""),
        (3, "Va Va:crashing Va La", "^4 v2 -2"),
        (3, "Va Va:crashing Va", ""),
        (3, "Va Va:down Va La:crashing La", "^5 v2 -2 -4"),
        (3, "Va Va Va:dead La:dead Ca:failed Ca", "-4 +6 ^6 -3"),
        (3, "Va Va:dead Va:dead La Ca", ""),
        (3, "Va Va Va La:behind", "-4"),
        (3, "Va Va Va:lost Ca", "-3 +4 ^4"),
        (5, "Va Va Va Va:dead Va:dead Ca Ca", "+6 ^6 -4 +7 ^7 -5"),
        (5, "Va Va Va:dead Ca", "+4 ^4 -3"),
        (3, "Va Vb Vc:dead Ca Cc", "+5 ^5 -3"),
        (3, "Va Va Vb Cb Cc", "+5 ^5 v2 -2"),
        (3, "Va Va Vb:down Cc", ""),
        (3, "Va:leaving Va Va Ca", "+4 ^4 >2 v1 -1"),
        (3, "Va:leaving Va:leaving Va:leaving", "v2 -2 v3 -3"),
        (3, "Va Va:leaving Va:down", ""),
        (1, "Va Va Va", "v3 v2 -3 -2"),
    ] {
        assert_eq!(settle(&mut situation(count, words)), steps, "{count} of {words}");
    }
}

#[test]
fn standbys_stay_learners_until_a_voter_is_dead() {
    for (words, steps) in
        [("Va Va Va Cb Cc", "+4 +5"), ("Va Va Va Va", ""), ("Va Vb Vc:dead La Lc", "^5 -3")]
    {
        assert_eq!(settle(&mut Situation { needs_members: true, ..situation(3, words) }), steps);
    }
}

fn with_standbys(words: &str) -> Situation {
    Situation { standbys: 2, ..situation(3, words) }
}

#[test]
fn standbys_are_kept_and_take_the_votes_of_voters_that_stop_or_crash() {
    for (words, steps) in [
        ("Va Va Va Ca Ca Ca", "+4 +5"),
        ("Va Va Va Ca:failed", ""),
        ("Va Va Va La La La", "-6"),
        ("Va Va Va La La:absent Ca", ""),
        ("Va Va Va La:absent La:absent Ca Ca", "+6"),
        ("Va Va Va La La La:absent", "-6"),
        ("Va Va Va:blip La La", ""),
        ("Va Va Va:down La La Ca", "^4 v3"),
        ("Va Va Va:draining La La Ca", "^4 v3"),
        ("Va Va Va:draining La:lagging La:draining", ""),
        ("Va Va Va:draining Ca:blocked", ""),
        ("Va:draining Va Va La", "^4 >2 v1"),
        ("Va:draining Va Va La:behind", ""),
        ("Va:done Va Va La:behind", ">2"),
        ("Va:draining Va Va", ">2"),
        ("Va:draining Va:draining Va:done La La", "^4 v3 ^5 v2 >4"),
        ("Va:draining Va:draining Va:done La:done", ""),
        ("Va:done Va:done Va:done La La", "^4 v2 ^5 v3 >4"),
        ("Va Vb Vb Lc La", "^4 v3"),
        ("Va Vb Vc:draining La Lb Cc", "^4 v3"),
        ("Va Va Va La La La:demoted", ""),
        ("Va Va:leaving Va:draining", ""),
    ] {
        assert_eq!(settle(&mut with_standbys(words)), steps, "{words}");
    }
}

#[test]
fn a_voter_stays_while_the_majority_needs_it_and_may_be_relieved() {
    let lost = Cost::Majority { running: 1 };
    for (words, is_awaited, must_stay, cost) in [
        ("Va La:done", true, false, Cost::Nothing),
        ("Va Va:done Va", true, false, Cost::Vote { tolerance: 0 }),
        ("Va Va:done Va La:behind", false, false, Cost::Vote { tolerance: 0 }),
        ("Va Va:done Va:draining La:behind", false, true, lost),
        ("Va Va:done Va:absent Ca:blocked", false, true, lost),
        ("Va Va:done Va:behind", false, true, lost),
        ("Va Va:done Va:absent Ca:failed", false, false, lost),
        ("Va Va:done Va:draining", true, true, lost),
        ("Va Va:done Va:done", false, false, lost),
    ] {
        let exit = with_standbys(words).exit(MemberId(2), 1, is_awaited);
        assert_eq!((exit.must_stay, exit.cost), (must_stay, cost), "{words}");
    }
    let new = Situation { knows_all_candidates: false, ..with_standbys("Va Va:done Va:absent") };
    assert!(new.exit(MemberId(2), 1, false).must_stay);
}

#[test]
fn stops_in_random_clusters_keep_the_majority_if_enough_instances_go_on() {
    for seed in 0..2000 {
        let random = SeededRandom::new(seed);
        let below = |limit: usize| usize::try_from(random.next_u64() % limit as u64).unwrap();
        let count = 1 + 2 * below(3);
        let voters = (0..count).map(|_| ["V_", "V_:draining", "V_:done"][below(3)]);
        let others = (0..below(5)).map(|_| ["L_", "L_:draining", "C_"][below(3)]);
        let words: Vec<_> =
            voters.chain(others).map(|it| it.replace('_', ["a", "b"][below(2)])).collect();
        let mut cluster = Situation { standbys: 2, ..situation(count, &words.join(" ")) };
        settle(&mut cluster);
        let staying = words.iter().filter(|it| it.len() == 2).count();
        assert_eq!(cluster.voters().count(), count, "{words:?}");
        assert_eq!(cluster.staying().count(), staying.min(count), "{words:?}");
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
        let can_recover =
            majority(cluster.voters(), MemberState::is_live) && healthy.count() >= count;
        settle(&mut cluster);
        if can_recover {
            assert_eq!(cluster.members.len(), count, "{words}");
            assert_eq!(cluster.staying().count(), count, "{words}");
            let used: BTreeSet<_> = cluster.voters().map(MemberState::zone).collect();
            assert_eq!(used.len(), zones.len().min(count), "{words}");
        }
    }
}
