//! Containers without an engine: Debian's nginx and PostgreSQL, packed into an image.

use super::harness::{MiniKube, http_get, mini_kube, own_network, succeeded};
use quorate_test_support::netns::until;
use quorate_test_support::{Need, installed, require};
use std::process::Command;

const BUILD: &str = r#"
mkdir -p archives root/etc root/tmp root/var/lib/nginx root/var/log/nginx
pg=$(ls -d /usr/lib/postgresql/* | tail -1)
programs="/bin/sh /usr/sbin/nginx $pg/bin/postgres $pg/bin/initdb $pg/bin/psql $pg/lib/plpgsql.so $pg/lib/dict_snowball.so"
cp -rL --parents $programs $(ldd $programs | grep -o '/[^ ]* (' | tr -d '(' | sort -u) /usr/share/postgresql root
cp -L --parents /usr/share/zoneinfo/UTC root
printf 'root:x:0:0::/:\nnobody:x:99:99::/:\n' >root/etc/passwd
echo 'nogroup:x:99:' >root/etc/group
echo 'daemon off; pid /tmp/pid; events {} http { access_log /dev/stdout; server { return 200 served; } }' >root/etc/web
chmod -R a+rX root; chmod 1777 root/tmp
tar -C root -cf layer .
printf '{"os": "linux", "architecture": "%s", "rootfs": {"diff_ids": ["sha256:%.64s"]},
  "config": {"Cmd": ["nginx", "-c", "/etc/web"], "Env": ["PATH=/bin:/usr/sbin:%s/bin", "PGHOST=/tmp"]}}' \
  "$(dpkg --print-architecture)" "$(sha256sum layer)" "$pg" >config
echo '[{"Config": "config", "RepoTags": ["localhost/debian:1"], "Layers": ["layer"]}]' >manifest.json
tar -cf archives/debian.tar manifest.json config layer
"#;

const DATABASE: &str = r#"
apiVersion: v1
kind: Pod
metadata: {name: db}
spec:
  securityContext: {runAsUser: 99}
  volumes: [{name: data, emptyDir: {}}]
  containers:
  - name: db
    image: localhost/debian:1
    command: [sh, -c, "initdb /data/db; exec postgres -D /data/db -k /tmp"]
    resources: {limits: {memory: 512Mi}}
    volumeMounts: [{name: data, mountPath: /data}]
    readinessProbe: {exec: {command: [psql, -l]}, periodSeconds: 1, timeoutSeconds: 30}
"#;

const OWN_USERS: &str = "
apiVersion: node.k8s.io/v1
kind: RuntimeClass
metadata: {name: tenants}
handler: second
---
apiVersion: v1
kind: Pod
metadata: {name: tenant}
spec:
  runtimeClassName: tenants
  hostUsers: false
  terminationGracePeriodSeconds: 1
  containers: [{name: shell, image: 'localhost/debian:1', command: [sh], stdin: true}]
";

#[test]
fn nginx_serves_and_postgresql_outlives_its_agent() {
    let Some((kubectl, runc)) = installed("kubectl").zip(installed("runc")) else { return };
    let Some(()) = require(Need::Privilege("a network namespace"), own_network()) else { return };
    let dir = tempfile::tempdir().unwrap();
    let built = Command::new("sh").args(["-ec", BUILD]).current_dir(&dir).output().unwrap();
    succeeded("packing nginx and PostgreSQL", &built);
    let archives = dir.path().join("archives");
    let second = format!("--oci-runtime=second={}", runc.display());
    let options = ["--tls", "--oci", &second, "--image-archives", archives.to_str().unwrap()];
    let cluster = MiniKube::start(dir.path(), &kubectl, &options);
    cluster.ok("run web --image localhost/debian:1 --port 80 --expose", "");
    cluster.ok("create -f -", DATABASE);
    cluster.ok("create -f -", OWN_USERS);
    cluster.ok("wait --for condition=Ready --timeout 120s pod/web pod/db pod/tenant", "");
    let script = ": </var/run/secrets/kubernetes.io/serviceaccount/token; read _ _ ids </proc/self/uid_map; echo $ids";
    assert_eq!(cluster.ok("exec -i tenant -- sh -e", script).trim(), "65536");
    let service = cluster.ok("get service web -o jsonpath={.spec.clusterIP}", "");
    until("nginx answers", || {
        http_get((service.trim(), 80), "/").is_ok_and(|it| it.ends_with("served"))
    });
    until("nginx logs", || cluster.ok("logs web", "").contains("GET /"));
    let sql = "exec -i db -- psql -At postgres";
    cluster.ok(sql, "create table starts as select pg_postmaster_start_time() as first;");

    // This sends SIGKILL.
    drop(cluster);
    let cluster = MiniKube::start(dir.path(), &kubectl, &options);
    until("the agent has adopted it", || cluster.run(sql, "").status.success());
    assert_eq!(
        cluster.ok(sql, "select first = pg_postmaster_start_time() from starts;").trim(),
        "t"
    );
    cluster.stop();
    let line = format!("uninstall --delete-data --data-dir {}/data", dir.path().display());
    assert!(succeeded("uninstall", &mini_kube(&line)).contains("stopped 3 pods"));
}
