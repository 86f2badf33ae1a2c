//! Fuzzing of the way from a valid pod to its tasks and its status, as far as it is pure: no panic, and
//! nothing grows past its budget.

use super::containers::find;
use super::plan::{read_ephemeral, read_plan, read_restarts};
use super::pull::pull;
use super::resources::{cpu_request, limits_in, oom_score};
use super::security::security;
use crate::base::pod_spec::{grace_seconds, host_name};
use crate::lifecycle::env::{
    CONTAINER_BYTES, Data, EnvFiles, Facts, Sources, resolve, secret_values,
};
use crate::lifecycle::status::{
    View, add_details, apply_readiness_gates, pod_status, truncate_messages,
};
use crate::volumes::without_api_access;
use quorate_executor::{Capabilities, Observed, Started};
use quorate_kinds::k8s_openapi::api::core::v1::{Pod, PodStatus};
use quorate_resources::{Object, Registry};
use quorate_seams::Monotonic;
use quorate_supervisor::machine::{
    Action, History, Observation, PodRecord, RestartBackOff, StartFailure, decide_with,
};
use quorate_supervisor::message::{MAX_BYTES, redact};
use quorate_types::{ContextError, GroupKind, Quantity, Uid};
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;

const ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 10, 0, 2));

static REGISTRY: LazyLock<Registry> = LazyLock::new(quorate_kinds::registry);

/// Every ConfigMap and Secret exists, except `none`. The one named `big` is as large as the API allows.
struct AnySources;

impl Sources for AnySources {
    fn config_map(&self, name: &str) -> Option<Data> {
        let value = b"$(A) value".repeat(if name == "big" { 100_000 } else { 1 });
        (name != "none").then(|| Data::from([("key".to_owned(), value)]))
    }

    fn secret(&self, name: &str) -> Option<Data> {
        self.config_map(name)
    }
}

/// The function behind the fuzz target `pod`. It accepts any bytes, and panics only if an invariant is
/// broken.
pub fn tasks(data: &[u8]) {
    let Some(pod) = valid(data) else { return };
    let mut capabilities = Capabilities::default();
    (capabilities.exec, capabilities.mounts, capabilities.security) = (true, true, true);
    let (plan, ephemeral) = (read_plan(&pod, Ok(capabilities)), read_ephemeral(&pod));
    assert!(plan.refused.as_ref().is_none_or(|reason| reason.len() <= MAX_BYTES));
    let mut history = History::new(PodRecord {
        namespace: "shop".to_owned(),
        name: "web".to_owned(),
        grace_seconds: grace_seconds(&pod),
        ..PodRecord::new(Uid::from_stored("pod"), "process".to_owned())
    });
    history.restarts = read_restarts(&pod);
    let (back_off, now) = (RestartBackOff::default(), Monotonic(Duration::from_secs(100)));
    let mut seen = Observation::default();
    // The second round gets past a sidecar.
    for deleting in [None, None, Some(plan.grace)] {
        seen.deleting = deleting;
        let decision = decide_with(&plan, &ephemeral, &history, &seen, &back_off, now);
        history = decision.history;
        for action in decision.actions {
            let Action::Start(task) = action else { continue };
            if let Err(error) = start(&pod, &task.name) {
                let failure = StartFailure {
                    reason: "CreateContainerConfigError",
                    message: error.to_string(),
                };
                history.note_start_failure(&task.name, failure, &back_off, now);
                continue;
            }
            seen.tasks.insert(task, Observed::Running(Started::new(1, "")));
        }
        let (pod_ip, host_ip, before) = (Some(ADDRESS), ADDRESS, PodStatus::default());
        let view = View {
            plan: &plan,
            history: &history,
            seen: &seen,
            health: &|_| None,
            pod_ip,
            host_ip,
        };
        let mut status = pod_status(view, &before);
        add_details(&mut status, &pod, &history);
        apply_readiness_gates(&mut status, &pod, &before);
        truncate_messages(&mut status);
        let bytes = serde_json::to_vec(&status).expect("a status can be written").len();
        assert!(bytes <= (512 << 10) + 16 * data.len(), "a status of {bytes} bytes");
    }
}

/// The pod as the API would store it, unless it would refuse it.
fn valid(data: &[u8]) -> Option<Pod> {
    let mut object: Object = serde_json::from_slice(data).ok()?;
    let kind = REGISTRY.kind(&GroupKind::new("", "Pod")).expect("a built-in kind");
    (kind.check)(&object).ok()?;
    kind.normalize(&mut object);
    let pod = object.decode::<Pod>().ok().filter(|_| kind.faults(&object, None).is_empty());
    pod.map(without_api_access)
}

/// Resolves what the task of a container is made of. The error is the message for its status.
fn start(pod: &Pod, name: &str) -> Result<(), ContextError> {
    let spec = pod.spec.as_ref().expect("a valid pod has a spec");
    let container = find(spec, name).expect("only containers of the pod are started");
    let failed = |error: ContextError| {
        ContextError::new(redact(error.message(), &secret_values(&container, &AnySources)))
    };
    let (cpu, memory) = (Quantity::from_units(4), Quantity::from_units(1 << 30));
    let facts = Facts { node: "node".to_owned(), host_ip: ADDRESS, pod_ip: ADDRESS, cpu, memory };
    let resolved = resolve(pod, &container, &facts, &AnySources, &EnvFiles::new())
        .map_err(|it| failed(ContextError::wrap(it)))?;
    let variables = resolved.env.iter().flat_map(|(name, value)| [name, value]);
    let texts = variables.chain(&resolved.command).chain(&resolved.args);
    assert!(texts.map(String::len).sum::<usize>() <= CONTAINER_BYTES);
    assert!(oom_score(pod, &container, memory) <= 1000);
    let _ = (cpu_request(&container), pull(spec, &container, &AnySources));
    limits_in(spec, &container).map_err(failed)?;
    security(spec, &container, Path::new("/profiles")).map_err(failed)?;
    host_name(pod).map(drop).map_err(failed)
}

#[test]
fn fuzzed_pods_stay_within_their_budgets() {
    let words = [
        "$(A)",
        "$(B)$(B)$(B)$(B)",
        "$(",
        "$$",
        "\"big\"",
        "\"none\"",
        "{\"name\":\"A\",\"value\":\"$(A)$(A)$(A)$(A)$(A)$(A)$(A)$(A)\"},",
        "2147483647",
        "9223372036854775807",
        "-1",
        "0",
        "\"8Ei\"",
        "\"1n\"",
        "\\u001b",
        "\\u0000",
        "€",
        "null",
    ];
    for name in ["doubling", "full"] {
        let file = format!("{}/../../../../fuzz/corpus/pod/{name}", env!("CARGO_MANIFEST_DIR"));
        assert!(valid(&std::fs::read(file).expect("an input")).is_some(), "{name}");
    }
    quorate_test_support::fuzz::feed("pod", 5_000, &words, tasks);
}
