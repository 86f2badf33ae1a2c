//! The Node object. It is written only when it changes.

use super::Node;
use super::backends::backend_data_of;
use super::throttle::LogThrottle;
use crate::capacity::Amounts;
use crate::status::ContainerEvent;
use crate::time::time;
use quorate_kinds::k8s_openapi::api::core::v1::{
    DaemonEndpoint, NodeAddress, NodeCondition, NodeDaemonEndpoints, NodeSpec, NodeStatus,
    NodeSystemInfo,
};
use quorate_kinds::k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use quorate_network::policy;
use quorate_reconcile::EventType;
use quorate_resources::{Error, Metadata, Object};
use quorate_seams::sync::Mutex;
use quorate_types::{GroupKind, ObjectKey};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

/// The value of the `Ready` condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Readiness {
    /// The agent is running.
    Ready,
    /// The agent is stopping, together with its tasks.
    Stopping,
}

/// What the agent knows about its registration.
#[derive(Debug, Default)]
pub(super) struct Registration {
    /// Whether the control plane assigns the range of pod addresses.
    assigned_addresses: bool,
    /// Whether the Node object has shown this agent's address before.
    is_done: AtomicBool,
    duplicate_warning: Mutex<LogThrottle>,
}

impl Node {
    /// Sets whether the control plane assigns the range of pod addresses.
    pub(crate) fn with_assigned_addresses(mut self, assigned: bool) -> Self {
        self.registration.assigned_addresses = assigned;
        self
    }

    /// Creates or updates the Node object. After a conflict with another writer, it reads the
    /// object again and retries once.
    pub(crate) async fn register(&self, readiness: Readiness) -> Result<(), Error> {
        match self.write_object(readiness).await {
            Err(error) if error.is_conflict() => self.write_object(readiness).await,
            written => written,
        }
    }

    async fn write_object(&self, readiness: Readiness) -> Result<(), Error> {
        let (kind, key) = self.identity();
        let current = match self.objects.get(&kind, &key).await {
            Ok(current) => self.with_notes(current).await?,
            Err(error) if error.is_not_found() => match self.create_object().await {
                Err(error) if error.is_already_exists() => self.objects.get(&kind, &key).await?,
                created => created?,
            },
            Err(error) => return Err(error),
        };
        let before: NodeStatus = current
            .body
            .get("status")
            .cloned()
            .map(serde_json::from_value)
            .and_then(Result::ok)
            .unwrap_or_default();
        self.warn_of_duplicate(&current);
        let status = self.status(readiness, &before);
        if status != before {
            let mut object = current;
            object.body.insert("status".to_owned(), json(&status));
            self.objects.update_status(object).await?;
        }
        self.registration.is_done.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Creates the Node object with the present range, so that pods keep their addresses. If that
    /// is rejected because it has gone to another node, the control plane assigns a new one.
    async fn create_object(&self) -> Result<Object, Error> {
        match self.objects.create(self.object()).await {
            Err(error @ Error::Invalid { .. }) if self.registration.assigned_addresses => {
                let created = self.objects.create(Object { body: Map::new(), ..self.object() });
                let created = created.await?;
                tracing::warn!(%error, "the node was deleted and has registered again without its former pod addresses");
                Ok(created)
            }
            created => created,
        }
    }

    /// Reports another agent that has registered under the same name since this one did.
    fn warn_of_duplicate(&self, object: &Object) {
        let Some(other) = endpoint_of(object).filter(|shown| *shown != self.endpoint()) else {
            return;
        };
        if !self.registration.is_done.load(Ordering::Relaxed)
            || !self.registration.duplicate_warning.lock().allows(self.seams.clock.now())
        {
            return;
        }
        let (name, here, there) = (&self.options.node_name, self.options.host_ip(), other.0);
        let message = format!(
            "Two agents use the name {name}, at {here} and at {there}, so its pods may run twice: \
             stop one of them, and start it again with another name and an empty data directory"
        );
        tracing::warn!("{message}");
        let (container, kind) = (String::new(), EventType::Warning);
        let event = ContainerEvent { container, kind, reason: "DuplicateNodeName", message };
        self.events.record_about(object.clone(), event);
    }

    /// The address and the port of this agent.
    fn endpoint(&self) -> (String, Option<u64>) {
        (self.options.host_ip().to_string(), self.options.port.map(u64::from))
    }

    /// Whether the Node object in the cache is out of date, so that [`Node::register`] has to write
    /// it.
    pub(crate) fn needs_registration(&self) -> bool {
        let (kind, key) = self.identity();
        let object = self.cache.snapshot().and_then(|snapshot| snapshot.object(&kind, &key));
        let Some(object) = object else { return true };
        let is_annotated =
            |(key, text): (&String, &String)| object.metadata.annotations.get(key) == Some(text);
        let shown = object.pointer("/status/conditions").and_then(Value::as_array);
        let is_shown =
            |own: &AgentCondition| shown.into_iter().flatten().any(|shown| own.is(shown));
        !self.agent_conditions(Readiness::Ready).iter().all(is_shown)
            || endpoint_of(&object) != Some(self.endpoint())
            || !self.options.annotations.iter().all(is_annotated)
            || backend_data_of(&object) != self.backend_data()
            || !self.drivers.are_shown(&object.metadata)
            || !self.shows_images(&object)
    }

    /// Sets the condition for a task that the node performs. `fault` says why it fails.
    pub(crate) fn set_condition(&self, type_: &'static str, fault: Option<String>) {
        self.extra_conditions.lock().insert(type_, fault);
    }

    pub(crate) fn identity(&self) -> (GroupKind, ObjectKey) {
        (GroupKind::new("", "Node"), ObjectKey::cluster(&self.options.node_name))
    }

    /// Updates the agent's labels and annotations. Those of others and the spec stay unchanged.
    async fn with_notes(&self, current: Object) -> Result<Object, Error> {
        let mut object = current.clone();
        object.metadata.labels.extend(self.labels());
        // Backends that no longer lead to this node must not stay published.
        backend_data_of(&current)
            .keys()
            .for_each(|key| drop(object.metadata.annotations.remove(key)));
        object.metadata.annotations.extend(self.annotations());
        if object == current { Ok(current) } else { self.objects.update(object).await }
    }

    fn annotations(&self) -> BTreeMap<String, String> {
        let of_drivers = self.drivers.annotations();
        let all = self.options.annotations.clone().into_iter().chain(of_drivers);
        all.chain(self.backend_data()).collect()
    }

    fn labels(&self) -> BTreeMap<String, String> {
        let mut labels = self.options.labels.clone();
        labels.extend(self.drivers.labels());
        let mut add = |key: String, value: &str| labels.insert(key, value.to_owned());
        add("kubernetes.io/hostname".to_owned(), &self.options.node_name);
        add("kubernetes.io/os".to_owned(), std::env::consts::OS);
        add("kubernetes.io/arch".to_owned(), architecture());
        for executor in &self.options.executors {
            add(format!("quorate.dev/runtime-{}", executor.kind()), "true");
        }
        labels
    }

    fn object(&self) -> Object {
        let range = self.pod_addresses().to_string();
        let spec = NodeSpec {
            pod_cidr: Some(range.clone()),
            pod_cidrs: Some(vec![range]),
            ..NodeSpec::default()
        };
        Object {
            api_version: "v1".to_owned(),
            kind: "Node".to_owned(),
            metadata: Metadata {
                name: self.options.node_name.clone(),
                labels: self.labels(),
                annotations: self.annotations(),
                ..Metadata::default()
            },
            body: Map::from_iter([("spec".to_owned(), json(&spec))]),
        }
    }

    fn status(&self, readiness: Readiness, before: &NodeStatus) -> NodeStatus {
        let quantities = |amounts: &Amounts| {
            let quantities =
                amounts.iter().map(|(name, amount)| (name.clone(), Quantity(amount.to_string())));
            Some(quantities.collect())
        };
        let address =
            |type_: &str, address: String| NodeAddress { type_: type_.to_owned(), address };
        NodeStatus {
            capacity: quantities(&self.amounts.0),
            allocatable: quantities(&self.amounts.1),
            addresses: Some(vec![
                address("InternalIP", self.options.host_ip().to_string()),
                address("Hostname", self.options.node_name.clone()),
            ]),
            conditions: Some(self.conditions(readiness, before)),
            daemon_endpoints: self.options.port.map(|port| NodeDaemonEndpoints {
                kubelet_endpoint: Some(DaemonEndpoint { port: port.into() }),
            }),
            node_info: Some(self.info()),
            images: self.told_images(before.images.as_ref()),
            ..before.clone()
        }
    }

    /// Updates the agent's own conditions. Those of others stay unchanged.
    fn conditions(&self, readiness: Readiness, before: &NodeStatus) -> Vec<NodeCondition> {
        let now = time(self.seams.clock.wall().as_millis());
        let mut conditions = before.conditions.clone().unwrap_or_default();
        for own in self.agent_conditions(readiness) {
            let at = conditions.iter().position(|known| known.type_ == own.type_);
            // The transition time only changes with the status, not with reason and message.
            let same = at.map(|at| &conditions[at]).filter(|known| known.status == own.status);
            let turned =
                same.map_or_else(|| Some(now.clone()), |it| it.last_transition_time.clone());
            let condition = NodeCondition {
                type_: own.type_.to_owned(),
                status: own.status.to_owned(),
                reason: Some(own.reason.to_owned()),
                message: Some(own.message),
                last_heartbeat_time: Some(now.clone()),
                last_transition_time: turned,
            };
            match at {
                Some(at) if is_same(&conditions[at], &condition) => {}
                Some(at) => conditions[at] = condition,
                None => conditions.push(condition),
            }
        }
        conditions
    }

    /// The conditions that the agent maintains.
    fn agent_conditions(&self, readiness: Readiness) -> Vec<AgentCondition> {
        let ready = match readiness {
            Readiness::Ready => ("True", "AgentReady", "agent is posting ready status"),
            Readiness::Stopping => {
                ("False", "AgentStopping", "agent is stopping together with its pods")
            }
        };
        let pressure = *self.under_pressure.borrow();
        let memory = match pressure.memory {
            true => ("True", "NodeHasInsufficientMemory", "node has insufficient memory available"),
            false => ("False", "NodeHasSufficientMemory", "node has sufficient memory available"),
        };
        let disk = match pressure.disk {
            true => ("True", "NodeHasDiskPressure", "node has disk pressure"),
            false => ("False", "NodeHasNoDiskPressure", "node has no disk pressure"),
        };
        let pids = match pressure.pids {
            true => ("True", "NodeHasInsufficientPID", "node has insufficient PID available"),
            false => ("False", "NodeHasSufficientPID", "node has sufficient PID available"),
        };
        let new = |type_, (status, reason, message): (&'static str, &'static str, &str)| {
            AgentCondition { type_, status, reason, message: message.to_owned() }
        };
        let mut all = vec![
            new("Ready", ready),
            new("MemoryPressure", memory),
            new("DiskPressure", disk),
            new("PIDPressure", pids),
        ];
        all.extend(self.policy_condition().map(|condition| new(policy::CONDITION, condition)));
        all.extend(self.extra_conditions.lock().iter().map(|(type_, fault)| {
            let (status, reason) = done(fault);
            new(*type_, (status, reason, fault.as_deref().unwrap_or("no problem found")))
        }));
        all
    }

    fn info(&self) -> NodeSystemInfo {
        let kinds: Vec<&str> =
            self.options.executors.iter().map(|executor| executor.kind()).collect();
        let version = env!("CARGO_PKG_VERSION");
        let told = |file: &str| {
            std::fs::read_to_string(file).map(|text| text.trim().to_owned()).unwrap_or_default()
        };
        let system = told("/etc/os-release");
        let system = system.lines().find_map(|line| line.strip_prefix("PRETTY_NAME="));
        NodeSystemInfo {
            kernel_version: told("/proc/sys/kernel/osrelease"),
            boot_id: told("/proc/sys/kernel/random/boot_id"),
            machine_id: told("/etc/machine-id"),
            os_image: system.unwrap_or_default().trim_matches('"').to_owned(),
            architecture: architecture().to_owned(),
            operating_system: std::env::consts::OS.to_owned(),
            kubelet_version: format!("quorate-{version}"),
            container_runtime_version: kinds
                .iter()
                .map(|kind| format!("{kind}://{version}"))
                .collect::<Vec<_>>()
                .join(","),
            ..NodeSystemInfo::default()
        }
    }
}

/// The address and the port of the agent that has written a Node object last.
fn endpoint_of(node: &Object) -> Option<(String, Option<u64>)> {
    let addresses = node.pointer("/status/addresses")?.as_array()?;
    let internal = addresses.iter().find(|address| address["type"] == "InternalIP")?;
    let port = node.pointer("/status/daemonEndpoints/kubeletEndpoint/Port");
    let port = port.and_then(Value::as_u64).filter(|port| *port != 0);
    Some((internal["address"].as_str()?.to_owned(), port))
}

/// A condition of the node as the agent reports it.
struct AgentCondition {
    type_: &'static str,
    status: &'static str,
    reason: &'static str,
    message: String,
}

impl AgentCondition {
    /// Whether a condition of the Node object has the same content.
    fn is(&self, shown: &Value) -> bool {
        let Self { type_, status, reason, message } = self;
        shown["type"] == *type_
            && shown["status"] == *status
            && shown["reason"] == *reason
            && shown["message"] == *message
    }
}

/// Whether two conditions are the same except for their times.
fn is_same(one: &NodeCondition, other: &NodeCondition) -> bool {
    let said = |it: &NodeCondition| (it.status.clone(), it.reason.clone(), it.message.clone());
    said(one) == said(other)
}

/// Status and reason of a condition about a task that the node performs.
fn done(fault: &Option<String>) -> (&'static str, &'static str) {
    if fault.is_none() { ("True", "Done") } else { ("False", "NotDone") }
}

/// The name of the CPU architecture in Kubernetes.
fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

pub(super) fn json<T: serde::Serialize>(value: &T) -> Value {
    serde_json::to_value(value).unwrap_or(Value::Null)
}
