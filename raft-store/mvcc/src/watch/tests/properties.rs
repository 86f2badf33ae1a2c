//! Random histories, watched at random paces.

use super::*;

const KEYS: [&str; 5] = ["a", "a/1", "a/2", "b", "c"];

fn op() -> impl Strategy<Value = Op> {
    let key = prop::sample::select(KEYS.as_slice());
    prop_oneof![
        2 => (key.clone(), "[xyz]").prop_map(|(key, value)| Op::put(key, value)),
        1 => key.prop_map(Op::delete),
        1 => Just(Op::Delete { range: KeyRange::prefix("a"), prev_kv: false }),
    ]
}

fn range() -> impl Strategy<Value = KeyRange> {
    prop_oneof![
        Just(KeyRange::all()),
        Just(KeyRange::prefix("a")),
        Just(KeyRange::Key("b".into())),
        Just(KeyRange::Span("a/2".into(), "c".into())),
    ]
}

/// A watcher of the property test: its request, and after how many groups of changes it is polled.
fn watcher() -> impl Strategy<Value = (WatchRequest, usize)> {
    let without = prop_oneof![
        3 => Just(vec![]),
        1 => Just(vec![EventKind::Put]),
        1 => Just(vec![EventKind::Delete]),
    ];
    let fragment = prop_oneof![2 => Just(0usize), 1 => 1usize..8];
    (range(), 1i64..20, 1usize..8, any::<[bool; 2]>(), without, fragment).prop_map(
        |(range, from, pace, [progress, prev_kv], without, fragment)| {
            let from = Revision(from);
            let progress_requester = None;
            (
                WatchRequest {
                    range,
                    from,
                    progress,
                    prev_kv,
                    without,
                    fragment,
                    progress_requester,
                },
                pace,
            )
        },
    )
}

/// The events of a history that a watcher must receive.
fn expected(all: &[Event], request: &WatchRequest) -> Vec<Event> {
    let mut told: Vec<Event> = all.to_vec();
    told.retain(|event| {
        request.range.contains(&event.kv.key)
            && event.kv.mod_revision >= request.from
            && !request.without.contains(&event.kind)
    });
    if !request.prev_kv {
        told.iter_mut().for_each(|event| event.prev_kv = None);
    }
    told
}

/// All events of these transactions.
fn all_events(commands: &[Command]) -> Vec<Event> {
    let reference = open(usize::MAX);
    let mut all = reference.watch(all_from(1));
    for command in commands {
        apply(&reference, std::slice::from_ref(command));
    }
    batches(&mut all).iter().flat_map(|batch| batch.events.to_vec()).collect()
}

/// Checks that a watcher has received what it requested, when the store's revision is `current`.
fn check_received(
    seen: &[WatchBatch],
    request: &WatchRequest,
    all: &[Event],
    current: Revision,
) -> Result<(), TestCaseError> {
    let got: Vec<_> = seen.iter().flat_map(|batch| batch.events.to_vec()).collect();
    prop_assert_eq!(got, expected(all, request));
    let whole = |a: &WatchBatch, b: &WatchBatch| {
        a.revision < b.revision || (a.more && a.revision == b.revision)
    };
    prop_assert!(seen.is_sorted_by(whole), "whole revisions in order: {:?}", seen);
    prop_assert!(request.progress || seen.iter().all(|batch| !batch.events.is_empty()));
    for batch in seen {
        let bytes: usize = batch.events.iter().map(Event::bytes).sum();
        let fits = request.fragment == 0 || bytes <= request.fragment;
        prop_assert!(fits || batch.events.len() == 1, "{:?}", batch);
        prop_assert!(request.fragment > 0 || !batch.more);
    }
    if request.progress && current >= request.from {
        prop_assert_eq!(seen.last().map(|batch| batch.revision), Some(current));
    }
    Ok(())
}

proptest! {
    #[test]
    fn each_watch_of_a_set_gets_the_same_events_as_alone(
        txns in vec(vec(op(), 1..4), 1..30),
        group in 1usize..6,
        // Each watcher is added after some groups, and the set is polled after some.
        watchers in vec((watcher(), 0usize..6), 1..6),
        pace in 1usize..6,
        ring in prop_oneof![0usize..8, 8usize..200],
        alike in any::<bool>(),
    ) {
        let commands: Vec<_> = txns.into_iter().map(|ops| Command::Txn(Txn::ops(ops))).collect();
        let all = all_events(&commands);
        let mvcc = open(ring);
        let mut set = mvcc.watch_set();
        let mut seen: BTreeMap<i64, Vec<WatchBatch>> = BTreeMap::new();
        let add = |set: &mut WatchSet, turn: Option<usize>| {
            for (number, ((request, _), after)) in (0..).zip(&watchers) {
                if turn == Some(*after) || (turn.is_none() && *after >= commands.len().div_ceil(group)) {
                    set.add(number, request.clone());
                }
            }
        };
        let mut look = |set: &mut WatchSet| {
            for (number, batch) in if alike { drain_alike(set) } else { drain_set(set) } {
                seen.entry(number).or_default().push(batch.unwrap());
            }
        };
        for (turn, group) in commands.chunks(group).enumerate() {
            add(&mut set, Some(turn));
            apply(&mvcc, group);
            if turn % pace == 0 {
                look(&mut set);
            }
        }
        add(&mut set, None);
        look(&mut set);
        for (number, ((request, _), _)) in (0..).zip(&watchers) {
            let told = seen.remove(&number).unwrap_or_default();
            check_received(&told, request, &all, mvcc.revision())?;
        }
    }

    #[test]
    fn every_watcher_gets_its_events_once_and_in_order(
        txns in vec(vec(op(), 1..4), 1..30),
        group in 1usize..6,
        watchers in vec(watcher(), 1..5),
        ring in prop_oneof![0usize..8, 8usize..200],
    ) {
        // Two puts of the same key are refused, which is fine here.
        let commands: Vec<_> = txns.into_iter().map(|ops| Command::Txn(Txn::ops(ops))).collect();
        let all = all_events(&commands);
        let mvcc = open(ring);
        let mut streams: Vec<_> =
            watchers.iter().map(|(request, _)| (mvcc.watch(request.clone()), Vec::new())).collect();
        for (turn, group) in commands.chunks(group).enumerate() {
            apply(&mvcc, group);
            for ((stream, seen), (_, pace)) in streams.iter_mut().zip(&watchers) {
                if turn % pace == 0 {
                    seen.extend(batches(stream));
                }
            }
        }
        for ((mut stream, mut seen), (request, _)) in streams.into_iter().zip(&watchers) {
            seen.extend(batches(&mut stream));
            check_received(&seen, request, &all, mvcc.revision())?;
        }
    }
}
