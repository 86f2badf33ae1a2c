//! The logins of a node reach a registry, whichever executor pulls.

use super::harness::{TestDir, program};
use quorate_test_support::{installed, until};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::mpsc;

const PROVIDERS: &str = "
apiVersion: kubelet.config.k8s.io/v1
kind: CredentialProviderConfig
providers:
- {name: 'false', apiVersion: credentialprovider.kubelet.k8s.io/v1, matchImages: ['127.0.0.1:5000'], defaultCacheDuration: 1h}
- name: echo
  apiVersion: credentialprovider.kubelet.k8s.io/v1
  matchImages: ['127.0.0.1:5000/provided']
  defaultCacheDuration: 1h
  args: ['RESPONSE']
";
const RESPONSE: &str = r#"{"apiVersion": "credentialprovider.kubelet.k8s.io/v1", "kind": "CredentialProviderResponse",
    "cacheKeyType": "Registry", "auth": {"127.0.0.1:5000": {"username": "u", "password": "p"}}}"#;

/// Starts an empty registry, which reports the requests with the right login.
fn registry() -> mpsc::Receiver<String> {
    let (listener, (sender, accepted)) =
        (TcpListener::bind("127.0.0.1:5000").unwrap(), mpsc::channel());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: String = lines.take_while(|line| !line.is_empty()).collect();
            let status =
                if head.contains("Basic dTpw") && sender.send(head).is_ok() { 404 } else { 401 };
            let headers =
                "www-authenticate: Basic realm=\"test\"\r\nconnection: close\r\ncontent-length: 0";
            // The node may have been stopped.
            let _ = write!(stream, "HTTP/1.1 {status} -\r\n{headers}\r\n\r\n");
        }
    });
    accepted
}

#[test]
fn logins_come_from_credential_providers_and_from_the_kubelets_directory() {
    let Some(dir) = installed("runc").and_then(|_| TestDir::isolated()) else { return };
    let accepted = registry();
    fs::write(dir.path().join("providers.yaml"), PROVIDERS.replace("RESPONSE", RESPONSE)).unwrap();
    let config = r#"{"auths": {"127.0.0.1:5000/filed": {"auth": "dTpw"}}}"#;
    fs::write(dir.path().join("config.json"), config).unwrap();
    let line = "dev --port 0 --oci --kubelet-dir . --pod-logs-dir none --image-credential-provider-bin-dir /bin \
                --image-credential-provider-config providers.yaml --data-dir";
    let cluster = dir.spawn(program(line).arg(dir.path().join("data")).current_dir(dir.path()));
    for (class, source) in
        [("oci", "filed"), ("oci", "provided"), ("process", "provided"), ("wasm", "provided")]
    {
        let (name, scheme) =
            (format!("{source}-{class}"), if class == "oci" { "" } else { "oci://" });
        let image = format!("{scheme}127.0.0.1:5000/{name}@sha256:{}", "0".repeat(64));
        let spec = format!(
            "{{runtimeClassName: {class}, containers: [{{name: main, image: '{image}'}}]}}"
        );
        cluster.ok(
            "create -f -",
            &format!("apiVersion: v1\nkind: Pod\nmetadata: {{name: {name}}}\nspec: {spec}"),
        );
        until(&format!("{name} logs in"), || accepted.try_iter().any(|head| head.contains(&name)));
    }
    until("an event names the provider that fails", || {
        cluster.ok("get events", "").contains("credential provider false")
    });
    cluster.ok("delete pods --all", "");
    cluster.stop();
}
