//! Cluster administration with only the command line: lost members, backups and leaders.

use super::harness::{TestDir, client, failed, finish, mini_kube, ok, succeeded, text};
use super::processes::{NAMES, Program, World};
use quorate_test_support::{installed, until};
use std::fs;
use std::path::Path;

/// Asks a server until it lists a member with a matching name and role. Returns the name.
fn until_listed(dir: &Path, fits: impl Fn(&str, &str) -> bool) -> String {
    let list = format!("member list --data-dir {}", dir.display());
    until("the member is listed", || {
        text(&mini_kube(&list).stdout).lines().skip(1).find_map(|line| {
            let columns: Vec<&str> = line.split_whitespace().collect();
            let [_, name, _, role, ..] = columns[..] else { return None };
            fits(name, role).then(|| name.to_owned())
        })
    })
}

/// Whether a member with this role can vote.
fn votes(role: &str) -> bool {
    ["leader", "voter"].contains(&role)
}

#[test]
fn member_replace_recovers_a_server_that_lost_its_disk() {
    let Some(mut world) = World::start(3, 0) else { return };
    world.kubectl(0, "create configmap before --from-literal=at=1", "");
    let [a, c] = ["a", "c"].map(|name| world.root.path().join(name));
    until_listed(&a, |name, role| name == "c" && votes(role));

    let lost = |world: &mut World| {
        world.servers[2].kill();
        fs::remove_dir_all(&c).unwrap();
    };
    lost(&mut world);
    world.servers[2].restart().fails("its data directory was emptied");
    lost(&mut world);

    // The lost member may have been the leader.
    until_listed(&a, |name, role| name != "c" && role == "leader");
    ok(&format!("member replace c --data-dir {}", a.display()));
    world.servers[2].restart_with("--join").ready();
    // The other servers may still list the lost member under that name.
    until_listed(&c, |name, role| name == "c" && votes(role));
    world.kubectl(2, "create configmap after --from-literal=at=2", "");
    // It can be restarted like any other member, and counts towards the majority.
    world.servers[2].kill();
    world.servers[2].restart().ready();
    until_listed(&c, |_, role| role == "leader");
    world.servers[0].kill();
    until_listed(&c, |name, role| name != "a" && role == "leader");
    assert_eq!(world.kubectl(2, "get configmap before after -o name", "").lines().count(), 2);
}

#[test]
fn an_online_backup_restores_to_a_new_cluster() {
    let Some(dir) = TestDir::new() else { return };
    let Some(world) = World::start(3, 0) else { return };
    world.kubectl(1, "create configmap kept --from-literal=at=1", "");
    let [a, b] = ["a", "b"].map(|name| world.root.path().join(name));
    let file = dir.path().join("backup");
    ok(&format!("store backup {} --data-dir {}", file.display(), a.display()));
    let again = mini_kube(&format!("store backup {} --data-dir {}", file.display(), b.display()));
    failed(&again, "exists");

    ok(&format!("store compact --data-dir {}", b.display()));
    let status = ok(&format!("store status --data-dir {}", b.display()));
    assert!(status.lines().count() == 2 && status.contains("false"), "{status}");
    assert!(ok(&format!("store verify --data-dir {}", a.display())).contains("the same"));

    let data = dir.path().join("data");
    ok(&format!("restore {} dev --data-dir {}", file.display(), data.display()));
    let kube = dir.dev("--agents 0");
    assert_eq!(kube.ok("get configmap kept -o jsonpath={.data.at}", ""), "1");
    let restore = format!("restore {} dev --data-dir {}", file.display(), data.display());
    failed(&mini_kube(&format!("{restore} --in-place")), "is in use");
    kube.stop();
    failed(&mini_kube(&restore), "not used yet");
}

#[test]
fn leadership_is_transferred_and_the_old_leader_removed() {
    let Some(mut world) = World::start(3, 0) else { return };
    let root = world.root.path().to_owned();
    let first = until_listed(&root.join("a"), |_, role| role == "leader");
    let at = NAMES.iter().position(|name| *name == first).unwrap();
    let (next, third) = (NAMES[(at + 1) % 3], NAMES[(at + 2) % 3]);
    let at_server = |name: &str| format!("--data-dir {}", root.join(name).display());

    until_listed(&root.join(third), |name, role| name == first && role == "leader");
    let refused = mini_kube(&format!("member move-leader {next} {}", at_server(third)));
    failed(&refused, "is not the leader");
    ok(&format!("member move-leader {next} {}", at_server(&first)));
    until_listed(&root.join(third), |name, role| name == next && role == "leader");

    ok(&format!("member remove {first} {}", at_server(next)));
    world.servers[at].ended();
    let log = world.servers[at].log();
    assert!(log.contains("was removed from its cluster"), "{log}");
    let members = ok(&format!("member list {}", at_server(next)));
    assert_eq!(members.lines().skip(1).count(), 2, "{members}");
    let is_measured = |row: &str| row.contains(" healthy ") && row.ends_with("ms");
    until("a round trip is listed", || {
        ok(&format!("member list {}", at_server(next))).lines().any(is_measured)
    });
}

#[test]
fn force_new_cluster_recovers_from_quorum_loss() {
    let Some(mut world) = World::start(3, 0) else { return };
    world.kubectl(0, "create configmap kept --from-literal=at=1", "");
    // This server has all committed entries, because it responds to a consistent read.
    world.kubectl(0, "get configmap kept", "");
    let [a, b, c] = ["a", "b", "c"].map(|name| world.root.path().join(name));
    world.servers[2].kill();
    let list = format!("member list --data-dir {}", a.display());
    let warning = format!("{} does not answer", world.peer(2));
    until("the list warns of the lost server", || {
        text(&mini_kube(&list).stderr).contains(&warning)
    });
    world.servers[..2].iter_mut().for_each(Program::kill);
    ok(&world.servers[0].line.replacen("server", "force-new-cluster", 1));
    world.servers[0].restart().ready();
    for (at, dir) in [(1, &b), (2, &c)] {
        fs::remove_dir_all(dir).unwrap();
        let (name, address) = (NAMES[at], world.peer(at));
        ok(&format!("member add {name}={address} --data-dir {}", a.display()));
        world.servers[at].restart_with("--join").ready();
        until_listed(&a, |listed, role| listed == name && votes(role));
    }
    assert!(world.kubectl(2, "get configmap kept -o name", "").contains("kept"));
}

#[test]
fn servers_that_have_all_lost_their_disks_are_restored_from_a_backup() {
    let Some(mut world) = World::start(3, 0) else { return };
    world.kubectl(0, "create configmap kept --from-literal=at=1", "");
    let backup = world.root.path().join("backup").display().to_string();
    let a = world.root.path().join("a");
    ok(&format!("store backup {backup} --data-dir {}", a.display()));
    world.servers.iter_mut().for_each(Program::kill);
    for (server, name) in world.servers.iter_mut().zip(NAMES) {
        fs::remove_dir_all(world.root.path().join(name)).unwrap();
        ok(&format!("restore {backup} {}", server.line));
        server.restart();
    }
    world.servers.iter_mut().for_each(Program::ready);
    world.kubectl(1, "create configmap after --from-literal=at=2", "");
    assert_eq!(world.kubectl(2, "get configmap kept after -o name", "").lines().count(), 2);
}

/// Issues a certificate to a user, as docs/operations/api-server.md describes.
const CERTIFY: &str = r#"
openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out ada.key
openssl req -new -key ada.key -subj "/CN=ada/O=developers" -out ada.csr
kubectl create -f - <<EOF
apiVersion: certificates.k8s.io/v1
kind: CertificateSigningRequest
metadata: {name: ada}
spec:
  request: $(base64 -w 0 ada.csr)
  signerName: kubernetes.io/kube-apiserver-client
  usages: [client auth]
EOF
kubectl certificate approve ada
kubectl get csr ada -o jsonpath='{.status.certificate}' | base64 -d >ada.crt
kubectl delete csr ada
kubectl config set-credentials ada --client-certificate=ada.crt --client-key=ada.key --embed-certs
kubectl --user ada auth whoami -o jsonpath='{.status.userInfo.username} {.status.userInfo.groups[0]}'
"#;

#[test]
fn an_approved_csr_yields_a_client_certificate() {
    let Some(_) = installed("openssl") else { return };
    let Some(world) = World::start(1, 0) else { return };
    let root = world.root.path();
    let mut shell = client(Path::new("sh"), &root.join("a/kubeconfig"), &root.join("home"));
    let ended = finish(shell.args(["-euc", CERTIFY]).current_dir(root), b"");
    let told = succeeded("sh", &ended);
    assert!(told.ends_with("ada developers"), "{told}");
}
