//! The quickstart's manifests on the other executors. Only the runtime class, the image and the
//! grace period differ.

use super::harness::{Form, MiniKube, TestDir, http_get, succeeded};
use quorate_test_support::{Need, installed, require, until};
use std::path::{Path, PathBuf};
use std::process::Command;

pub(crate) const MANIFESTS: [&str; 3] = [
    include_str!("../../../quickstart/manifests/01-namespace.yaml"),
    include_str!("../../../quickstart/manifests/02-config.yaml"),
    include_str!("../../../quickstart/manifests/03-hello.yaml"),
];

/// A WebAssembly component that responds to requests, in text format.
const SERVICE: &str = include_str!("../../../../executors/wasm/tests/it/service.wat");
/// The greeting of the quickstart's program according to its manifests.
const GREETING: &str = "Hello from a cluster inside one process";
/// The socket of Docker Engine.
const ENGINE: &str = "/var/run/docker.sock";

/// Runs the manifests with another runtime class, or with none, and another image, and sends requests to the Service. The
/// grace period is short, because a program without a handler for SIGTERM ignores it if it is the
/// first process of a container.
fn quickstart(kube: &MiniKube, class: &str, image: &str, greeting: &str) {
    let (class, image) = (format!("runtimeClassName: {class}"), format!("image: {image}"));
    for manifest in MANIFESTS {
        let manifest = manifest.replace("runtimeClassName: process", &class);
        let manifest = manifest.replace("GracePeriodSeconds: 10", "GracePeriodSeconds: 1");
        kube.ok("-n quickstart apply -f -", &manifest.replace("image: hello:1.0", &image));
    }
    kube.ok("-n quickstart rollout status deployment/hello --timeout 120s", "");
    let address = kube.ok("-n quickstart get service hello -o jsonpath={.spec.clusterIP}", "");
    // The proxy learns of ready pods slightly later than other clients.
    until("a pod answers", || http_get((&*address, 8080), "/"));
    for _ in 0..20 {
        // The proxy may choose a pod of the previous rollout that is still terminating.
        let answer = until("pods go on answering", || http_get((&*address, 8080), "/"));
        assert!(answer.starts_with("HTTP/1.1 200 OK") && answer.contains(greeting), "{answer}");
    }
}

/// The quickstart's program in its smallest form, built directly with the compiler; `None` if the
/// compiler does not support these options.
fn hello(dir: &Path, how: &[&str]) -> Option<PathBuf> {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../wasm/hello.rs");
    let built = dir.join("hello");
    let mut rustc = Command::new("rustc");
    rustc.args(["--edition", "2024", "-O", "-o"]).args([&built, &source]).args(how);
    rustc.output().is_ok_and(|output| output.status.success()).then_some(built)
}

#[test]
fn the_quickstart_runs_as_webassembly() {
    let Some(dir) = TestDir::new() else { return };
    let service = dir.path().join("service.wasm");
    std::fs::write(&service, wat::parse_str(SERVICE).unwrap()).unwrap();
    let kube = dir.cluster();
    quickstart(&kube, "wasm", &format!("file://{}", service.display()), "hello from wasm");
    let hello = hello(dir.path(), &["--target", "wasm32-wasip2"]);
    let Some(hello) = require(Need::Platform("the Rust target wasm32-wasip2"), hello) else {
        return;
    };
    quickstart(&kube, "wasm", &format!("file://{}", hello.display()), GREETING);
}

/// An image that only contains a program. It is removed when this value is dropped.
struct Image(String);

impl Drop for Image {
    fn drop(&mut self) {
        let _ = Command::new("docker").args(["image", "rm", "--force", &self.0]).output();
    }
}

impl Image {
    fn of(program: &Path) -> Self {
        let image = Self(format!("quorate-hello-{}:1.0", std::process::id()));
        let (dir, name) = (program.parent().unwrap(), program.file_name().unwrap());
        let tar = Command::new("tar").arg("-C").arg(dir).arg("-c").arg(name).output().unwrap();
        let mut docker = Command::new("docker");
        let change = format!("ENTRYPOINT [\"/{}\"]", name.display());
        docker.args(["import", "--change", &change, "-", &image.0]);
        succeeded("docker import", &super::harness::finish(&mut docker, &tar.stdout));
        image
    }
}

#[test]
fn the_quickstart_runs_in_containers() {
    let (Some(dir), Some(docker)) = (TestDir::new(), installed("docker")) else { return };
    let answers = Command::new(docker).arg("info").output().unwrap().status.success();
    let Some(()) = require(Need::Peer("Docker Engine"), answers) else { return };
    let hello = hello(dir.path(), &["-C", "target-feature=+crt-static"]);
    let Some(hello) = require(Need::Platform("static linking"), hello) else { return };
    let image = Image::of(&hello);
    let kube = dir.form(Form::Agent, &format!("--docker {ENGINE}"));
    quickstart(&kube, "null", &image.0, GREETING);
    let classes = "-n quickstart get pods -o jsonpath={.items[0].spec.runtimeClassName}";
    assert_eq!(kube.ok(classes, ""), "docker");
    kube.ok("delete namespace quickstart --timeout 120s", "");
}

#[test]
fn a_node_that_uses_the_api_runs_a_pod_with_the_handler_of_its_class() {
    let Some(dir) = TestDir::isolated() else { return };
    let kube = dir.server("data", "--advertise 127.0.0.1");
    let manifest = r#"---
{apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: native}, handler: process}
---
apiVersion: v1
kind: Pod
metadata: {name: once}
spec: {runtimeClassName: native, restartPolicy: Never, containers: [{name: main, image: "file:///bin/true"}]}
"#;
    kube.ok("apply -f -", manifest);
    kube.ok("wait pod/once --for jsonpath={.status.phase}=Succeeded --timeout 120s", "");
}
