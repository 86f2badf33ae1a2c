//! Bounds the messages in a status, so that the API can store it whatever the pod has written.

use quorate_kinds::k8s_openapi::api::core::v1::PodStatus;
use quorate_supervisor::message::{MAX_BYTES, truncate};

/// The longest message. That of a terminated container has two parts: the agent's and its own.
pub(super) const MAX_MESSAGE_BYTES: usize = 2 * MAX_BYTES;
/// The messages of a pod's containers share this many bytes evenly.
const CONTAINERS_BYTES: usize = 128 << 10;

/// Cuts the messages that are too long.
pub(crate) fn truncate_messages(status: &mut PodStatus) {
    let of_conditions = status.conditions.iter_mut().flatten().map(|it| &mut it.message);
    for message in of_conditions.chain([&mut status.message]).flatten() {
        truncate(message, MAX_MESSAGE_BYTES);
    }
    let lists = [
        &mut status.init_container_statuses,
        &mut status.container_statuses,
        &mut status.ephemeral_container_statuses,
    ];
    let containers = lists.into_iter().flatten().flatten();
    let states = containers.flat_map(|it| [&mut it.state, &mut it.last_state]).flatten();
    let messages = states.flat_map(|state| {
        let waiting = state.waiting.as_mut().and_then(|it| it.message.as_mut());
        waiting.into_iter().chain(state.terminated.as_mut().and_then(|it| it.message.as_mut()))
    });
    let messages: Vec<&mut String> = messages.collect();
    let share = MAX_MESSAGE_BYTES.min(CONTAINERS_BYTES / messages.len().max(1));
    messages.into_iter().for_each(|message| truncate(message, share));
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_messages_of_many_containers_fit_into_one_object() {
        let ended = json!({"terminated": {"exitCode": 1, "message": "x".repeat(4096)}});
        let container = json!({
            "name": "c", "image": "", "imageID": "", "ready": false, "restartCount": 1,
            "state": ended, "lastState": ended,
        });
        let lengths = [16, 256].map(|count| {
            let status = json!({"containerStatuses": vec![&container; count]});
            let mut status: PodStatus = serde_json::from_value(status).unwrap();
            truncate_messages(&mut status);
            let state = status.container_statuses.unwrap().remove(0).state.unwrap();
            state.terminated.unwrap().message.unwrap().len()
        });
        assert_eq!(lengths, [4096, 256]);
    }
}
