//! The Node object. It is written only when it changes.

use super::resources::NodeAmounts;
use super::throttle::LogThrottle;
use crate::base::capacity::Amounts;
use crate::base::object::{endpoint_of, new_object, part_of};
use crate::base::time::time;
use crate::context::NodeContext;
use crate::lifecycle::status::ContainerEvent;
use crate::network::check::{self, NetworkCheck, Report};
use crate::network::{NetworkManager, REACHABILITY_CONDITION, network_annotations_of};
use crate::node::images::ImageManager;
use crate::volumes::Drivers;
use quorate_kinds::k8s_openapi::api::core::v1::{
    DaemonEndpoint, NodeAddress, NodeCondition, NodeDaemonEndpoints, NodeSpec, NodeStatus,
    NodeSystemInfo, Taint,
};
use quorate_kinds::k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use quorate_kinds::runtime_class::{
    LABEL_PREFIX, READS_ANNOTATION, UNHEALTHY_DEFAULT, UNHEALTHY_PREFIX,
};
use quorate_network::node_addresses::external_ips;
use quorate_network::policy;
use quorate_resources::{Error, Object};
use quorate_seams::sync::Mutex;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The value of the `Ready` condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Readiness {
    /// The agent is running.
    Ready,
    /// The agent is stopping, together with its tasks.
    Stopping,
}

/// The resources that are short.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pressure {
    pub(crate) memory: bool,
    pub(crate) disk: bool,
    pub(crate) pids: bool,
}

/// Collects the state of the other parts, and writes it to the Node object.
#[derive(Debug)]
pub(crate) struct NodeStatusManager {
    node: Arc<NodeContext>,
    network: Arc<NetworkManager>,
    pub(crate) network_check: Arc<NetworkCheck>,
    drivers: Arc<Drivers>,
    images: Arc<ImageManager>,
    /// Whether the control plane assigns the range of pod addresses.
    assigned_addresses: bool,
    /// For a new Node object.
    taints: Option<Vec<Taint>>,
    pressure: Mutex<Pressure>,
    amounts: NodeAmounts,
    /// Whether the Node object has shown this agent's address before.
    is_registered: AtomicBool,
    duplicate_warning: Mutex<LogThrottle>,
}

impl NodeStatusManager {
    pub(crate) fn new(
        node: Arc<NodeContext>,
        network: Arc<NetworkManager>,
        drivers: Arc<Drivers>,
        images: Arc<ImageManager>,
        assigned_addresses: bool,
        taints: Vec<Taint>,
    ) -> Self {
        let (pressure, amounts, is_registered, duplicate_warning) = Default::default();
        Self {
            network_check: Arc::new(NetworkCheck::new(node.clone(), network.clone())),
            node,
            network,
            drivers,
            images,
            assigned_addresses,
            taints: Some(taints).filter(|taints| !taints.is_empty()),
            pressure,
            amounts,
            is_registered,
            duplicate_warning,
        }
    }

    /// Sets the conditions about pressure, and writes them at once if they have changed.
    pub(crate) async fn set_pressure(&self, now: Pressure) {
        let before = std::mem::replace(&mut *self.pressure.lock(), now);
        if before != now
            && let Err(error) = self.register(Readiness::Ready).await
        {
            tracing::info!(%error, "cannot update the node's conditions");
        }
    }

    /// Creates or updates the Node object. After a conflict with another writer, it reads the
    /// object again and retries once.
    pub(crate) async fn register(&self, readiness: Readiness) -> Result<(), Error> {
        match self.write_object(readiness).await {
            Err(error) if error.is_conflict() => self.write_object(readiness).await,
            // If that writer has added a label or taint, the server sees an attempt to remove it.
            Err(Error::Denied { .. }) => self.write_object(readiness).await,
            written => written,
        }
    }

    async fn write_object(&self, readiness: Readiness) -> Result<(), Error> {
        let (kind, key) = self.node.identity();
        let current = match self.node.objects.get(&kind, &key).await {
            Ok(current) => self.with_own_metadata(current).await?,
            Err(error) if error.is_not_found() => match self.create_object().await {
                Err(error) if error.is_already_exists() => {
                    self.node.objects.get(&kind, &key).await?
                }
                created => created?,
            },
            Err(error) => return Err(error),
        };
        let before: NodeStatus = part_of(&current, "status");
        self.warn_of_duplicate(&current);
        let status = self.status(readiness, &current, &before);
        if !quorate_resources::canonical::has_status(&current, &json(&status)) {
            let mut object = current;
            object.body.insert("status".to_owned(), json(&status));
            self.node.objects.update_status(object).await?;
            super::events::record_changes(&self.node, &before, &status);
        }
        self.amounts.written();
        self.is_registered.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Creates the Node object with the present range, so that pods keep their addresses. If that
    /// is rejected because it has gone to another node, the control plane assigns a new one.
    async fn create_object(&self) -> Result<Object, Error> {
        match self.node.objects.create(self.object()).await {
            Err(error @ Error::Invalid { .. }) if self.assigned_addresses => {
                let spec = NodeSpec { taints: self.taints.clone(), ..NodeSpec::default() };
                let body = Map::from_iter([("spec".to_owned(), json(&spec))]);
                let created = self.node.objects.create(Object { body, ..self.object() }).await?;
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
        if !self.is_registered.load(Ordering::Relaxed)
            || !self.duplicate_warning.lock().allows(self.node.seams.clock.now())
        {
            return;
        }
        let (name, here, there) =
            (&self.node.options.node_name, self.node.options.host_ip(), other.0);
        let message = format!(
            "Two agents use the name {name}, at {here} and at {there}, so its pods may run twice: \
             stop one of them, and start it again with another name and an empty data directory"
        );
        tracing::warn!("{message}");
        let event = ContainerEvent::warning("", "DuplicateNodeName", message);
        self.node.events.record_about(object.clone(), event);
    }

    /// The address and the port of this agent.
    fn endpoint(&self) -> (String, Option<u64>) {
        (self.node.options.host_ip().to_string(), self.node.options.port.map(u64::from))
    }

    /// Whether the Node object in the cache is out of date, so that [`Self::register`] has to write
    /// it.
    pub(super) fn needs_registration(&self) -> bool {
        let Some(object) = self.node.cached_object() else { return true };
        let is_annotated =
            |(key, text): (&String, &String)| object.metadata.annotations.get(key) == Some(text);
        let shown = object.pointer("/status/conditions").and_then(Value::as_array);
        let is_shown =
            |own: &AgentCondition| shown.into_iter().flatten().any(|shown| own.is(shown));
        let unhealthy =
            object.metadata.labels.keys().filter_map(|it| it.strip_prefix(UNHEALTHY_PREFIX));
        !self.agent_conditions(Readiness::Ready).iter().all(is_shown)
            || !unhealthy.eq(self.node.unhealthy_executors.lock().keys().copied())
            || endpoint_of(&object) != Some(self.endpoint())
            || !self.node.options.annotations.iter().all(is_annotated)
            || network_annotations_of(&object) != self.network.annotations()
            || !external_ips(&object).is_superset(&self.network.machine.external)
            || !self.network_check.is_shown(&object)
            || !self.drivers.are_shown(&object.metadata)
            || !self.images.are_shown(&object)
            || !self.amounts.are_shown(&self.node, &object)
    }

    /// Updates the agent's labels and annotations. Those of others and the spec stay unchanged.
    async fn with_own_metadata(&self, current: Object) -> Result<Object, Error> {
        let mut object = current.clone();
        object.metadata.labels.retain(|key, _| !key.starts_with(UNHEALTHY_PREFIX));
        object.metadata.labels.extend(self.labels());
        // Backends that no longer lead to this node must not stay published.
        network_annotations_of(&current)
            .keys()
            .for_each(|key| drop(object.metadata.annotations.remove(key)));
        object.metadata.annotations.remove(policy::CHECK_ADDRESS);
        object.metadata.annotations.extend(self.annotations());
        self.amounts.annotate(&self.node, &mut object);
        if object == current { Ok(current) } else { self.node.objects.update(object).await }
    }

    fn annotations(&self) -> BTreeMap<String, String> {
        let of_drivers = self.drivers.annotations();
        let all = self.node.options.annotations.clone().into_iter().chain(of_drivers);
        let check = self.network_check.address();
        let check = check.map(|it| (policy::CHECK_ADDRESS.to_owned(), it.to_string()));
        all.chain(self.network.annotations()).chain(check).collect()
    }

    fn labels(&self) -> BTreeMap<String, String> {
        let mut labels = self.node.options.labels.clone();
        labels.extend(self.drivers.labels());
        let mut add = |key: String, value: &str| labels.insert(key, value.to_owned());
        add("kubernetes.io/hostname".to_owned(), &self.node.options.node_name);
        add("kubernetes.io/os".to_owned(), std::env::consts::OS);
        add("kubernetes.io/arch".to_owned(), architecture());
        // The admission and the scheduler of release 0.5 look for this label.
        add(READS_ANNOTATION.to_owned(), "true");
        for (at, kind) in self.node.options.executors.iter().map(|it| it.kind()).enumerate() {
            add(format!("{LABEL_PREFIX}{kind}"), "true");
            if self.node.unhealthy_executors.lock().contains_key(kind) {
                add(
                    format!("{UNHEALTHY_PREFIX}{kind}"),
                    if at == 0 { UNHEALTHY_DEFAULT } else { "true" },
                );
            }
        }
        labels
    }

    fn object(&self) -> Object {
        let range = self.network.pod_addresses().to_string();
        let spec = NodeSpec {
            pod_cidr: Some(range.clone()),
            pod_cidrs: Some(vec![range]),
            taints: self.taints.clone(),
            ..NodeSpec::default()
        };
        let mut object = new_object("v1", "Node", self.node.identity().1);
        object.metadata.labels = self.labels();
        object.metadata.annotations = self.annotations();
        object.body.insert("spec".to_owned(), json(&spec));
        self.amounts.annotate(&self.node, &mut object);
        object
    }

    fn status(&self, readiness: Readiness, object: &Object, before: &NodeStatus) -> NodeStatus {
        let [capacity, allocatable] = self.amounts.of(&self.node, object);
        let quantities = |amounts: Amounts| {
            let quantities = amounts.into_iter().map(|(name, amount)| {
                // An amount keeps the spelling that it has in the capacity.
                let given = before.capacity.as_ref().and_then(|capacity| capacity.get(&name));
                let given = given.filter(|given| given.0.parse().ok() == Some(amount)).cloned();
                (name, given.unwrap_or_else(|| Quantity(amount.to_string())))
            });
            Some(quantities.collect())
        };
        let address =
            |type_: &str, address: String| NodeAddress { type_: type_.to_owned(), address };
        let mut addresses = vec![address("InternalIP", self.node.options.host_ip().to_string())];
        addresses.extend(
            self.network.machine.external.iter().map(|it| address("ExternalIP", it.to_string())),
        );
        addresses.push(address("Hostname", self.node.options.node_name.clone()));
        NodeStatus {
            capacity: quantities(capacity),
            allocatable: quantities(allocatable),
            addresses: Some(addresses),
            conditions: Some(self.conditions(readiness, before)),
            daemon_endpoints: self.node.options.port.map(|port| NodeDaemonEndpoints {
                kubelet_endpoint: Some(DaemonEndpoint { port: port.into() }),
            }),
            node_info: Some(self.info()),
            images: self.images.for_status(before.images.as_ref()),
            ..before.clone()
        }
    }

    /// Updates the agent's own conditions. Those of others stay unchanged.
    fn conditions(&self, readiness: Readiness, before: &NodeStatus) -> Vec<NodeCondition> {
        let now = time(self.node.seams.clock.wall().as_millis());
        let mut conditions = before.conditions.clone().unwrap_or_default();
        if !self.network_check.owns_condition() {
            // The result of an earlier check would keep pods away for ever.
            conditions.retain(|it| {
                !it.reason.as_deref().is_some_and(|reason| {
                    it.type_ == check::CONDITION && Report::has_reason(reason)
                })
            });
        }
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
            Readiness::Ready => ("True", "KubeletReady", "agent is posting ready status"),
            Readiness::Stopping => {
                ("False", "AgentStopping", "agent is stopping together with its pods")
            }
        };
        let pressure = *self.pressure.lock();
        let memory = match pressure.memory {
            true => {
                ("True", "KubeletHasInsufficientMemory", "node has insufficient memory available")
            }
            false => {
                ("False", "KubeletHasSufficientMemory", "node has sufficient memory available")
            }
        };
        let disk = match pressure.disk {
            true => ("True", "KubeletHasDiskPressure", "node has disk pressure"),
            false => ("False", "KubeletHasNoDiskPressure", "node has no disk pressure"),
        };
        let pids = match pressure.pids {
            true => ("True", "KubeletHasInsufficientPID", "node has insufficient PID available"),
            false => ("False", "KubeletHasSufficientPID", "node has sufficient PID available"),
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
        all.extend(
            self.network.policies.condition().map(|condition| new(policy::CONDITION, condition)),
        );
        let mut tasks = self.node.conditions.lock().clone();
        if let Some(report) = self.network_check.report() {
            all.push(new(check::CONDITION, report.condition()));
            // A route that cannot be made is the more exact cause.
            let reach = tasks.entry(REACHABILITY_CONDITION).or_default();
            *reach = reach.take().or(report.unreachable);
        }
        all.extend(tasks.iter().map(|(type_, fault)| match fault {
            None => new(*type_, ("True", "Done", "no problem found")),
            Some(fault) => new(*type_, ("False", "NotDone", fault)),
        }));
        all
    }

    fn info(&self) -> NodeSystemInfo {
        let version = env!("CARGO_PKG_VERSION");
        let kinds = self.node.options.executors.iter().map(|executor| executor.kind());
        let runtimes: Vec<String> = kinds.map(|kind| format!("{kind}://{version}")).collect();
        let read = |file: &str| {
            std::fs::read_to_string(file).map(|text| text.trim().to_owned()).unwrap_or_default()
        };
        let system = read("/etc/os-release");
        let system = system.lines().find_map(|line| line.strip_prefix("PRETTY_NAME="));
        NodeSystemInfo {
            kernel_version: read("/proc/sys/kernel/osrelease"),
            boot_id: read("/proc/sys/kernel/random/boot_id"),
            machine_id: read("/etc/machine-id"),
            os_image: system.unwrap_or_default().trim_matches('"').to_owned(),
            architecture: architecture().to_owned(),
            operating_system: std::env::consts::OS.to_owned(),
            kubelet_version: format!("v1.{}.0+quorate-{version}", quorate_kinds::KUBERNETES_MINOR),
            container_runtime_version: runtimes.join(","),
            ..NodeSystemInfo::default()
        }
    }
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
