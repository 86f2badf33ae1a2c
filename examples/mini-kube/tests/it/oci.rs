//! Containers without an engine: Debian's nginx and PostgreSQL, packed into an image.

use super::harness::{MiniKube, TestDir, finish, http_get, python_with, succeeded};
use quorate_test_support::{Need, installed, on_path, require, until};
use std::path::Path;
use std::process::Command;

const BUILD: &str = r#"
mkdir -p archives root/etc root/tmp root/var/lib/nginx root/var/log/nginx
pg=$(ls -d /usr/lib/postgresql/* | tail -1)
programs="/bin/sh /usr/sbin/nginx $pg/bin/postgres $pg/bin/initdb $pg/bin/psql $pg/lib/plpgsql.so $pg/lib/dict_snowball.so"
cp -rL --parents $programs $(ldd $programs | grep -o '/[^ ]* (' | tr -d '(' | sort -u) /usr/share/postgresql root
cp -L --parents /usr/share/zoneinfo/UTC root
printf 'root:x:0:0::/:\nnobody:x:99:99::/:\n' >root/etc/passwd
echo 'nogroup:x:99:' >root/etc/group
echo 'daemon off; pid /tmp/pid; events {} http { access_log /dev/stdout; server { listen 8080; return 200 served; } }' >root/etc/web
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
  containers:
  - name: shell
    image: localhost/debian:1
    command: [sh]
    stdin: true
    # The first attempt hangs. Later ones succeed once it has been killed.
    readinessProbe:
      periodSeconds: 1
      timeoutSeconds: 2
      exec:
        command:
        - sh
        - -c
        - if read pid </tmp/first; then ! kill -0 $pid; else
          read pid _ </proc/self/stat; echo $pid >/tmp/first; kill -STOP $pid; fi
";

/// Runs its arguments as a user who has subordinate IDs.
const WITHOUT_ROOT: &str = r#"
echo nobody:200000:65536 >subids
mount --bind subids /etc/subuid; mount --bind subids /etc/subgid
chown nobody:nogroup . "$QUORATE_MEMORY_DIR"
exec setpriv --reuid nobody --regid nogroup --clear-groups "$@"
"#;

const SQL: &str = "exec -i db -- psql -At postgres";

/// A directory with the image and an installed program.
struct Machine {
    dir: TestDir,
    memory: tempfile::TempDir,
    is_root: bool,
    /// What starts the program without root, as in the manual.
    unshare: &'static str,
}

impl Machine {
    /// The variable `QUORATE_OCI_FROM` may name another build of `mini-kube` to begin with.
    fn new(is_root: bool) -> Option<Self> {
        on_path(&["runc", "/usr/sbin/nginx", "dpkg", "ldd"])?;
        let mut versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
        require(
            Need::Peer("PostgreSQL"),
            versions.any(|it| it.path().join("bin/postgres").is_file()),
        )?;
        if !is_root {
            on_path(&["newuidmap", "newgidmap"])?;
        }
        let dir = TestDir::isolated()?;
        let memory = tempfile::tempdir_in("/dev/shm").unwrap();
        let built = Command::new("sh").args(["-ec", BUILD]).current_dir(dir.path()).output();
        succeeded("packing nginx and PostgreSQL", &built.unwrap());
        let unshare = "unshare --map-auto --map-root-user --mount --ipc";
        let machine = Self { dir, memory, is_root, unshare };
        machine.install(std::env::var_os("QUORATE_OCI_FROM").as_ref().map(Path::new));
        Some(machine)
    }

    /// Replaces the program's file, as a package does.
    fn install(&self, other: Option<&Path>) {
        let program = other.unwrap_or(Path::new(env!("CARGO_BIN_EXE_mini-kube")));
        let copied =
            Command::new("install").arg(program).arg(self.dir.path().join("mini-kube")).output();
        succeeded("install", &copied.unwrap());
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new("env");
        if !self.is_root {
            command.args(["unshare", "--mount", "sh", "-ec", WITHOUT_ROOT, "sh"]);
            command.args(self.unshare.split_whitespace());
        }
        command.arg("./mini-kube").args(line.split_whitespace());
        command.arg("--data-dir").arg(self.dir.path().join("data"));
        command
            .current_dir(self.dir.path())
            .env("QUORATE_MEMORY_DIR", self.memory.path())
            .env("HOME", self.dir.path());
        command
    }

    fn start(&self, options: &str) -> MiniKube {
        self.dir.spawn(&mut self.command(&format!("dev --port 0 --tls {options}")))
    }

    /// Starts a cluster with both servers, and writes to the database.
    fn deploy(&self, options: &str) -> MiniKube {
        let cluster = self.start(&format!("--oci --image-archives archives {options}"));
        cluster.ok("run web --image localhost/debian:1 --port 8080", "");
        cluster.ok("expose pod web --port 8081 --target-port 8080", "");
        cluster.ok("create -f -", DATABASE);
        cluster.ok("wait --for condition=Ready --timeout 120s pod/web pod/db", "");
        let address = cluster.ok("get service web -o jsonpath={.spec.clusterIP}", "");
        until("nginx answers", || {
            http_get((address.trim(), 8081), "/").is_ok_and(|it| it.ends_with("served"))
        });
        until("nginx logs", || cluster.ok("logs web", "").contains("GET /"));
        cluster.ok(SQL, "create table starts as select pg_postmaster_start_time() as first;");
        cluster
    }

    /// Starts the cluster again, and expects the same database process with the same data.
    fn restart(&self, options: &str) -> MiniKube {
        let cluster = self.start(options);
        until("the agent has adopted it", || cluster.run(SQL, "").status.success());
        let same = cluster.ok(SQL, "select first = pg_postmaster_start_time() from starts;");
        assert_eq!(same.trim(), "t");
        cluster
    }

    fn uninstall(&self) -> String {
        succeeded("uninstall", &self.command("uninstall --delete-data").output().unwrap())
    }
}

#[test]
fn nginx_serves_and_postgresql_outlives_its_agent() {
    let Some((machine, runc)) = Machine::new(true).zip(installed("runc")) else { return };
    let cluster = machine.deploy(&format!("--oci-runtime=second={}", runc.display()));
    cluster.ok("create -f -", OWN_USERS);
    cluster.ok("wait --for condition=Ready --timeout 120s pod/tenant", "");
    let script = ": </var/run/secrets/kubernetes.io/serviceaccount/token; read _ _ ids </proc/self/uid_map; echo $ids";
    assert_eq!(cluster.ok("exec -i tenant -- sh -e", script).trim(), "65536");
    let in_terminal = |program: &str, typed: &str| {
        let line = format!("{} exec -it web -- {program}", machine.dir.kubectl.display());
        finish(
            cluster.command(Path::new("script")).args(["-qec", &line, "/dev/null"]),
            typed.as_bytes(),
        )
    };
    assert_eq!(in_terminal("sh", "test -t 0 && exit 7\n").status.code(), Some(7));
    let missing = in_terminal("bash", "");
    assert!(String::from_utf8_lossy(&missing.stdout).contains("not found"), "{missing:?}");

    // This sends SIGKILL.
    drop(cluster);
    machine.restart("--oci").stop();
    machine.install(None);
    let cluster = machine.restart("");
    cluster.ok("create -f -", &OWN_USERS.replace("second", "runc").replace("tenant", "usual"));
    cluster.ok("wait --for condition=Ready --timeout 120s pod/usual", "");
    cluster.stop();
    machine.restart("--disable-oci").stop();
    assert!(machine.uninstall().contains("stopped 4 pods"));
}

#[test]
fn both_run_without_root() {
    let Some(machine) = Machine::new(false) else { return };
    let cluster = machine.deploy("");
    let script = "read _ outside _ </proc/self/uid_map; echo $outside";
    assert_ne!(cluster.ok("exec -i web -- sh -e", script).trim(), "0");
    drop(cluster);
    machine.restart("").stop();
    assert!(machine.uninstall().contains("stopped 2 pods"));
}

#[test]
fn rootless_containers_listen_on_the_same_port() {
    let Some(machine) = Machine::new(false) else { return };
    let machine = Machine { unshare: "", ..machine };
    let cluster = machine.start("--rootless --oci --image-archives archives");
    let serve = |cluster: &MiniKube, name: &str| {
        cluster.ok(&format!("run {name} --image localhost/debian:1"), "");
        cluster.ok(&format!("wait --for condition=Ready --timeout 120s pod/{name}"), "");
        let get = format!("get --raw /api/v1/namespaces/default/pods/{name}:8080/proxy/");
        until("nginx answers", || cluster.run(&get, "").stdout == b"served");
        until("this one logs", || cluster.ok(&format!("logs {name}"), "").contains("GET /"));
    };
    serve(&cluster, "a");
    drop(cluster);
    serve(&machine.start("--oci --image-archives archives"), "b");
    assert!(machine.uninstall().contains("stopped 2 pods"));
}

#[test]
fn a_node_answers_its_clients_as_a_kubelet_does() {
    let Some(python) = python_with("kubernetes") else { return };
    let Some(machine) = Machine::new(true) else { return };
    let dir = machine.dir.path().display();
    let mut command = machine.command(&format!("dev --port 0 --tls --oci --image-archives archives --agents 1 --pod-networks --pod-logs-dir {dir}/log/pods --kubelet-dir none"
    ));
    command.env("PATH", format!("{dir}:{}", std::env::var("PATH").unwrap()));
    let cluster = machine.dir.spawn(&mut command);
    let checks = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/node_clients.py");
    let mut script = cluster.command(&python);
    let output = finish(script.arg("-B").arg(checks).current_dir(machine.dir.path()), b"");
    cluster.stop();
    machine.uninstall();
    succeeded("node_clients.py", &output);
}
