//! A control plane in memory with a server, controllers and one node. A replacement for the node agent marks
//! every pod as running, reports its usage and confirms deletions. Pods that run `true` succeed at once, and
//! those that run `false` fail. There is no authentication, or there are TLS and users.

mod base;

pub(crate) use base::*;

use quorate_reconcile::Running;
use quorate_resources::{GroupKind, Object, Objects, Selector};
use quorate_seams::{Seams, Task};
use quorate_server::access::{Access, AccountTokens, Certificates, Rbac, Tokens, User};
use quorate_server::pki::{Authority, Pki};
use quorate_server::{Api, Kubeconfig, KubeconfigUser, Server, ServerOptions, ServerTls, Webhooks};
use serde_json::{Value, json};
use std::path::Path;
use std::sync::Arc;

pub(crate) struct World {
    pub(crate) objects: Objects,
    pub(crate) server: Server,
    /// With TLS, clients read address and credentials from a file.
    pub(crate) url: Option<String>,
    _controllers: Running,
    _agent: Task<()>,
}

impl World {
    pub(crate) async fn start() -> Self {
        let (objects, controllers, agent) = Self::parts().await;
        let api = Api::new(objects.clone()).with_metrics(Arc::new(controllers.metrics()));
        let server = listen(api).await;
        let url = Some(format!("http://{}", server.address()));
        Self { objects, server, url, _controllers: controllers, _agent: agent }
    }

    /// With TLS, certificates, tokens, service accounts and roles. The directory contains `kubeconfig` of the
    /// administrator, certificates of `alice`, and one of `eve` that another authority has signed.
    pub(crate) async fn secured(home: &Path) -> Self {
        let (objects, controllers, agent) = Self::parts().await;
        let now = objects.seams().clock.wall();
        let pki = Pki::open(&home.join("pki"), &["127.0.0.1".to_owned()], now).unwrap();
        let own = Pki::authority_in(&home.join("pki")).unwrap();
        let other = Authority::create("quorate", now).unwrap();
        for (name, authority) in [("alice", &own), ("eve", &other)] {
            let pair = authority.client(&User::new(name).with_group("dev"), now).unwrap();
            std::fs::write(home.join(format!("{name}.crt")), pair.certificate).unwrap();
            std::fs::write(home.join(format!("{name}.key")), pair.key).unwrap();
        }
        let api = Api::new(objects.clone()).with_access(access(&objects, &pki).await);
        let (pair, authority) = (&pki.server, pki.authority.as_bytes());
        let tls = ServerTls::new(pair.certificate.as_bytes(), pair.key.as_bytes(), Some(authority));
        let options = ServerOptions::new().tls(tls.unwrap());
        let server = Server::start_with(api, "127.0.0.1:0", options).await.unwrap();
        let admin = KubeconfigUser::Certificate(pki.admin.clone());
        let config = Kubeconfig::new("test", format!("https://{}", server.address()));
        let config = config.authority(pki.authority).user(admin);
        config.write(&home.join("kubeconfig")).unwrap();
        Self { objects, server, url: None, _controllers: controllers, _agent: agent }
    }

    async fn parts() -> (Objects, Running, Task<()>) {
        let objects = admitted_objects().with_admission(Arc::new(Webhooks::default()));
        for name in ["default", "kube-system", "kube-node-lease"] {
            create(&objects, namespace(name)).await;
        }
        node(&objects).await;
        let controllers = start_controllers(&objects, Default::default()).await;
        let agent = start_agent(objects.clone(), act).await;
        (objects, controllers, agent)
    }
}

/// Authentication for all users, and role-based access control.
async fn access(objects: &Objects, pki: &Pki) -> Access {
    let clock = objects.seams().clock.clone();
    let certificates = Certificates::new(pki.authority.as_bytes(), clock).unwrap();
    let tokens = Tokens::parse("bob-token,bob,7,\"ops,night\"\n").unwrap();
    let key = pki.account_key.as_bytes();
    let accounts = AccountTokens::new(objects.clone(), key, "https://cluster.test").unwrap();
    let rbac = Arc::new(Rbac::new(objects.clone()));
    rbac.bootstrap().await.unwrap();
    Access::new()
        .with_authenticator(Arc::new(certificates))
        .with_authenticator(Arc::new(tokens))
        .with_accounts(Arc::new(accounts))
        .with_anonymous()
        .with_rbac(rbac)
}

async fn node(objects: &Objects) {
    let node = json!({
        "apiVersion": "v1", "kind": "Node",
        "metadata": { "name": "node-1", "labels": { "kubernetes.io/hostname": "node-1" } },
    });
    let mut node = create(objects, node).await;
    let amounts = json!({ "cpu": "4", "memory": "8Gi", "pods": "110" });
    let now = node.metadata.creation_timestamp.clone();
    node.body.insert("status".into(), json!({
        "capacity": amounts, "allocatable": amounts,
        "conditions": [{
            "type": "Ready", "status": "True", "reason": "KubeletReady", "message": "ready",
            "lastHeartbeatTime": now, "lastTransitionTime": now,
        }],
        "addresses": [{ "type": "InternalIP", "address": "10.1.0.1" }],
        "nodeInfo": {
            "kubeletVersion": "v1.34.0", "osImage": "Linux", "kernelVersion": "6.1",
            "containerRuntimeVersion": "process://1", "architecture": "amd64", "bootID": "b",
            "kubeProxyVersion": "", "machineID": "m", "operatingSystem": "linux", "systemUUID": "s",
        },
    }));
    objects.update_status(node).await.unwrap();
}

async fn act(objects: Objects, mut pod: Object) -> Result<(), quorate_resources::Error> {
    if pod.pointer("/spec/nodeName").is_none() {
        pod.body["spec"]["nodeName"] = json!("node-1");
        return objects.update(pod).await.map(drop);
    }
    let phase = pod.pointer("/status/phase").and_then(Value::as_str).unwrap_or_default();
    if matches!(phase, "Running" | "Succeeded" | "Failed") {
        return Ok(());
    }
    if let Some(end) = end(&pod) {
        pod.body.insert("status".into(), end);
        return objects.update_status(pod).await.map(drop);
    }
    let now = pod.metadata.creation_timestamp.clone();
    let statuses: Vec<Value> = pod.body["spec"]["containers"].as_array().into_iter().flatten().map(|container| json!({
        "name": container["name"], "image": container["image"], "imageID": "", "ready": true,
        "started": true, "restartCount": 0, "state": { "running": { "startedAt": now } },
        "resources": container["resources"],
    })).collect();
    let condition =
        |kind: &str| json!({ "type": kind, "status": "True", "lastTransitionTime": now });
    pod.body.insert("status".into(), json!({
        "phase": "Running", "podIP": "10.2.0.1", "hostIP": "10.1.0.1", "startTime": now,
        "conditions": [condition("PodScheduled"), condition("Initialized"), condition("ContainersReady"), condition("Ready")],
        "containerStatuses": statuses,
    }));
    objects.update_status(pod).await?;
    measure(&objects).await
}

/// Every pod uses a quarter of a core and 32 MiB from the time when it is ready.
async fn measure(objects: &Objects) -> Result<(), quorate_resources::Error> {
    let pods = objects.list(&GroupKind::new("", "Pod"), None, &Selector::everything()).await?.items;
    let containers = json!([{ "name": "main", "cpuMicros": 250_000, "memoryBytes": 32 << 20 }]);
    let one = |pod: &Object| json!({ "namespace": pod.metadata.namespace, "name": pod.metadata.name, "containers": containers });
    let usage = json!({
        "apiVersion": "quorate.dev/v1", "kind": "NodeUsage", "metadata": { "name": "node-1" },
        "measuredAt": objects.seams().clock.wall().as_secs(), "windowSeconds": 0,
        "pods": pods.iter().map(one).collect::<Vec<_>>(),
    });
    let usage = Object::from_value(usage).unwrap();
    match objects.update(usage.clone()).await {
        Err(error) if error.is_not_found() => objects.create(usage).await.map(drop),
        written => written.map(drop),
    }
}

/// The status of a pod whose only container ends at once; `None` for other pods.
fn end(pod: &Object) -> Option<Value> {
    let container = pod.pointer("/spec/containers/0")?;
    let code = match container["image"].as_str()?.split(':').next()? {
        "true" => 0,
        "false" => 1,
        _ => return None,
    };
    let (phase, reason) = if code == 0 { ("Succeeded", "Completed") } else { ("Failed", "Error") };
    let now = &pod.metadata.creation_timestamp;
    let ended = json!({ "exitCode": code, "reason": reason, "startedAt": now, "finishedAt": now });
    Some(json!({
        "phase": phase, "podIP": "10.2.0.1", "startTime": now,
        "containerStatuses": [{
            "name": container["name"], "image": container["image"], "imageID": "", "ready": false,
            "restartCount": 0, "state": { "terminated": ended },
        }],
    }))
}

/// The built-in kinds in a store in memory, with the namespace `default` and nothing else.
pub(crate) async fn objects(seams: Seams) -> Objects {
    let objects = empty_objects(seams);
    create(&objects, namespace("default")).await;
    objects
}
