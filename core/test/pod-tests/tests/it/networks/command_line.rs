//! Two machines set up by hand: `mini-kube` on each of them, `kubectl`, and nothing else.

use super::cluster::{PYTHON, answers, service, web_server};
use super::machine::with_machine;
use super::two_machines::{FAR, NEAR, far_machine};
use quorate_test_support::netns::inside;
use quorate_test_support::process::Process;
use quorate_test_support::{built, until};
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

const KUBECTL: &str = "/usr/bin/kubectl";
/// One pod for each machine.
const PODS: [&str; 2] = ["a", "b"];

const INGRESS: &str = "
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: own}
spec: {controller: quorate.dev/ingress}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec: {ingressClassName: own, defaultBackend: {service: {name: web, port: {number: 80}}}}
";
const POLICY: &str = "
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: open}
spec: {podSelector: {}, policyTypes: [Ingress], ingress: [{}]}
";

/// The output of kubectl; the error contains what it prints to stderr.
fn kubectl(dir: &Path, line: &str) -> Result<String, String> {
    let mut command = Command::new(KUBECTL);
    command.env("KUBECONFIG", dir.join("data/kubeconfig")).env("HOME", dir);
    let output = command.args(line.split_whitespace()).output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

#[test]
fn a_second_machine_joins_with_a_token_a_name_and_an_address() {
    let Some(program) = built("mini-kube") else { return };
    with_machine(&[PYTHON, KUBECTL], move |machine| {
        let (dir, far) = (machine.dir.path(), far_machine());
        let data = dir.join("data");

        let mut server = Command::new(&program);
        server.args(["dev", "--tls", "--listen", &format!("{NEAR}:6443")]);
        server.args(["--node-address", &NEAR.to_string(), "--data-dir"]).arg(&data);
        let mut server = Process::spawn(server.stdout(Stdio::piped()));
        let mut lines = server.lines();
        let url = lines.find_map(|line| {
            Some(line.strip_prefix("mini-kube serves ")?.split(' ').next()?.to_owned())
        });
        let mut agent = Command::new(&program);
        agent.args(["agent", "--server", &url.expect("it says where it serves"), "--token-file"]);
        agent.arg(data.join("join-token")).args(["--name", "far", "--address", &FAR.to_string()]);
        // The agent keeps its data in its working directory.
        let _agent = inside(&far, || Process::spawn(agent.current_dir(dir).stdout(Stdio::null())));

        let ask = |line: &str| kubectl(dir, line);
        until("the second machine has joined", || ask("get node far").is_ok());
        ask("wait node far --for=condition=Ready --timeout=60s").unwrap();
        let web = service("web") + &web_server(PODS[0], "node-1") + &web_server(PODS[1], "far");
        let folder = dir.join("web");
        fs::create_dir(&folder).unwrap();
        for (name, text) in [("a", &*web), ("b", INGRESS), ("c", POLICY)] {
            fs::write(folder.join(name).with_extension("yaml"), text).unwrap();
        }
        ask(&format!("apply -f {}", folder.display())).unwrap();
        let address = ask("get service web -o jsonpath={.spec.clusterIP}").unwrap();
        let service = format!("{address}:80");
        answers(service.parse().unwrap(), &PODS);
        inside(&far, || answers(service.parse().unwrap(), &PODS));
        ask("delete pods --all --timeout=60s").unwrap();
    });
}
