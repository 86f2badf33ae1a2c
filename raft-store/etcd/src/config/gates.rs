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
    let chosen = parse(&text).map_err(|reason| ConfigError::Value {
        flag: FLAG,
        value: text.clone(),
        reason,
    })?;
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

/// Parses `NAME=BOOL` pairs separated by commas; the last one of a name counts. As in etcd, an unknown gate and a value
/// that is no boolean are errors.
fn parse(text: &str) -> Result<BTreeMap<String, bool>, String> {
    let mut chosen = BTreeMap::new();
    for pair in value::list(text) {
        let Some((name, on)) = pair.split_once('=') else {
            return Err(format!("missing bool value for {pair}: write {pair}=true"));
        };
        let name = name.trim();
        let on = on.trim();
        if !GATES.iter().any(|(gate, stage, _)| [*gate, *stage].contains(&name)) {
            let known = GATES.map(|(gate, ..)| gate).join(", ");
            return Err(format!("unrecognized feature gate: {name}; there are {known}"));
        }
        let on = value::switch(on)
            .ok_or_else(|| format!("invalid value of {name}={on}: write true or false"))?;
        chosen.insert(name.to_owned(), on);
    }
    Ok(chosen)
}
