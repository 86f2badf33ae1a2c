//! Defaults of kinds that are only stored, for other programs.

use crate::json::{child_mut, child_or_new, fill, fill_empty};
use quorate_resources::Object;
use serde_json::json;

pub(crate) fn csi_driver(object: &mut Object) {
    let Some(spec) = child_or_new(&mut object.body, "spec") else { return };
    for (name, value) in [
        ("attachRequired", json!(true)),
        ("podInfoOnMount", json!(false)),
        ("storageCapacity", json!(false)),
        ("fsGroupPolicy", json!("ReadWriteOnceWithFSType")),
        ("requiresRepublish", json!(false)),
        ("seLinuxMount", json!(false)),
    ] {
        fill(spec, name, value);
    }
    fill_empty(spec, "volumeLifecycleModes", json!(["Persistent"]));
}

pub(crate) fn volume_attachment(object: &mut Object) {
    fill(&mut object.body, "status", json!({ "attached": false }));
}

pub(crate) fn flow_schema(object: &mut Object) {
    super::unreported(object);
    if let Some(spec) = child_or_new(&mut object.body, "spec") {
        fill_empty(spec, "matchingPrecedence", 1000);
    }
}

pub(crate) fn priority_level(object: &mut Object) {
    super::unreported(object);
    let spec = child_or_new(&mut object.body, "spec");
    let Some(limited) = spec.and_then(|spec| child_mut(spec, "limited")) else { return };
    fill(limited, "nominalConcurrencyShares", 30);
    fill(limited, "lendablePercent", 0);
    let answer = child_mut(limited, "limitResponse");
    if let Some(queues) = answer.and_then(|answer| child_mut(answer, "queuing")) {
        for (name, value) in [("queues", 64), ("handSize", 8), ("queueLengthLimit", 50)] {
            fill_empty(queues, name, value);
        }
    }
}
