//! An in-memory control plane for tests, with a simple replacement for scheduler and node agents.

use crate::objects::edit;
use crate::objects::field::text;
use crate::objects::pods::{is_active, is_ready};
use quorate_kinds::{ConfigMap, Namespace};
use quorate_reconcile::{Cache, Context, Reconciler, Running, Runtime, Snapshot, Watch};
use quorate_resources::{
    Admission, Claims, DeleteOptions, Object, Objects, Operation, Propagation,
};
use quorate_seams::sync::Mutex;
use quorate_seams::{
    Clock, ManualClock, Monotonic, OsDisk, Seams, SeededRandom, SharedClock, SystemClock, Task,
    spawn,
};
use quorate_store::{MemoryStore, Store};
use quorate_types::{GroupKind, ObjectKey, Revision, Uid};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// How long a test waits for something that must happen.
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
/// The namespace of everything in these tests.
pub(crate) const SHOP: &str = "shop";

/// Store, objects, cache and clock of one test.
#[derive(Debug)]
pub(crate) struct World {
    pub(crate) store: Arc<MemoryStore>,
    pub(crate) clock: Arc<ManualClock>,
    pub(crate) objects: Objects,
    pub(crate) cache: Arc<Cache>,
    /// Only for the time limits of tests.
    real: SharedClock,
}

/// The kind in a text such as `apps/Deployment` or `/Pod`.
pub(crate) fn kind(text: &str) -> GroupKind {
    let (group, kind) = text.split_once('/').unwrap_or(("", text));
    GroupKind::new(group, kind)
}

/// The key of an object of the namespace.
pub(crate) fn key(name: &str) -> ObjectKey {
    ObjectKey::namespaced(SHOP, name)
}

/// An object of the namespace, or one without a namespace.
pub(crate) fn find(snapshot: &Snapshot, of: &str, name: &str) -> Option<Arc<Object>> {
    [key(name), ObjectKey::cluster(name)].iter().find_map(|key| snapshot.object(&kind(of), key))
}

pub(crate) fn at(seconds: u64) -> Monotonic {
    Monotonic(Duration::from_secs(seconds))
}

impl World {
    /// A control plane with the namespaces `shop` and `kube-node-lease`.
    pub(crate) async fn new() -> Self {
        let clock = ManualClock::new();
        let store = MemoryStore::new(clock.clone());
        let seams = Seams {
            clock: clock.clone(),
            random: Arc::new(SeededRandom::new(7)),
            disk: Arc::new(OsDisk),
        };
        let objects = Objects::new(store.clone(), Arc::new(quorate_kinds::registry()), seams);
        let cache = Cache::start(objects.clone()).await.unwrap();
        let world = Self { store, clock, objects, cache, real: SystemClock::shared() };
        for name in [SHOP, "kube-node-lease", "default"] {
            world.create(Object::new::<Namespace>(ObjectKey::cluster(name))).await;
        }
        world
    }

    /// The same with a running controller.
    pub(crate) async fn running(controller: impl Reconciler) -> (Self, Running) {
        Self::new().await.run(controller, []).await
    }

    /// Creates the objects, and then starts the controller.
    pub(crate) async fn run(
        self,
        controller: impl Reconciler,
        objects: impl IntoIterator<Item = Object>,
    ) -> (Self, Running) {
        for object in objects {
            self.create(object).await;
        }
        let running = self.start(vec![Arc::new(controller)]);
        (self, running)
    }

    /// Starts all controllers.
    pub(crate) fn run_all(self) -> (Self, Running) {
        let running = self.start(crate::all(crate::ControllerOptions::default()));
        (self, running)
    }

    /// A control plane with these nodes.
    pub(crate) async fn with_nodes(names: &[&str]) -> Self {
        let world = Self::new().await;
        for name in names {
            world.node(name).await;
        }
        world
    }

    pub(crate) fn with_admission(self, plugin: Arc<dyn Admission>) -> Self {
        Self { objects: self.objects.with_admission(plugin), ..self }
    }

    pub(crate) fn start(&self, reconcilers: Vec<Arc<dyn Reconciler>>) -> Running {
        Runtime::builder(self.objects.clone(), Arc::clone(&self.cache))
            .reconcilers(reconcilers)
            .start()
    }

    pub(crate) async fn create(&self, object: Object) -> Object {
        let what = format!("{} {}", object.kind, object.key());
        self.objects.create(object).await.unwrap_or_else(|error| panic!("{what}: {error}"))
    }

    /// Asserts that the creation of an object fails with these words.
    pub(crate) async fn refuses(&self, object: Object, words: &str) {
        let error = self.objects.create(object).await.unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
    }

    /// Calls a controller once for an object of the namespace, and returns the object afterwards.
    pub(crate) async fn reconcile(&self, by: &dyn Reconciler, of: &str, name: &str) -> Arc<Object> {
        let cx = Context::new("test", self.settled().await, self.objects.clone());
        by.reconcile(&cx, &key(name)).await.unwrap();
        find(&self.settled().await, of, name).unwrap()
    }

    /// Creates an object, and then writes the status that creation has dropped.
    pub(crate) async fn create_with_status(&self, object: Object) {
        let status = object.body["status"].clone();
        let mut created = self.create(object).await;
        created.metadata.resource_version = None;
        created.body.insert("status".into(), status);
        self.objects.update_status(created).await.unwrap();
    }

    pub(crate) fn revision(&self) -> Revision {
        self.store.status().revision
    }

    /// A snapshot that contains everything written so far.
    pub(crate) async fn settled(&self) -> Snapshot {
        let read = self.store.range(quorate_store::RangeRequest::key("x")).await.unwrap();
        self.cache.wait_for(read.revision).await
    }

    /// Waits until the function returns a value for a snapshot.
    pub(crate) async fn until<T>(&self, what: &str, f: impl FnMut(&Snapshot) -> Option<T>) -> T {
        match self.cache.until(&self.real, WAIT_TIMEOUT, f).await {
            Some(found) => found,
            None => panic!("{what}: never happened; {:#?}", dump(&self.cache.snapshot())),
        }
    }

    /// Waits until a snapshot fulfils a condition.
    pub(crate) async fn wait(&self, what: &str, mut f: impl FnMut(&Snapshot) -> bool) {
        self.until(what, |snapshot| f(snapshot).then_some(())).await;
    }

    /// Waits until an object exists and fulfils a condition.
    pub(crate) async fn object_when(
        &self,
        of: &str,
        name: &str,
        mut f: impl FnMut(&Object) -> bool,
    ) -> Arc<Object> {
        self.until(&format!("state of {of} {name}"), |all| find(all, of, name).filter(|it| f(it)))
            .await
    }

    /// Waits until an object does not exist.
    pub(crate) async fn gone(&self, of: &str, name: &str) {
        self.settled().await;
        self.wait(&format!("{of} {name} is gone"), |all| find(all, of, name).is_none()).await;
    }

    /// Waits for an event that fulfils a condition.
    pub(crate) async fn event_when(&self, what: &str, f: impl Fn(&Object) -> bool) -> Arc<Object> {
        self.until(what, |all| all.objects_in(&kind("/Event"), SHOP).find(|event| f(event))).await
    }

    /// Waits for an event with this reason.
    pub(crate) async fn event(&self, reason: &str) {
        self.event_when(reason, |event| text(event, "/reason") == reason).await;
    }

    /// The pods of the namespace after everything written so far.
    pub(crate) async fn pods(&self) -> Vec<Arc<Object>> {
        pods(&self.settled().await)
    }

    /// Waits until the pods of the namespace fulfil a condition.
    pub(crate) async fn pods_when(
        &self,
        what: &str,
        mut f: impl FnMut(&[Arc<Object>]) -> bool,
    ) -> Vec<Arc<Object>> {
        self.until(what, |snapshot| Some(pods(snapshot)).filter(|pods| f(pods))).await
    }

    /// Waits until the status of an object fulfils a condition.
    pub(crate) async fn status_when(
        &self,
        of: &str,
        name: &str,
        mut f: impl FnMut(&Value) -> bool,
    ) -> Value {
        let holds = |object: &Object| object.body.get("status").is_some_and(&mut f);
        self.object_when(of, name, holds).await.body["status"].clone()
    }

    /// Changes an object, and tries again after conflicts.
    pub(crate) async fn edit(&self, of: &str, key: ObjectKey, f: impl Fn(&mut Object)) {
        loop {
            let mut object = self.objects.get(&kind(of), &key).await.unwrap();
            f(&mut object);
            match self.objects.update(object).await {
                Err(error) if error.is_conflict() => {}
                result => return drop(result.unwrap()),
            }
        }
    }

    /// Sets a field below the `spec` of an object of the namespace.
    pub(crate) async fn set_spec(&self, of: &str, name: &str, path: &[&str], value: Value) {
        let path = [&["spec"], path].concat();
        self.edit(of, key(name), |object| edit::set_field(object, &path, value.clone())).await;
    }

    /// Replaces the containers of a workload's template by one with this image.
    pub(crate) async fn set_image(&self, of: &str, name: &str, image: &str) {
        let containers = json!([{ "name": "main", "image": image }]);
        self.set_spec(of, name, &["template", "spec", "containers"], containers).await;
    }

    pub(crate) async fn label(&self, of: &str, key: ObjectKey, name: &str, value: &str) {
        self.edit(of, key, |it| drop(it.metadata.labels.insert(name.into(), value.into()))).await;
    }

    pub(crate) async fn annotate(&self, of: &str, key: ObjectKey, name: &str, value: &str) {
        self.edit(of, key, |it| *it = annotated(it.clone(), name, value)).await;
    }

    pub(crate) async fn set_taints(&self, node: &str, taints: Value) {
        let taint = |node: &mut Object| edit::set_field(node, &["spec", "taints"], taints.clone());
        self.edit("/Node", ObjectKey::cluster(node), taint).await;
    }

    pub(crate) async fn edit_pod(&self, name: &str, f: impl Fn(&mut Object)) {
        self.edit("/Pod", key(name), f).await;
    }

    /// Replaces the status of an object, whatever its version.
    pub(crate) async fn set_status(&self, of: &str, key: ObjectKey, status: Value) {
        let mut object = self.objects.get(&kind(of), &key).await.unwrap();
        object.metadata.resource_version = None;
        object.body.insert("status".into(), status);
        self.objects.update_status(object).await.unwrap();
    }

    pub(crate) async fn set_pod_status(&self, name: &str, status: Value) {
        self.set_status("/Pod", key(name), status).await;
    }

    pub(crate) async fn set_node_status(&self, name: &str, status: Value) {
        self.set_status("/Node", ObjectKey::cluster(name), status).await;
    }

    /// Confirms that a deleted pod has ended, as a node agent does.
    pub(crate) async fn confirm_end(&self, pod: &str) {
        let options = DeleteOptions { grace_seconds: Some(0), ..DeleteOptions::default() };
        drop(self.objects.delete(&kind("/Pod"), &key(pod), options).await.unwrap());
    }

    pub(crate) async fn delete(&self, of: &str, namespace: Option<&str>, name: &str) {
        self.delete_as(of, namespace, name, Propagation::Background).await;
    }

    pub(crate) async fn delete_as(
        &self,
        of: &str,
        namespace: Option<&str>,
        name: &str,
        propagation: Propagation,
    ) {
        let key = ObjectKey { namespace: namespace.map(str::to_owned), name: name.to_owned() };
        let options = DeleteOptions { propagation, ..DeleteOptions::default() };
        drop(self.objects.delete(&kind(of), &key, options).await.unwrap());
    }

    /// Advances virtual time in small steps, with a pause after each.
    pub(crate) async fn pass(&self, time: Duration) {
        let end = self.clock.now() + time;
        while self.clock.now() < end {
            let step = (end - self.clock.now()).min(Duration::from_millis(500));
            self.clock.advance(step);
            for _ in 0..20 {
                tokio::task::yield_now().await;
            }
            self.settled().await;
        }
    }

    /// Starts a replacement for scheduler and node agents: it binds each pod to the node with the fewest
    /// pods, marks it as running and ready, and confirms its deletion.
    pub(crate) fn fleet(&self, nodes: &[&str]) -> Fleet {
        let dead: Arc<Mutex<Vec<String>>> = Arc::default();
        let nodes: Vec<String> = nodes.iter().map(|name| (*name).to_owned()).collect();
        let worker = Worker {
            objects: self.objects.clone(),
            cache: Arc::clone(&self.cache),
            nodes,
            dead: Arc::clone(&dead),
        };
        Fleet { dead, _task: spawn(worker.run()) }
    }

    /// Creates a ready node and its lease.
    pub(crate) async fn node(&self, name: &str) {
        self.create(node(name, &json!({}))).await;
        let ready = json!({
            "type": "Ready", "status": "True", "reason": "AgentReady", "message": "",
            "lastHeartbeatTime": "2026-01-01T00:00:00Z", "lastTransitionTime": "2026-01-01T00:00:00Z",
        });
        self.set_node_status(name, json!({ "conditions": [ready] })).await;
        let lease = json!({
            "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
            "metadata": { "name": name, "namespace": "kube-node-lease" },
            "spec": { "holderIdentity": name, "leaseDurationSeconds": 40,
                      "renewTime": "2026-01-01T00:00:00.000000Z" },
        });
        self.create(object(lease)).await;
    }

    /// Renews the lease of a node.
    pub(crate) async fn renew(&self, name: &str) {
        let micros = self.clock.now().0.as_micros();
        let time = format!(
            "2026-01-01T01:{:02}:{:02}.{:06}Z",
            micros / 60_000_000 % 60,
            micros / 1_000_000 % 60,
            micros % 1_000_000
        );
        let renew = |lease: &mut Object| lease.body["spec"]["renewTime"] = json!(time);
        let key = ObjectKey::namespaced("kube-node-lease", name);
        self.edit("coordination.k8s.io/Lease", key, renew).await;
    }
}

/// The running replacement for scheduler and node agents. Dropping it stops it.
#[derive(Debug)]
pub(crate) struct Fleet {
    dead: Arc<Mutex<Vec<String>>>,
    _task: Task<()>,
}

impl Fleet {
    /// Stops the agent of the node.
    pub(crate) fn kill(&self, node: &str) {
        self.dead.lock().push(node.to_owned());
    }
}

struct Worker {
    objects: Objects,
    cache: Arc<Cache>,
    nodes: Vec<String>,
    dead: Arc<Mutex<Vec<String>>>,
}

impl Worker {
    async fn run(self) {
        let (mut snapshot, mut changes) = self.cache.subscribe();
        loop {
            for pod in pods(&snapshot) {
                self.tend(&snapshot, &pod).await;
            }
            match changes.next().await {
                Some(update) => snapshot = update.snapshot,
                None => return,
            }
        }
    }

    /// Handles one pod. After an error, the next change of the pod triggers another attempt.
    async fn tend(&self, snapshot: &Snapshot, pod: &Arc<Object>) {
        let key = pod.key();
        let Some(node) = pod.pointer("/spec/nodeName").and_then(Value::as_str) else {
            let mut bound = (**pod).clone();
            let Some(node) = self.emptiest(snapshot) else { return };
            edit::set_field(&mut bound, &["spec", "nodeName"], json!(node));
            drop(self.objects.update(bound).await);
            return;
        };
        if self.dead.lock().iter().any(|dead| dead == node) {
            return;
        }
        if pod.metadata.is_deleting() {
            let options = DeleteOptions { grace_seconds: Some(0), ..DeleteOptions::default() };
            drop(self.objects.delete(&kind("/Pod"), &key, options).await);
        } else if matches!(
            pod.pointer("/status/phase").and_then(Value::as_str),
            None | Some("Pending" | "Unknown")
        ) {
            let mut running = (**pod).clone();
            running.body.insert("status".into(), running_status(&key.name));
            drop(self.objects.update_status(running).await);
        }
    }

    fn emptiest(&self, snapshot: &Snapshot) -> Option<String> {
        let (pods, dead) = (pods(snapshot), self.dead.lock());
        let load = |node: &str| pods.iter().filter(|it| text(it, "/spec/nodeName") == node).count();
        let alive = self.nodes.iter().filter(|node| !dead.contains(node));
        alive.min_by_key(|node| (load(node), *node)).cloned()
    }
}

/// The status of a ready pod.
pub(crate) fn running_status(seed: &str) -> Value {
    let last = crate::objects::canonical::hash(&json!(seed)) % 250 + 2;
    json!({
        "phase": "Running",
        "podIP": format!("10.0.0.{last}"),
        "conditions": [{
            "type": "Ready", "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z",
        }],
    })
}

/// While it is set, rejects a write for this reason if the function holds for the new and the old object.
#[derive(Debug)]
pub(crate) struct DenyingAdmission {
    reason: &'static str,
    denies: fn(&Object, Option<&Object>) -> bool,
    pub(crate) is_set: AtomicBool,
}

pub(crate) fn denying(
    reason: &'static str,
    denies: fn(&Object, Option<&Object>) -> bool,
) -> Arc<DenyingAdmission> {
    Arc::new(DenyingAdmission { reason, denies, is_set: true.into() })
}

#[quorate_macros::async_impl]
impl Admission for DenyingAdmission {
    fn name(&self) -> &'static str {
        "refusing"
    }

    async fn admit(
        &self,
        _: &Objects,
        operation: Operation,
        object: &mut Object,
        old: Option<&Object>,
    ) -> Result<Claims, quorate_resources::Error> {
        let applies = operation != Operation::Delete && self.is_set.load(Ordering::SeqCst);
        if !applies || !(self.denies)(object, old) {
            return Ok(Claims::default());
        }
        Err(quorate_resources::Error::denied(object, self.reason))
    }
}

/// Passes all changes between two snapshots to the watches, as the runtime does.
pub(crate) fn report_changes(watches: &[Watch], before: &Snapshot, after: &Snapshot) {
    for change in before.changes_to(after) {
        for watch in watches {
            drop(watch.keys(after, &change));
        }
    }
}

/// How often each reconciler was called.
pub(crate) fn calls(running: &Running) -> BTreeMap<String, u64> {
    let mut calls: BTreeMap<String, u64> = BTreeMap::new();
    let page = running.metrics().to_string();
    for line in page.lines() {
        let Some(rest) = line.strip_prefix("controller_runtime_reconcile_total{controller=\"")
        else {
            continue;
        };
        let (name, rest) = rest.split_once('"').unwrap();
        let count: u64 = rest.rsplit_once(' ').unwrap().1.parse().unwrap();
        *calls.entry(name.to_owned()).or_default() += count;
    }
    calls
}

/// The pods of the namespace.
pub(crate) fn pods(snapshot: &Snapshot) -> Vec<Arc<Object>> {
    snapshot.objects_in(&kind("/Pod"), SHOP).collect()
}

/// How many pods of the namespace are ready and not being deleted.
pub(crate) fn serving(snapshot: &Snapshot) -> usize {
    pods(snapshot).iter().filter(|pod| is_active(pod) && is_ready(snapshot, pod)).count()
}

fn dump(snapshot: &Snapshot) -> Vec<String> {
    let line = |object: &Arc<Object>| {
        let status = object.body.get("status").map(Value::to_string).unwrap_or_default();
        format!("{} {} {}", object.kind, object.key(), status)
    };
    snapshot.kinds().flat_map(|kind| snapshot.objects(kind)).map(|object| line(&object)).collect()
}

/// An object from JSON.
pub(crate) fn object(value: Value) -> Object {
    Object::from_value(value).unwrap()
}

/// An object of the namespace.
pub(crate) fn manifest(api_version: &str, kind: &str, name: &str, spec: Value) -> Object {
    let metadata = json!({ "name": name, "namespace": SHOP });
    object(json!({ "apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec }))
}

/// The object, with these fields of its `spec` added or replaced.
pub(crate) fn with_spec(mut object: Object, fields: &Value) -> Object {
    for (name, value) in fields.as_object().unwrap() {
        edit::set_field(&mut object, &["spec", name.as_str()], value.clone());
    }
    object
}

/// The object, with this field of its pod template's `spec` added or replaced.
pub(crate) fn with_pod_field(mut workload: Object, name: &str, value: Value) -> Object {
    edit::set_field(&mut workload, &["spec", "template", "spec", name], value);
    workload
}

/// The object with a uid, as if it were stored.
pub(crate) fn with_uid(mut object: Object, uid: &str) -> Object {
    object.metadata.uid = Some(Uid::from_stored(uid));
    object
}

pub(crate) fn annotated(mut object: Object, name: &str, value: &str) -> Object {
    object.metadata.annotations.insert(name.to_owned(), value.to_owned());
    object
}

pub(crate) fn owned_by(mut object: Object, owner: &Object) -> Object {
    object.metadata.owner_references.push(owner.owner_reference());
    object
}

pub(crate) fn node(name: &str, labels: &Value) -> Object {
    let metadata = json!({ "name": name, "labels": labels });
    object(json!({ "apiVersion": "v1", "kind": "Node", "metadata": metadata }))
}

pub(crate) fn config_map(name: &str) -> Object {
    Object::new::<ConfigMap>(key(name))
}

/// The definition of the kind `example.com/Site`.
pub(crate) fn site_definition(scope: &str) -> Object {
    object(json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": { "name": "sites.example.com" },
        "spec": {
            "group": "example.com", "scope": scope,
            "names": { "plural": "sites", "kind": "Site" },
            "versions": [{ "name": "v1", "served": true, "storage": true, "schema": {
                "openAPIV3Schema": { "type": "object", "x-kubernetes-preserve-unknown-fields": true } } }],
        },
    }))
}

/// A claim without a storage class.
pub(crate) fn volume_claim(name: &str, size: &str) -> Object {
    let resources = json!({ "requests": { "storage": size } });
    let spec = json!({ "accessModes": ["ReadWriteOnce"], "resources": resources });
    manifest("v1", "PersistentVolumeClaim", name, spec)
}

pub(crate) fn pod_on(name: &str, node: &str) -> Object {
    with_spec(pod(name, "web"), &json!({ "nodeName": node }))
}

pub(crate) fn pod_with_resources(name: &str, resources: Value) -> Object {
    let mut pod = pod(name, "web");
    pod.body["spec"]["containers"][0]["resources"] = resources;
    pod
}

pub(crate) fn pod_with_claim(name: &str, claim: &str) -> Object {
    let volume = json!({ "name": "v", "persistentVolumeClaim": { "claimName": claim } });
    with_spec(pod(name, "web"), &json!({ "volumes": [volume] }))
}

/// A pod with the label `app` in the namespace.
pub(crate) fn pod(name: &str, app: &str) -> Object {
    object(json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": { "name": name, "namespace": SHOP, "labels": { "app": app } },
        "spec": { "containers": [{ "name": "main", "image": "web:1" }] },
    }))
}

/// A template of pods with the label `app`.
pub(crate) fn template(app: &str, image: &str) -> Value {
    let containers = json!([{ "name": "main", "image": image }]);
    json!({ "metadata": { "labels": { "app": app } }, "spec": { "containers": containers } })
}

/// A template of pods that are not restarted.
pub(crate) fn job_template(image: &str) -> Value {
    let containers = json!([{ "name": "main", "image": image }]);
    json!({ "spec": { "restartPolicy": "Never", "containers": containers } })
}

/// A workload of pods with its name as the label `app`.
pub(crate) fn workload(kind: &str, name: &str, image: &str) -> Object {
    let selector = json!({ "matchLabels": { "app": name } });
    let spec = json!({ "selector": selector, "template": template(name, image) });
    manifest("apps/v1", kind, name, spec)
}

/// The same with replicas, which have a named port.
fn replicated(kind: &str, name: &str, replicas: i32) -> Object {
    let mut set = with_spec(workload(kind, name, "web:1"), &json!({ "replicas": replicas }));
    let ports = json!([{ "name": "http", "containerPort": 8080 }]);
    set.body["spec"]["template"]["spec"]["containers"][0]["ports"] = ports;
    set
}

pub(crate) fn replica_set(name: &str, replicas: i32) -> Object {
    replicated("ReplicaSet", name, replicas)
}

/// A deployment that replaces its pods one by one.
pub(crate) fn deployment(name: &str, replicas: i32) -> Object {
    let limits = json!({ "maxSurge": 1, "maxUnavailable": 1 });
    let strategy = json!({ "type": "RollingUpdate", "rollingUpdate": limits });
    with_spec(replicated("Deployment", name, replicas), &json!({ "strategy": strategy }))
}

/// A service for the pods with its name as the label `app`.
pub(crate) fn service(name: &str) -> Object {
    let ports = json!([{ "name": "web", "port": 80, "targetPort": "http" }]);
    manifest("v1", "Service", name, json!({ "selector": { "app": name }, "ports": ports }))
}

/// An autoscaler of a deployment.
pub(crate) fn autoscaler_of(name: &str, target: &str, most: i32) -> Object {
    let target = json!({ "apiVersion": "apps/v1", "kind": "Deployment", "name": target });
    let spec = json!({ "maxReplicas": most, "scaleTargetRef": target });
    manifest("autoscaling/v2", "HorizontalPodAutoscaler", name, spec)
}

/// The names of the objects of a kind in the namespace.
pub(crate) fn names_of(snapshot: &Snapshot, of: &str) -> Vec<String> {
    snapshot.objects_in(&kind(of), SHOP).map(|one| one.metadata.name.clone()).collect()
}

/// Whether a status has this condition with the status `False` and this reason.
pub(crate) fn is_false(status: &Value, kind: &str, reason: &str) -> bool {
    let mut all = status["conditions"].as_array().into_iter().flatten();
    all.any(|one| one["type"] == kind && one["status"] == "False" && one["reason"] == reason)
}

/// The names of the pods that are not being deleted.
pub(crate) fn staying(pods: &[Arc<Object>]) -> Vec<&str> {
    let staying = pods.iter().filter(|pod| !pod.metadata.is_deleting());
    staying.map(|pod| pod.metadata.name.as_str()).collect()
}

/// The image of each pod.
pub(crate) fn images(pods: &[Arc<Object>]) -> Vec<&str> {
    pods.iter().map(|pod| text(pod, "/spec/containers/0/image")).collect()
}
