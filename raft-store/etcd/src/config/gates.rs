//! The feature gates of etcd 3.6. Each stands for a switch in the table of flags.

use super::error::ConfigError;
use super::flags;
use super::input::FlagValues;
use super::value;
use std::collections::BTreeMap;

const FLAG: &str = "feature-gates";
const ALPHA: &str = "AllAlpha";
const BETA: &str = "AllBeta";

/// Each gate, the name that sets all gates of its stage, and its switch.
const GATES: [(&str, &str, &str); 7] = [
    ("CompactHashCheck", ALPHA, "compact-hash-check-enabled"),
    ("InitialCorruptCheck", ALPHA, "initial-corrupt-check"),
    ("LeaseCheckpoint", ALPHA, "enable-lease-checkpoint"),
    ("LeaseCheckpointPersist", ALPHA, "enable-lease-checkpoint-persist"),
    ("SetMemberLocalAddr", ALPHA, "set-member-localaddr"),
    ("StopGRPCServiceOnDefrag", ALPHA, "stop-grpc-service-on-defrag"),
    ("TxnModeWriteWithSharedBuffer", BETA, "txn-mode-write-with-shared-buffer"),
];

/// Sets the switches that `--feature-gates` names.
pub(super) fn apply(given: &mut FlagValues) -> Result<(), ConfigError> {
    let text = given.get(FLAG).unwrap_or_default().to_owned();
    let chosen = parse(&text, &mut given.notes);
    for (gate, stage, switch) in GATES {
        let on = match (chosen.get(gate), given.is_set(switch)) {
            (Some(_), true) => {
                given.notes.push(format!(
                    "--{FLAG}={gate} is ignored: --experimental-{switch} is set, too"
                ));
                None
            }
            (None, true) => None,
            (on, false) => on.or_else(|| chosen.get(stage)),
        };
        let (Some(on), Some(switch)) = (on, flags::find(switch)) else { continue };
        given.set(switch, on.to_string())?;
    }
    Ok(())
}

/// Parses `NAME=BOOL` pairs separated by commas; the last one of a name counts. What etcd would refuse only causes a
/// warning, because earlier releases started with it.
fn parse(text: &str, notes: &mut Vec<String>) -> BTreeMap<String, bool> {
    let mut chosen = BTreeMap::new();
    for pair in value::list(text) {
        let (name, on) = pair.split_once('=').unwrap_or((&pair, ""));
        let name = name.trim();
        if !GATES.iter().any(|(gate, stage, _)| [*gate, *stage].contains(&name)) {
            let known = GATES.map(|(gate, ..)| gate).join(", ");
            notes.push(format!("ignoring unrecognized feature gate: {name}; there are {known}"));
        } else if let Some(on) = value::switch(on.trim()) {
            chosen.insert(name.to_owned(), on);
        } else {
            notes.push(format!(
                "ignoring feature gate {name}, missing bool value: write {name}=true"
            ));
        }
    }
    chosen
}
