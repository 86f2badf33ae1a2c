//! The objects of a cluster, and the proxy that serves its Ingresses.

use quorate_ingress::{CONTROLLER, IngressAdmission, IngressOptions, IngressProxy};
use quorate_reconcile::{Cache, Snapshot};
use quorate_resources::{Object, Objects};
use quorate_seams::{Seams, SharedClock, SystemClock, unused_loopback};
use quorate_store::MemoryStore;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(30);

pub(crate) struct World {
    pub(crate) http: SocketAddr,
    pub(crate) https: SocketAddr,
    pub(crate) objects: Objects,
    cache: Arc<Cache>,
    _proxy: IngressProxy,
}

/// The path of a rule whose backend is a Service.
pub(crate) fn path(path: &str, service: &str) -> Value {
    json!({ "path": path, "pathType": "Prefix",
        "backend": { "service": { "name": service, "port": { "number": 80 } } } })
}

impl World {
    pub(crate) async fn start() -> Self {
        Self::with(SystemClock::shared(), 100).await
    }

    /// With another clock, and a limit on simultaneous client connections.
    pub(crate) async fn with(clock: SharedClock, max_connections: usize) -> Self {
        let seams = Seams { clock, ..Seams::system() };
        let registry = Arc::new(quorate_kinds::registry());
        let objects = Objects::new(MemoryStore::new(seams.clock.clone()), registry, seams);
        let objects = objects.with_admission(Arc::new(IngressAdmission::default()));
        let cache = Cache::start(objects.clone()).await.unwrap();
        let free = unused_loopback(2).unwrap();
        let options = IngressOptions::default().ports(free[0].port(), free[1].port());
        let mut options = options.address(free[0].ip());
        options.max_connections = max_connections;
        let proxy = IngressProxy::start(Arc::clone(&cache), objects.clone(), options);
        let world = Self { http: free[0], https: free[1], objects, cache, _proxy: proxy };
        world.put("v1", "Namespace", "shop", json!({})).await;
        let class = json!({ "spec": { "controller": CONTROLLER } });
        world.put("networking.k8s.io/v1", "IngressClass", "ours", class).await;
        world
    }

    /// Creates or replaces an object of the namespace `shop`.
    pub(crate) async fn put(&self, version: &str, kind: &str, name: &str, mut object: Value) {
        (object["apiVersion"], object["kind"]) = (version.into(), kind.into());
        object["metadata"]["name"] = name.into();
        if !matches!(kind, "Namespace" | "IngressClass") {
            object["metadata"]["namespace"] = "shop".into();
        }
        self.objects.client_side_apply(Object::from_value(object).unwrap()).await.unwrap();
    }

    /// A Service with these pods behind it.
    pub(crate) async fn service(&self, name: &str, pods: &[SocketAddr]) {
        let ports = json!([{ "port": 80 }]);
        self.put("v1", "Service", name, json!({ "spec": { "clusterIP": "None", "ports": ports } }))
            .await;
        // All endpoints of a slice share its ports, but these pods differ in nothing but the port.
        for at in 0..4 {
            let pod = pods.get(at);
            let endpoints: Vec<Value> = pod
                .iter()
                .map(|pod| json!({ "addresses": [pod.ip()], "conditions": { "ready": true } }))
                .collect();
            let port = pod.map_or(1, SocketAddr::port);
            let slice = json!({ "metadata": { "labels": { "kubernetes.io/service-name": name } },
                "addressType": "IPv4", "endpoints": endpoints, "ports": [{ "name": "", "port": port }] });
            self.put("discovery.k8s.io/v1", "EndpointSlice", &format!("{name}-{at}"), slice).await;
        }
    }

    /// Creates or replaces an Ingress, and waits until it is served.
    pub(crate) async fn ingress(&self, name: &str, spec: Value) {
        self.annotated(name, json!({}), spec).await;
    }

    /// The same with annotations.
    pub(crate) async fn annotated(&self, name: &str, annotations: Value, mut spec: Value) {
        spec["ingressClassName"] = "ours".into();
        let ingress = json!({ "metadata": { "annotations": annotations }, "spec": spec });
        self.put("networking.k8s.io/v1", "Ingress", name, ingress).await;
        let key = quorate_types::ObjectKey::namespaced("shop", name);
        let kind = quorate_types::GroupKind::new("networking.k8s.io", "Ingress");
        let address = self.http.ip().to_string();
        self.until("the ingress says where it is reached", |snapshot| {
            let ingress = snapshot.object(&kind, &key)?;
            let ip = ingress.pointer("/status/loadBalancer/ingress/0/ip")?.as_str()?.to_owned();
            (ip == address).then_some(())
        })
        .await;
    }

    pub(crate) async fn until<T>(&self, what: &str, f: impl FnMut(&Snapshot) -> Option<T>) -> T {
        let clock = &self.objects.seams().clock;
        self.cache.until(clock, LIMIT, f).await.unwrap_or_else(|| panic!("never so: {what}"))
    }
}
