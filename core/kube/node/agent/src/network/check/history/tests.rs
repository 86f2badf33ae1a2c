use super::*;
use Path::{BlockedBetween, BlockedHere, BlockedThere, Open, Silent};

const GRACE: Duration = Duration::from_secs(80);

fn at(seconds: u64) -> Monotonic {
    Monotonic(Duration::from_secs(seconds))
}

/// Nodes with lower numbers are older.
fn rank(number: u8, is_isolated: bool) -> NodeRank {
    NodeRank { name: format!("n{number}"), created: number.to_string(), is_isolated }
}

fn round(peers: &[(u8, bool, Path)]) -> Round {
    let peer = |&(number, is_isolated, path): &(u8, bool, Path)| {
        let (pod, gateway) = ([10, 20, number, 254].into(), [10, 20, number, 1].into());
        let rank = rank(number, is_isolated);
        let machine = ([192, 168, 7, number], 1).into();
        (Peer { rank, pod, gateway, machine, is_plain: true }, path)
    };
    Round { peers: peers.iter().map(peer).collect(), ..Round::default() }
}

/// The report of node 5 after the same round has been repeated for longer than the grace period.
fn settled(is_isolated: bool, peers: &[(u8, bool, Path)]) -> Report {
    let mut history = History::new(GRACE);
    let this = rank(5, is_isolated);
    let reports = [0, 40, 80].map(|time| history.evaluate(round(peers), &this, at(time), true));
    reports[2].clone().unwrap()
}

#[test]
fn a_local_failure_counts_in_the_third_round_and_clears_in_the_next() {
    let mut history = History::new(GRACE);
    let this = rank(1, false);
    let fault = Reason::DnsUnreachable.because("no answer".to_owned());
    let mut evaluate = |fails: bool| {
        let round = Round { local: fails.then(|| fault.clone()), ..Round::default() };
        history.evaluate(round, &this, at(0), true).map(|report| report.fault.is_some())
    };
    let results = [true, true, false, true, true, true, true, false].map(&mut evaluate);
    assert_eq!(results, [None, None, Some(false), None, None, Some(true), Some(true), Some(false)]);
}

#[test]
fn failures_of_others_count_only_after_the_grace_period_with_a_control_plane() {
    let servers = || Round {
        servers: Some(Reason::ApiUnreachable.because("no answer".to_owned())),
        ..Round::default()
    };
    let peers = || round(&[(1, false, BlockedBetween)]);
    for round in [&servers as &dyn Fn() -> Round, &peers] {
        let mut history = History::new(GRACE);
        let this = rank(5, false);
        let rounds = [(0, true), (79, true), (500, false), (510, true), (579, true), (580, true)];
        let results = rounds.map(|(time, is_leased)| {
            history.evaluate(round(), &this, at(time), is_leased).unwrap().fault.is_some()
        });
        assert_eq!(results, [false, false, false, false, false, true]);
    }
}

#[test]
fn the_node_that_is_to_blame_or_alone_or_younger_becomes_unavailable() {
    let (alone, here) = (Some(Reason::NodesUnreachable), Some(Reason::ForwardingBlocked));
    for (what, is_isolated, peers, expected) in [
        ("a dead machine", false, vec![(1, false, Silent), (2, false, Silent)], None),
        ("a dead agent, or its firewall", false, vec![(1, false, BlockedThere)], None),
        ("one of several", false, vec![(1, false, BlockedBetween), (2, false, Open)], None),
        ("a node joins", false, vec![(9, false, BlockedBetween)], None),
        ("this node joins", false, vec![(1, false, BlockedBetween)], alone),
        ("the oldest", false, vec![(8, false, BlockedBetween), (9, false, BlockedBetween)], alone),
        ("the older one has given way", false, vec![(1, true, BlockedBetween)], None),
        ("this node has given way", true, vec![(9, false, BlockedBetween)], alone),
        ("all are isolated, this is the oldest", true, vec![(9, true, BlockedBetween)], None),
        (
            "all are isolated",
            true,
            vec![(1, true, BlockedBetween), (9, true, BlockedBetween)],
            alone,
        ),
        ("this machine's firewall", false, vec![(9, false, BlockedHere)], here),
    ] {
        let report = settled(is_isolated, &peers);
        assert_eq!(report.fault.map(|fault| fault.reason), expected, "{what}");
        assert!(report.unreachable.is_some(), "{what}");
    }
    assert_eq!(settled(true, &[(1, false, Open)]), Report::default());
    assert_eq!(settled(true, &[]), Report::default());
}
