//! Unmodified programs of Debian, run from ordinary Kubernetes manifests.

use super::blocking::BlockingCluster;
use super::cluster::PYTHON;
use super::machine::with_cluster;
use crate::key;
use quorate::kinds::{Ingress, Pod};
use quorate::resources::DeleteOptions;
use quorate::types::GroupKind;
use quorate_test_support::{tcp, until};
use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

pub(crate) const NGINX: &str = "/usr/sbin/nginx";
pub(crate) const POSTGRES: &str = "/usr/lib/postgresql/15/bin";
pub(crate) const REDIS: &str = "/usr/bin/redis-server";
pub(crate) const REDIS_CLIENT: &str = "/usr/bin/redis-cli";

/// Three replicas that all listen at port 80.
pub(crate) const WEB: &str = r"
apiVersion: v1
kind: ConfigMap
metadata: {name: site}
data:
  default: |
    server { listen 80; location / { return 200 $hostname; } }
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 2
      containers:
        - name: nginx
          image: file:///usr/sbin/nginx
          args: [-g, daemon off;]
          ports: [{containerPort: 80}]
          readinessProbe: {httpGet: {port: 80}}
          volumeMounts:
            - {name: site, mountPath: /etc/nginx/sites-enabled}
            - {name: run, mountPath: /run}
            - {name: log, mountPath: /var/log/nginx}
      volumes:
        - {name: site, configMap: {name: site}}
        - {name: run, emptyDir: {}}
        - {name: log, emptyDir: {}}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80}]}
";

/// An Ingress for the same Service, with a host name.
const INGRESS: &str = r"
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec:
  rules:
    - host: web.test
      http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}
";

/// A database that creates its files at the first start.
const DATABASE: &str = r"
apiVersion: v1
kind: ConfigMap
metadata: {name: access}
data: {pg_hba.conf: host all all all trust}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {selector: {app: db}, ports: [{port: 5432}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 5
      securityContext: {runAsUser: UID, runAsGroup: GID, fsGroup: GID}
      initContainers:
        - name: init
          image: file:///bin/sh
          args: [-c, test -e /data/db/PG_VERSION || BIN/initdb -D /data/db -U postgres]
          volumeMounts: [{name: data, mountPath: /data}]
      containers:
        - name: postgres
          image: file://BIN/postgres
          args: [-D, /data/db, -c, listen_addresses=*, -c, unix_socket_directories=, -c, hba_file=/access/pg_hba.conf]
          readinessProbe: {tcpSocket: {port: 5432}}
          volumeMounts: [{name: data, mountPath: /data}, {name: access, mountPath: /access}]
      volumes: [{name: access, configMap: {name: access}}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
";

/// A primary, and a replica that finds it by the name of its Service.
pub(crate) const CACHE: &str = r"
apiVersion: v1
kind: Service
metadata: {name: redis}
spec: {selector: {role: primary}, ports: [{port: 6379}]}
---
apiVersion: v1
kind: Service
metadata: {name: redis-replica}
spec: {selector: {role: replica}, ports: [{port: 6379}]}
---
apiVersion: v1
kind: Pod
metadata: {name: redis-primary, labels: {role: primary}}
spec:
  terminationGracePeriodSeconds: 2
  containers:
    - name: redis
      image: file:///usr/bin/redis-server
      args: [--protected-mode, 'no', --dir, /data]
      volumeMounts: [{name: data, mountPath: /data}]
  volumes: [{name: data, emptyDir: {}}]
---
apiVersion: v1
kind: Pod
metadata: {name: redis-replica, labels: {role: replica}}
spec:
  terminationGracePeriodSeconds: 2
  containers:
    - name: redis
      image: file:///usr/bin/redis-server
      args: [--protected-mode, 'no', --dir, /data, --replicaof, redis, '6379']
      volumeMounts: [{name: data, mountPath: /data}]
  volumes: [{name: data, emptyDir: {}}]
";

/// Sends the variable `HOSTNAME` on each connection.
const NAMED: &str = "import os, socket; s = socket.create_server((\"0.0.0.0\", 8080))
while True: s.accept()[0].sendall(os.environ[\"HOSTNAME\"].encode())";

/// Finds both replicas behind each name of their Service, each one by its own name, and the other container of its pod.
/// Then it asks the API for its identity, with nothing but the mounted service account.
const MEET: &str = "import json, os, socket, ssl, sys, time, urllib.request
def heard(name, port, count):
  found = set()
  for _ in range(1000):
    try: found.add(socket.create_connection((name, port), 10).recv(64).decode())
    except ConnectionRefusedError: time.sleep(0.02)
    if len(found) == count: return found
  sys.exit(f\"{name}: {found}\")
both = {\"web-0\", \"web-1\"}
for name in [\"web\", \"web.default.svc.cluster.local\", os.environ[\"WEB_SERVICE_HOST\"]]: assert heard(name, 80, 2) == both
for name in both: assert heard(name + \".each\", 8080, 1) == {name}
assert socket.gethostname() == os.environ[\"HOSTNAME\"] == \"client\"
def beside():
  for _ in range(1000):
    try: return socket.create_connection((\"127.0.0.1\", 9999), 10).recv(64).decode()
    except ConnectionRefusedError: time.sleep(0.02)
assert beside() == \"client\"
account = \"/var/run/secrets/kubernetes.io/serviceaccount/\"
group = \"authentication.k8s.io/v1\"
url = f\"https://kubernetes.default.svc/apis/{group}/selfsubjectreviews\"
head = {\"Authorization\": \"Bearer \" + open(account + \"token\").read(), \"Content-Type\": \"application/json\"}
question = urllib.request.Request(url, json.dumps({\"apiVersion\": group, \"kind\": \"SelfSubjectReview\"}).encode(), head)
trusted = ssl.create_default_context(cafile=account + \"ca.crt\")
answer = json.load(urllib.request.urlopen(question, context=trusted, timeout=20))
assert answer[\"status\"][\"userInfo\"][\"username\"] == \"system:serviceaccount:default:default\", answer";

/// Sends the host name once, to another container of the same pod.
const BESIDE: &str = "import socket
socket.create_server((\"127.0.0.1\", 9999)).accept()[0].sendall(socket.gethostname().encode())";

/// Replicas that all listen on port 8080, and a client with two containers. `python` makes a container that runs a
/// Python program.
pub(crate) fn meet(cluster: &BlockingCluster, class: &str, python: impl Fn(&str) -> String) {
    let _api = cluster.runtime.block_on(cluster.serve_pods()).unwrap();
    let replicas = format!(
        "apiVersion: v1\nkind: Service\nmetadata: {{name: web}}\n\
         spec: {{selector: {{app: web}}, ports: [{{port: 80, targetPort: 8080}}]}}\n---\n\
         apiVersion: v1\nkind: Service\nmetadata: {{name: each}}\nspec: {{selector: {{app: web}}, clusterIP: None}}\n---\n\
         apiVersion: apps/v1\nkind: StatefulSet\nmetadata: {{name: web}}\nspec:\n  replicas: 2\n  serviceName: each\n  \
         selector: {{matchLabels: {{app: web}}}}\n  template:\n    metadata: {{labels: {{app: web}}}}\n    \
         spec: {{runtimeClassName: {class}, terminationGracePeriodSeconds: 1, containers: [{}]}}\n",
        python(NAMED)
    );
    cluster.apply(&replicas);
    cluster.service("web", 2);
    let client = format!(
        "apiVersion: v1\nkind: Pod\nmetadata: {{name: client}}\n\
         spec: {{runtimeClassName: {class}, restartPolicy: Never, containers: [{}, {}]}}\n",
        python(MEET),
        python(BESIDE).replace("name: main", "name: beside")
    );
    cluster.run(&client);
}

/// Repeats a command until its output is the wanted one.
fn until_says(wanted: &str, client: impl Fn() -> String) {
    until(wanted, || {
        let said = client();
        if said == wanted { Ok(()) } else { Err(said) }
    });
}

fn output(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let (said, failed) =
        (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    format!("{said}{failed}").trim().to_owned()
}

#[test]
fn replicas_that_listen_at_the_same_port_are_found_by_name() {
    with_cluster(&[PYTHON], |cluster| {
        let python = |program: &str| {
            format!("{{name: main, image: 'file://{PYTHON}', args: {:?}}}", ["-c", program])
        };
        meet(cluster, "process", python);
    });
}

/// Starts the replicas of a manifest, and connects until each has answered through their Service. Returns their names.
pub(crate) fn share_a_node(cluster: &BlockingCluster, manifest: &str) -> BTreeSet<String> {
    cluster.apply(manifest);
    let address = cluster.service("web", 3);
    let mut names = BTreeSet::new();
    until("three pods answer", || {
        // The proxy sees new pods a moment later, and refuses connections until then.
        if let Ok(answer) = tcp::exchange((address.as_str(), 80), "GET / HTTP/1.0\r\n\r\n") {
            names.insert(answer.rsplit("\r\n").next().unwrap().to_owned());
        }
        names.len() == 3
    });
    let pods: BTreeSet<String> =
        cluster.snapshot().list::<Pod>().map(|pod| pod.metadata().name.clone()).collect();
    assert_eq!(names, pods, "each has the name of its pod");
    pods
}

#[test]
fn three_replicas_of_nginx_share_a_node() {
    with_cluster(&[NGINX], |cluster| {
        let pods = share_a_node(cluster, WEB);
        cluster.apply(INGRESS);
        let address = cluster.wait_for("the ingress says where it is reached", |snapshot| {
            let ingress = snapshot.get::<Ingress>(&key("web"))?;
            let ip = ingress.object.pointer("/status/loadBalancer/ingress/0/ip")?.as_str()?;
            Some(ip.to_owned())
        });
        let ask = |host: &str| {
            tcp::exchange((&*address, 80), &format!("GET / HTTP/1.0\r\nHost: {host}\r\n\r\n"))
                .unwrap()
        };
        assert!(ask("other.test").contains(" 404 "));
        // A rolling update replaces the pods, and no request is lost.
        let changed = WEB.replace(
            "labels: {app: web}}\n    spec",
            "labels: {app: web, release: next}}\n    spec",
        );
        assert_ne!(changed, WEB);
        cluster.apply(&changed);
        let mut count = 0;
        until("all pods are replaced", || {
            let answer = ask("web.test");
            assert!(answer.contains(" 200 "), "after {count} answers: {answer}");
            count += 1;
            let names: Vec<String> =
                cluster.snapshot().list::<Pod>().map(|pod| pod.metadata().name.clone()).collect();
            names.len() == 3 && names.iter().all(|name| !pods.contains(name))
        });
        println!("{count} answers during the update");
    });
}

#[test]
fn postgresql_has_its_data_after_it_was_killed() {
    let postgres = format!("{POSTGRES}/postgres");
    with_cluster(&[&postgres, "/usr/bin/psql"], |cluster| {
        keeps_its_data(cluster, &database());
    });
}

/// The manifest with the paths and user IDs of this machine.
pub(crate) fn database() -> String {
    let users = fs::read_to_string("/etc/passwd").unwrap();
    let user = users.lines().find(|line| line.starts_with("postgres:")).unwrap();
    let ids: Vec<&str> = user.split(':').collect();
    DATABASE.replace("UID", ids[2]).replace("GID", ids[3]).replace("BIN", POSTGRES)
}

/// Fills the database of a manifest, kills its pod, and checks that the data are still there.
pub(crate) fn keeps_its_data(cluster: &BlockingCluster, manifest: &str) {
    cluster.apply(manifest);
    let address = cluster.service("db", 1);
    let sql = |text: &str| {
        let mut psql = Command::new("/usr/bin/psql");
        output(psql.args(["-h", &address, "-U", "postgres", "-Atc", text]))
    };
    until_says("SELECT 1000", || sql("create table t as select generate_series(1, 1000) as n"));

    let uid =
        || cluster.snapshot().get::<Pod>(&key("db-0")).and_then(|pod| pod.metadata().uid.clone());
    let before = uid().unwrap();
    let now = DeleteOptions { grace_seconds: Some(0), ..DeleteOptions::default() };
    cluster
        .runtime
        .block_on(cluster.objects().delete(&GroupKind::new("", "Pod"), &key("db-0"), now))
        .unwrap();
    until("it has a successor", || uid().is_some_and(|now| now != before));
    cluster.service("db", 1);
    until_says("1000|500500", || sql("select count(*), sum(n) from t"));
}

/// Starts the primary and the replica of a manifest, writes to the first, and reads from the second.
pub(crate) fn finds_its_primary(cluster: &BlockingCluster, manifest: &str) {
    cluster.apply(manifest);
    let [primary, replica] = ["redis", "redis-replica"].map(|name| cluster.service(name, 1));
    let ask = |address: &str, words: &[&str]| {
        output(Command::new(REDIS_CLIENT).args(["-h", address]).args(words))
    };
    until_says("OK", || ask(&primary, &["set", "greeting", "hello"]));
    until_says("hello", || ask(&replica, &["get", "greeting"]));
    assert!(ask(&replica, &["info", "replication"]).contains("role:slave"));
}

#[test]
fn a_replica_of_redis_finds_its_primary_by_name() {
    with_cluster(&[REDIS, REDIS_CLIENT], |cluster| {
        finds_its_primary(cluster, CACHE);
    });
}
