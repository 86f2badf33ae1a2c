//! Keeps elections and moves of votes among an instance's events. The members of the store log them.

use crate::Instance;
use futures::StreamExt;
use std::collections::BTreeSet;

/// Runs until it is dropped.
pub(crate) async fn keep_elections(instance: Instance) {
    let monitor = instance.monitor();
    let Some(observer) = monitor.observer() else { return };
    let keep = |text| monitor.event_log().keep(&*instance.clock(), text);
    let mut changes = observer.changes();
    let mut leader = None;
    let mut voters = BTreeSet::new();
    let mut was_leaderless = false;
    while changes.next().await.is_some()
        && let Some(membership) = observer.view()
    {
        // Until then, no names are known.
        if instance.registration().is_none() {
            continue;
        }
        if membership.is_leaderless && !was_leaderless {
            keep("no leader answers".to_owned());
            leader = None;
        }
        was_leaderless = membership.is_leaderless;
        if let Some(address) = membership.leader.filter(|it| leader.as_ref() != Some(it)) {
            keep(format!("{} leads", name_at(&instance, &address)));
            leader = Some(address);
        }
        let present: BTreeSet<String> = membership.voters.into_iter().collect();
        if !voters.is_empty() {
            let count = present.len();
            for address in present.symmetric_difference(&voters) {
                let change = if present.contains(address) {
                    "has got a vote"
                } else {
                    "has no vote any more"
                };
                keep(format!("{} {change} (voters: {count})", name_at(&instance, address)));
            }
        }
        voters = present;
    }
}

fn name_at(instance: &Instance, address: &str) -> String {
    let instance_overview =
        instance.registration().map(|it| it.instance_overview()).unwrap_or_default();
    let mut known = instance_overview
        .live
        .into_iter()
        .chain(instance_overview.gone.into_iter().map(|(info, _)| info));
    known.find(|it| it.address == address).map_or_else(|| address.to_owned(), |it| it.name)
}
