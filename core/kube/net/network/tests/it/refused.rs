//! A proxy that cannot bind the port of a Service.

use super::machine::on_machine;
use quorate_network::{Proxy, ProxyMode};
use quorate_reconcile::Cache;
use quorate_resources::{Object, Objects};
use quorate_seams::Seams;
use quorate_store::MemoryStore;
use quorate_types::GroupKind;
use rustix::thread::{CapabilitySet, capabilities, set_capabilities};
use serde_json::{Value, json};
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(60);

#[test]
fn a_denied_bind_is_an_event_of_the_service() {
    on_machine(|| {
        // Like a program of an ordinary user.
        let mut rights = capabilities(None).unwrap();
        rights.effective.remove(CapabilitySet::NET_BIND_SERVICE);
        set_capabilities(None, rights).unwrap();
        let message = block_on(refusal());
        assert!(message.contains("127.20.130.1:80: ports below 1024"), "{message}");
    });
}

#[test]
fn a_port_that_another_program_has_is_an_event_of_the_service() {
    on_machine(|| {
        // A web server of the machine, and another proxy of the cluster.
        let _others = ["0.0.0.0:80", "127.20.130.1:8080"].map(|at| TcpListener::bind(at).unwrap());
        let message = block_on(refusal());
        assert!(message.contains("127.20.130.1:80: another program"), "{message}");
    });
}

fn block_on<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
}

/// The message of the only event, for a Service on port 80 and one on port 8080.
async fn refusal() -> String {
    let (seams, registry) = (Seams::system(), Arc::new(quorate_kinds::registry()));
    let store = MemoryStore::new(seams.clock.clone());
    let objects = Objects::new(store, registry, seams.clone());
    let service = |name: &str, port: u16| {
        json!({ "apiVersion": "v1", "kind": "Service", "metadata": { "name": name, "namespace": "shop" },
            "spec": { "clusterIP": "127.20.130.1", "ports": [{ "port": port }] } })
    };
    let namespace =
        json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "shop" } });
    for object in [namespace, service("high", 8080), service("low", 80)] {
        objects.create(Object::from_value(object).unwrap()).await.unwrap();
    }
    let cache = Cache::start(objects.clone()).await.unwrap();
    let (all, policies) = (Arc::clone(&cache), Arc::clone(&cache));
    let mode = ProxyMode::Userspace;
    let proxy = Proxy::start_with_policies(mode, all, policies, seams.clone(), Default::default());
    let _proxy = proxy.with_events(Arc::clone(&cache), objects);
    let told = cache.until(&seams.clock, LIMIT, |snapshot| {
        let event = snapshot.objects(&GroupKind::new("", "Event")).next()?;
        let about = event.pointer("/involvedObject/name").and_then(Value::as_str);
        assert_eq!(about, Some("low"));
        event.pointer("/message").and_then(Value::as_str).map(str::to_owned)
    });
    told.await.expect("there is an event")
}
