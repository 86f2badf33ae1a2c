//! Two machines set up by hand: `mini-kube` on each of them, `kubectl`, and nothing else.

use super::cluster::{PYTHON, SERVE, answers, pod};
use super::machine::{Host, run, until};
use super::shim::with_shim;
use super::two_machines::link;
use quorate_test_support::built;
use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader};
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, Sender, channel};

const KUBECTL: &str = "/usr/bin/kubectl";
const NEAR: Ipv4Addr = Ipv4Addr::new(192, 168, 80, 1);
const FAR: Ipv4Addr = Ipv4Addr::new(192, 168, 80, 2);
/// One pod for each machine.
const PODS: [&str; 2] = ["a", "b"];

const SERVICE: &str = "
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}
---
";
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

/// A process that is killed when this value is dropped.
struct Program(Child);

impl Drop for Program {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The second machine. It receives the URL of the API first, and then the address of the Service.
fn second(program: &Path, token: &Path, told: &Receiver<String>, heard: &Sender<()>) {
    let server = told.recv().unwrap();
    run(&format!("ip address add {FAR}/24 dev near"));
    run("ip link set near up");
    let mut agent = Command::new(program);
    agent.args(["agent", "--server", &server, "--token-file"]).arg(token);
    agent.args(["--name", "far", "--address", &FAR.to_string()]);
    // The agent keeps its data in its working directory.
    agent.current_dir(token.parent().unwrap().parent().unwrap()).stdout(Stdio::null());
    let _agent = Program(agent.spawn().unwrap());
    let service = told.recv().unwrap();
    answers(service.parse().unwrap(), &PODS.into());
    heard.send(()).unwrap();
    // Wait until its pods are deleted.
    let _ = told.recv();
}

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
    with_shim(&[PYTHON, KUBECTL], move |_| {
        let temporary = tempfile::tempdir().unwrap();
        let dir = temporary.path();
        let (data, (tell, told), (hear, heard)) = (dir.join("data"), channel(), channel());
        let (there, token) = (program.clone(), data.join("join-token"));
        let far = Host::run(move || second(&there, &token, &told, &hear)).unwrap();
        link(&far, NEAR);

        let mut server = Command::new(&program);
        server.args(["dev", "--tls", "--listen", &format!("{NEAR}:6443")]);
        server.args(["--node-address", &NEAR.to_string(), "--data-dir"]).arg(&data);
        let mut server = Program(server.stdout(Stdio::piped()).spawn().unwrap());
        let mut lines = BufReader::new(server.0.stdout.take().unwrap()).lines();
        let url = lines.find_map(|line| {
            let line = line.unwrap();
            Some(line.strip_prefix("mini-kube serves ")?.split(' ').next()?.to_owned())
        });
        tell.send(url.expect("it says where it serves")).unwrap();

        let ask = |line: &str| kubectl(dir, line);
        until("the second machine has joined", || ask("get node far").is_ok());
        ask("wait node far --for=condition=Ready --timeout=60s").unwrap();
        let nodes = PODS.iter().zip(["node-1", "far"]);
        let pods = nodes.map(|(name, node)| pod(name, node, "web", SERVE, &[] as &[&str]));
        let web = format!("{SERVICE}{}", pods.collect::<String>());
        let folder = dir.join("web");
        fs::create_dir(&folder).unwrap();
        for (name, text) in [("a", &*web), ("b", INGRESS), ("c", POLICY)] {
            fs::write(folder.join(name).with_extension("yaml"), text).unwrap();
        }
        ask(&format!("apply -f {}", folder.display())).unwrap();
        let address = ask("get service web -o jsonpath={.spec.clusterIP}").unwrap();
        let service = format!("{address}:80");
        answers(service.parse().unwrap(), &BTreeSet::from(PODS));
        tell.send(service).unwrap();
        heard.recv().expect("the second machine reaches both, too");
        ask("delete pods --all --timeout=60s").unwrap();
        drop(tell);
        far.ended();
    });
}
