//! Secrets do not appear in plain text on the disk or in logs.

use super::harness::{MiniKube, TestDir, below, failed, image, mini_kube, ok};
use quorate_test_support::netns::own_network;
use quorate_test_support::process::kill_all;
use quorate_test_support::until;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

/// In plain text, and in the encoding with which Secrets are stored.
const SECRET: &str = "open-sesame-7421";
const ENCODED: &str = "b3Blbi1zZXNhbWUtNzQyMQ==";

/// The files below a directory that contain a text.
fn holding(root: &Path, text: &str) -> Vec<PathBuf> {
    let holds = |bytes: Vec<u8>| bytes.windows(text.len()).any(|part| part == text.as_bytes());
    below(root)
        .into_iter()
        .filter(|path| !path.is_dir() && holds(fs::read(path).unwrap()))
        .collect()
}

/// Writes an encryption configuration with these keys, in this order.
fn configure(dir: &Path, keys: &[(&str, char)]) -> String {
    let key = |(name, letter): &(&str, char)| {
        format!("            - {{ name: {name}, secret: {}= }}\n", letter.to_string().repeat(43))
    };
    let keys: String = keys.iter().map(key).collect();
    let config = format!(
        "apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\nresources:\n  \
         - resources: [secrets]\n    providers:\n      - aesgcm:\n          keys:\n{keys}      - identity: {{}}\n"
    );
    let path = dir.join("encryption.yaml");
    fs::write(&path, config).unwrap();
    path.to_str().unwrap().to_owned()
}

#[test]
fn secrets_are_encrypted_at_rest_and_keys_rotate() {
    let Some(dir) = TestDir::new() else { return };
    let data = dir.path().join("data");
    let read = |kube: &MiniKube, field: &str| {
        kube.ok(&format!("get secret door -o jsonpath={{{field}}}"), "")
    };

    // This Secret exists before the configuration does, and is encrypted as soon as there is one.
    let kube = dir.dev("--tls --agents 0");
    kube.ok("create secret generic old --from-literal key=old", "");
    let before = kube.ok("get secret old -o jsonpath={.metadata.resourceVersion}", "");
    kube.stop();
    let file = configure(dir.path(), &[("one", 'A')]);
    let encrypted = format!("--tls --agents 0 --encryption-provider-config {file}");
    let kube = dir.dev(&encrypted);
    kube.ok(&format!("create secret generic door --from-literal key={SECRET}"), "");
    kube.ok("create configmap open --from-literal key=everybody-may-read-this", "");
    until("the old secret is encrypted", || {
        kube.ok("get secret old -o jsonpath={.metadata.resourceVersion}", "") != before
    });
    assert_eq!(read(&kube, ".data.key"), ENCODED);
    let backup = dir.path().join("data/backup");
    ok(&format!("store backup {} --data-dir {}", backup.display(), data.display()));
    let before = read(&kube, ".metadata.resourceVersion");
    kube.stop();
    assert!(!holding(&data, "everybody-may-read-this").is_empty(), "this finds what is there");
    for secret in [SECRET, ENCODED] {
        assert_eq!(holding(&data, secret), Vec::<PathBuf>::new());
    }

    let refused =
        mini_kube(&format!("dev --port 0 --tls --agents 0 --data-dir {}", data.display()));
    failed(&refused, "the store holds encrypted values");

    configure(dir.path(), &[("two", 'E'), ("one", 'A')]);
    let log = dir.path().join("log");
    let kube = dir.spawn(dir.dev_command(&encrypted).stderr(File::create(&log).unwrap()));
    assert_eq!(read(&kube, ".data.key"), ENCODED);
    // The log says when the first key may go.
    until("all are re-encrypted", || {
        fs::read_to_string(&log).unwrap().contains("re-encrypted stored values")
    });
    assert_ne!(read(&kube, ".metadata.resourceVersion"), before);
    kube.stop();
    configure(dir.path(), &[("two", 'E')]);
    let kube = dir.dev(&encrypted);
    assert_eq!(read(&kube, ".data.key"), ENCODED, "the first key is not needed any more");
}

const POLICY: &str = "
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
  - level: None
    verbs: [get, list, watch]
  - level: RequestResponse
    omitManagedFields: true
";

#[test]
fn the_audit_log_records_users_and_verbs_but_no_secret() {
    let Some(dir) = TestDir::new() else { return };
    let (policy, log) = (dir.path().join("policy.yaml"), dir.path().join("audit.log"));
    // As saved by an editor on Windows.
    fs::write(&policy, format!("\u{feff}{}", POLICY.replace('\n', "\r\n"))).unwrap();
    let [policy, path] = [&policy, &log].map(|path| path.to_str().unwrap());
    let audit = format!("--audit-policy-file {policy} --audit-log-path {path}");
    let kube = dir.dev(&format!("--tls --agents 0 {audit}"));
    kube.ok(&format!("create secret generic door --from-literal key={SECRET}"), "");
    kube.ok(
        "create configmap open --from-literal key=seen --as alice --as-group system:masters",
        "",
    );
    kube.ok("create token default", "");
    assert!(!kube.run("delete secret door --as bob", "").status.success());

    let written = fs::read_to_string(&log).unwrap();
    assert!(!written.contains(SECRET) && !written.contains(ENCODED) && !written.contains("eyJ"));
    let events: Vec<serde_json::Value> =
        written.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let event = |verb: &str, resource: &str| {
        let fits = |event: &&serde_json::Value| {
            event["verb"] == verb && event["objectRef"]["resource"] == resource
        };
        events.iter().find(fits).unwrap_or_else(|| panic!("{verb} {resource}: {written}"))
    };
    let secret = event("create", "secrets");
    assert_eq!(
        (&secret["level"], &secret["responseStatus"]["code"]),
        (&"Metadata".into(), &201.into())
    );
    assert_eq!(secret["user"]["username"], "system:admin");
    assert_eq!(secret["sourceIPs"][0], "127.0.0.1");
    let map = event("create", "configmaps");
    assert_eq!(map["impersonatedUser"]["username"], "alice");
    assert_eq!(map["requestObject"]["data"]["key"], "seen");
    assert_eq!(map["responseObject"]["metadata"]["name"], "open");
    let refused = event("delete", "secrets");
    assert_eq!(refused["annotations"]["authorization.k8s.io/decision"], "forbid");
    assert_eq!(refused["responseStatus"]["code"], 403);
}

/// A pod with one key of the Secret in an environment variable, and all keys in files.
fn pod(name: &str, image: &str, key: &str) -> String {
    format!(
        r#"---
apiVersion: v1
kind: Pod
metadata: {{name: {name}}}
spec:
  terminationGracePeriodSeconds: 0
  volumes: [{{name: door, secret: {{secretName: door}}}}]
  containers:
    - name: main
      image: {image}
      args: ["-c", "exec sleep 100000"]
      env: [{{name: KEY, valueFrom: {{secretKeyRef: {{name: door, key: {key}}}}}}}]
      volumeMounts: [{{name: door, mountPath: /door}}]
"#
    )
}

#[test]
fn trace_logs_contain_no_secret() {
    let Some(dir) = TestDir::new() else { return };
    let log = dir.path().join("log");
    image(dir.path(), "sh", Path::new("/bin/sh"));
    let mut dev = dir.dev_command("--tls");
    let kube = dir.spawn(dev.env("RUST_LOG", "quorate=trace").stderr(File::create(&log).unwrap()));
    kube.ok(&format!("create secret generic door --from-literal key={SECRET}"), "");
    // One pod runs, one has no image, and one refers to a missing key of the Secret.
    let pods = [pod("runs", "sh", "key"), pod("pulls", "none", "key"), pod("misses", "sh", "none")];
    kube.ok("apply -f -", &pods.concat());
    kube.ok("wait pod/runs --for=condition=Ready --timeout=60s", "");
    kube.ok("exec runs -- /bin/true", "");
    for pod in ["pulls", "misses"] {
        let reason = format!(
            "get pod {pod} -o jsonpath={{.status.containerStatuses[0].state.waiting.message}}"
        );
        until("the pod says why it waits", || !kube.run(&reason, "").stdout.is_empty());
    }
    assert!(!kube.run("get secret none", "").status.success());
    drop(kube);
    kill_all(dir.path());

    let log = fs::read_to_string(&log).unwrap();
    assert!(log.contains("request failed"), "this finds what is there");
    for secret in [SECRET, ENCODED] {
        let told = log.lines().find(|line| line.contains(secret));
        assert_eq!(told, None);
    }
}

#[test]
fn a_server_with_keys_cannot_join_a_cluster_without() {
    let Some(dir) = TestDir::new() else { return };
    own_network();
    let hosts = quorate_seams::unused_loopback(6).unwrap();
    let options = |host| format!("--disable-agent --advertise {host} --listen {host}");
    let first = dir.server("a", &options(hosts[0]));
    let (at, keys) = (dir.path().display(), configure(dir.path(), &[("one", 'A')]));
    let join = format!(
        "{} --name b --join https://{} --token-file {at}/a/server-token",
        options(hosts[3]),
        hosts[0]
    );
    let refused =
        mini_kube(&format!("server --data-dir {at}/b {join} --encryption-provider-config {keys}"));
    failed(&refused, "does not encrypt");
    first.ok("create secret generic s --from-literal a=b", "");
    dir.server("b", &join).ok("get secret s", "");
}
