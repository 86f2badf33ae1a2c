//! The cost of security features: the same requests and writes with and without them, alternately.
//!
//! HTTP requests go to a server with its own thread, whose CPU time is compared. The store changes
//! in between, as in practice, so that authorizers have to check whether their cached data is still
//! valid. The store is in memory. With a store on disk, a request costs more, and the overhead is a
//! smaller share of it.

use crate::Outcome;
use crate::figure::print;
use crate::http::Connection;
use futures::FutureExt;
use quorate::kinds::Secret;
use quorate::resources::pod::security::PodView;
use quorate::resources::{Object, Objects};
use quorate::seams::Seams;
use quorate::server::access::{
    Access, AuthenticateError, Authenticated, Authenticator, Credentials, NodeAuthorizer, Rbac,
    User,
};
use quorate::server::{Api, Server};
use quorate::store::{MemoryStore, Txn};
use quorate::types::ObjectKey;
use quorate::{Cluster, async_trait, json};
use quorate_kinds::registry;
use rustix::time::{ClockId, clock_gettime};
use serde_json::Value;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, oneshot};

/// Larger than any response here.
const READ_BUFFER_BYTES: usize = 16384;
const ROUNDS: usize = 15;
const REQUESTS: usize = 1000;
/// The store changes before one in this many requests.
const CHANGES: usize = 10;
const PUTS: usize = 100;
const CONFIG_MAP_PATH: &str = "/api/v1/namespaces/default/configmaps/known";
const SECRET_PATH: &str = "/api/v1/namespaces/default/secrets/own";

const ENCRYPTION: &str = "
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
  - resources: [secrets]
    providers:
      - aesgcm: {keys: [{name: one, secret: MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=}]}
";

pub(crate) async fn all() -> Outcome<()> {
    let served = Servers::start().await?;
    let path = "/api/v1/namespaces/strict/pods?dryRun=All";
    let create = RepeatedRequest { server: served.open, path, body: Some(pod().to_string()) };
    let roles = served.extra(served.alice, CONFIG_MAP_PATH).await?;
    let node = served.extra(served.node, SECRET_PATH).await?;
    let standards = served.standards(&create).await?;
    print("RBAC: added to the CPU of a get", "%", roles);
    print("node authorization: added to the CPU of a get", "%", node);
    print("Pod Security: added to the CPU of a create", "%", standards);
    print("encryption at rest: added to a put", "%", encryption().await?);
    Ok(())
}

/// A request that is repeated: a POST if it has a body, otherwise a GET.
struct RepeatedRequest {
    server: SocketAddr,
    path: &'static str,
    body: Option<String>,
}

/// Servers that share a store and run on one separate thread.
struct Servers {
    /// Everybody may do everything.
    open: SocketAddr,
    /// Everybody is a user with a role.
    alice: SocketAddr,
    /// Everybody is a node.
    node: SocketAddr,
    objects: Objects,
    /// Requests the thread's CPU time.
    time: mpsc::Sender<oneshot::Sender<Duration>>,
}

impl Servers {
    async fn start() -> Outcome<Self> {
        let (time, asked) = mpsc::channel(1);
        let (begun, begins) = oneshot::channel();
        // The thread ends when this value is dropped.
        std::thread::spawn(move || -> Outcome<()> {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(serve(begun, asked))
        });
        let begun = begins.await.map_err(|_| "the servers did not start")?;
        let ([open, alice, node], objects) = begun;
        Ok(Self { open, alice, node, objects, time })
    }

    async fn time(&self) -> Outcome<Duration> {
        let (answer, answered) = oneshot::channel();
        self.time.send(answer).await?;
        Ok(answered.await?)
    }

    /// CPU seconds of the servers' thread for all repetitions of a request.
    async fn cost(&self, ask: &RepeatedRequest) -> Outcome<f64> {
        let before = self.time().await?;
        let mut connection = Connection::open(ask.server, READ_BUFFER_BYTES).await?;
        let (method, body) = ask.body.as_deref().map_or(("GET", ""), |body| ("POST", body));
        for number in 0..REQUESTS {
            if number % CHANGES == 0 {
                self.objects.store().txn(Txn::put("/bench/changes", number.to_string())).await?;
            }
            connection.ask(method, ask.path, body).await?;
        }
        drop(connection);
        Ok((self.time().await? - before).as_secs_f64())
    }

    /// By how many percent a get costs more at this server than at the open one, in each round.
    async fn extra(&self, server: SocketAddr, path: &'static str) -> Outcome<Vec<f64>> {
        let asks = [self.open, server].map(|server| RepeatedRequest { server, path, body: None });
        for ask in &asks {
            self.cost(ask).await?;
        }
        let mut values = Vec::new();
        for round in 0..ROUNDS {
            let mut costs = [0.0; 2];
            // Alternate the order.
            for at in [round % 2, 1 - round % 2] {
                costs[at] = self.cost(&asks[at]).await?;
            }
            values.push(percent(costs));
        }
        Ok(values)
    }

    /// By how many percent Pod Security makes a create more expensive, in each round. It cannot be
    /// disabled, so its share is measured separately and subtracted.
    async fn standards(&self, create: &RepeatedRequest) -> Outcome<Vec<f64>> {
        let pod = Object::from_value(pod())?;
        let mut values = Vec::new();
        // The first round is a warm-up.
        for round in 0..=ROUNDS {
            let (with, own) = (self.cost(create).await?, hold_to_standards(&self.objects, &pod)?);
            if round > 0 {
                values.push(percent([with - own, with]));
            }
        }
        Ok(values)
    }
}

/// CPU seconds that Pod Security takes for all creates. For each, it looks up the namespace's
/// standards, checks the pod against the `audit` standard and, before the write, against the
/// `enforce` standard. `warn` adds nothing here, because it is not stricter than `enforce`.
fn hold_to_standards(objects: &Objects, pod: &Object) -> Outcome<f64> {
    let before = processor_time();
    for _ in 0..REQUESTS {
        let policy = objects.pod_security("strict").now_or_never().ok_or("memory waits")??;
        for standard in [policy.audit, policy.enforce] {
            let pod = PodView::of(pod).ok_or("it is no pod")?;
            if let Some(violation) = standard.violation(&pod) {
                return Err(violation.into());
            }
        }
    }
    Ok((processor_time() - before).as_secs_f64())
}

fn percent([without, with]: [f64; 2]) -> f64 {
    (with / without - 1.0) * 100.0
}

/// Serves until no one can request the thread's CPU time any more.
async fn serve(
    begun: oneshot::Sender<([SocketAddr; 3], Objects)>,
    mut asked: mpsc::Receiver<oneshot::Sender<Duration>>,
) -> Outcome<()> {
    let (servers, objects) = servers().await?;
    let addresses = [0, 1, 2].map(|at: usize| servers[at].address());
    begun.send((addresses, objects)).map_err(|_| "nobody waits")?;
    while let Some(answer) = asked.recv().await {
        answer.send(processor_time()).map_err(|_| "nobody waits")?;
    }
    Ok(())
}

/// The CPU time of this thread so far.
fn processor_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}

async fn servers() -> Outcome<(Vec<Server>, Objects)> {
    let seams = Seams::system();
    let store = MemoryStore::new(seams.clock.clone());
    let objects = Objects::new(store, registry().into(), seams);
    for object in objects_of_the_bench() {
        objects.create(Object::from_value(object)?).await?;
    }
    let rbac = Arc::new(Rbac::new(objects.clone()).without_node_roles());
    rbac.bootstrap().await?;
    let access = |user: User| {
        let nodes = Arc::new(NodeAuthorizer::new(objects.clone()));
        let access = Access::new().with_authenticator(Arc::new(FixedUser(user)));
        access.with_nodes(nodes).with_rbac(Arc::clone(&rbac))
    };
    let node = User::new("system:node:one").with_group("system:nodes");
    let mut servers = Vec::new();
    for access in [Access::open(), access(User::new("alice")), access(node)] {
        let api = Api::new(objects.clone()).with_access(access);
        servers.push(Server::start(api, "127.0.0.1:0").await?);
    }
    Ok((servers, objects))
}

/// Authenticates everybody as the same user.
#[derive(Debug)]
struct FixedUser(User);

#[async_trait]
impl Authenticator for FixedUser {
    async fn authenticate(
        &self,
        _: &Credentials,
    ) -> Result<Option<Authenticated>, AuthenticateError> {
        Ok(Some(self.0.clone().into()))
    }
}

fn objects_of_the_bench() -> Vec<Value> {
    let metadata = |name: &str| json!({ "name": name, "namespace": "default" });
    let strict = json!({
        "pod-security.kubernetes.io/enforce": "restricted",
        "pod-security.kubernetes.io/audit": "restricted",
        "pod-security.kubernetes.io/warn": "restricted",
    });
    let mut bound = pod();
    (bound["metadata"], bound["spec"]["nodeName"]) = (metadata("bound"), json!("one"));
    bound["spec"]["volumes"] = json!([{ "name": "own", "secret": { "secretName": "own" } }]);
    vec![
        json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "default" } }),
        json!({ "apiVersion": "v1", "kind": "Namespace",
            "metadata": { "name": "strict", "labels": strict } }),
        json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata("known"),
            "data": { "a": "x".repeat(200) } }),
        json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata("own"),
            "stringData": { "a": "x".repeat(200) } }),
        bound,
        json!({
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
            "metadata": metadata("viewers"),
            "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view" },
            "subjects": [{ "apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": "alice" }],
        }),
    ]
}

/// A pod that satisfies all standards.
fn pod() -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "web", "labels": { "app": "web" } },
        "spec": {
            "runtimeClassName": "wasm",
            "securityContext": { "runAsNonRoot": true, "seccompProfile": { "type": "RuntimeDefault" } },
            "containers": [{
                "name": "web", "image": "web:1", "ports": [{ "containerPort": 8080 }],
                "securityContext": {
                    "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] },
                },
            }],
        },
    })
}

/// By how many percent encryption slows down writing a Secret, in each round.
async fn encryption() -> Outcome<Vec<f64>> {
    let (plain, sealed) = (tempfile::tempdir()?, tempfile::tempdir()?);
    let config = sealed.path().join("encryption.yaml");
    std::fs::write(&config, ENCRYPTION)?;
    let clusters = [
        Cluster::builder().data_dir(plain.path().join("data")).start().await?,
        Cluster::builder()
            .data_dir(sealed.path().join("data"))
            .store(|store| store.encryption_config(config))
            .start()
            .await?,
    ];
    let key = ObjectKey::namespaced("default", "keys");
    let mut secrets = Vec::new();
    for cluster in &clusters {
        secrets.push(cluster.objects().create(Object::new::<Secret>(key.clone())).await?);
    }
    let mut values = Vec::new();
    // The first round is a warm-up.
    for round in 0..=ROUNDS {
        let mut took = [Duration::ZERO; 2];
        for put in 0..PUTS {
            // Alternate single writes, so that other disk activity affects both sides.
            for at in [put % 2, 1 - put % 2] {
                took[at] += update(&clusters[at], &mut secrets[at], round * PUTS + put).await?;
            }
        }
        if round > 0 {
            values.push(percent(took.map(|took| took.as_secs_f64())));
        }
    }
    for cluster in clusters {
        cluster.shutdown().await?;
    }
    Ok(values)
}

async fn update(cluster: &Cluster, secret: &mut Object, number: usize) -> Outcome<Duration> {
    // One kilobyte that differs each time.
    let value = format!("{number:08}").repeat(128);
    secret.body.insert("data".to_owned(), json!({ "key": value }));
    let begin = Instant::now();
    *secret = cluster.objects().update(secret.clone()).await?;
    Ok(begin.elapsed())
}
