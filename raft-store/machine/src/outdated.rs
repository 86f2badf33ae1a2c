//! Tells who keeps this release's version of a machine from becoming active.

use crate::announcement::instance_name;
use crate::apply::Registered;
use crate::hold::held_machine;
use crate::keys::{INSTANCES, MEMBERS};
use crate::wire::{Kind, Outcome};
use quorate_store::{KeyValue, RangeRequest, Store};
use std::collections::BTreeMap;

/// The most names in one message.
const MAX_NAMES: usize = 5;

/// Names a hold and the instances that lack the version or, if there are none, such members. `None` if nobody
/// is known to lack it, or the store fails.
pub(crate) async fn describe(store: &dyn Store, machine: &Registered) -> Option<String> {
    for (prefix, role) in [(INSTANCES, "instance"), (MEMBERS, "member")] {
        let mut outdated = store.range(RangeRequest::prefix(prefix).serializable()).await.ok()?.kvs;
        outdated.retain(|kv| supported(kv, machine.name) < machine.version);
        outdated.retain(|kv| held_machine(kv).is_none_or(|held| held == machine.name));
        if outdated.is_empty() {
            continue;
        }
        let name = |kv: &KeyValue| match held_machine(kv) {
            Some(_) => "an operator (until `versions activate` or `activate_version`)".to_owned(),
            None if prefix == INSTANCES => format!("{role} {}", instance_name(kv).escape_ascii()),
            None => format!("{role} {}", kv.key[prefix.len()..].escape_ascii()),
        };
        let mut names: Vec<_> = outdated.iter().take(MAX_NAMES).map(name).collect();
        if outdated.len() > MAX_NAMES {
            names.push(format!("and {} more", outdated.len() - MAX_NAMES));
        }
        return Some(format!("version {} is held back by {}", machine.version, names.join(", ")));
    }
    None
}

/// Adds those names to the outcome of a request that is not ready.
pub(crate) async fn explain(store: &dyn Store, machine: &Registered, outcome: Outcome) -> Outcome {
    // Boxed, so that the future of most requests stays small.
    if outcome.kind() == Kind::NotReady
        && let Some(outdated) = Box::pin(describe(store, machine)).await
    {
        return Outcome::new(Kind::NotReady, format!("{}; {outdated}", outcome.text()));
    }
    outcome
}

fn supported(published: &KeyValue, machine: &str) -> u32 {
    let versions: BTreeMap<String, u32> =
        serde_json::from_slice(&published.value).unwrap_or_default();
    versions.get(machine).copied().unwrap_or(0)
}
