//! WebAssembly guests in workers, whose NetworkPolicies are up to the kernel.

use super::machine::with_machine;
use super::policies::POLICIES;
use crate::guests::build_shop;
use quorate::wasm::WasmWorkers;
use quorate_test_support::{built, until};
use std::io::{self, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::os::unix::fs::symlink;
use std::time::Duration;

const POD: &str = "
apiVersion: v1
kind: Pod
metadata: {name: NAME, labels: {app: NAME}}
spec:
  runtimeClassName: wasm
  terminationGracePeriodSeconds: 1
  containers: [{name: main, image: 'file://GUEST', ports: [{containerPort: 8080}]}]
";

/// Whether one guest gets a response from another. Policies drop packets, so silence means no.
fn reaches(from: Ipv4Addr, to: Ipv4Addr) -> bool {
    let ask = || -> io::Result<String> {
        let mut stream = TcpStream::connect((from, 8080))?;
        stream.set_read_timeout(Some(Duration::from_secs(1)))?;
        write!(stream, "GET /g/{to}:8080 HTTP/1.0\r\nhost: shop\r\n\r\n")?;
        io::read_to_string(stream)
    };
    ask().is_ok_and(|answer| answer.ends_with("reached"))
}

#[test]
fn guests_in_workers_connect_as_policies_say() {
    let Some(worker) = built("quorate-wasm-worker") else { return };
    // Nodes look for it beside this program. An earlier run may have left the link.
    let _ = symlink(worker, WasmWorkers::default_program());
    let dir = tempfile::tempdir().unwrap();
    let Some(guest) = build_shop(dir.path()) else { return };
    with_machine(&[], move |machine| {
        machine.run(machine.builder().nodes(quorate::NodeConfig::wasm_workers), |cluster| {
            let [web, friend, closed] = ["web", "friend", "closed"].map(|name| {
                let pod = POD.replace("NAME", name).replace("GUEST", &guest.display().to_string());
                cluster.apply(&pod);
                cluster.pod_ip(name)
            });
            until("all may connect", || {
                reaches(closed, friend) && reaches(web, friend) && reaches(closed, web)
            });

            cluster.apply(POLICIES);
            until("the closed pod reaches nobody", || !reaches(closed, friend));
            until("the others go on", || reaches(friend, web) && reaches(web, friend));
            assert!(!reaches(closed, friend));
        });
    });
}
