//! The files of a cluster: only their owner can read them, and the cluster does not start if its
//! log is lost.

use super::harness::{TestDir, below, failed, mini_kube, ok};
use quorate_test_support::process::kill_all;
use quorate_test_support::{Need, require, until};
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown};
use std::path::PathBuf;
use std::process::Command;

#[test]
fn data_is_private_and_a_missing_raft_log_is_reported_and_salvaged() {
    let Some(dir) = TestDir::new() else { return };
    let data = dir.path().join("data");
    let kube = dir.dev("--tls --agents 0");
    kube.ok("create secret generic keys --from-literal key=value", "");
    kube.stop();
    let open = |path: &&PathBuf| {
        let mode = path.symlink_metadata().unwrap().permissions().mode();
        !path.is_symlink() && mode & 0o077 != 0
    };
    let all = below(&data);
    assert!(all.len() > 10, "{all:?}");
    assert_eq!(all.iter().find(open), None, "others can read it");

    let log = data.join("members/1/log");
    fs::remove_dir_all(&log).unwrap();
    let ended = mini_kube(&format!("dev --port 0 --tls --agents 0 --data-dir {}", data.display()));
    failed(&ended, log.to_str().unwrap());
    failed(&ended, "missing");

    let at = dir.path().display();
    ok(&format!("salvage {at}/backup --data-dir {at}/data"));
    ok(&format!("restore --in-place {at}/backup dev --tls --data-dir {at}/data"));
    let kube = dir.dev("--tls --agents 0");
    kube.ok("get secret keys", "");
    kube.stop();
}

#[test]
fn root_can_only_uninstall_the_directory_of_another_user() {
    let Some(dir) = TestDir::new() else { return };
    let (data, at) = (dir.path().join("data"), dir.path().display());
    let give = || below(&data).iter().try_for_each(|path| lchown(path, Some(4711), None));
    // While it is unused, it may be anybody's.
    fs::create_dir(&data).unwrap();
    let Some(()) = require(Need::Privilege("root, for chown"), give()) else { return };
    let kube = dir.dev("--agents 0");
    ok(&format!("store backup {at}/backup --data-dir {at}/data"));
    kube.stop();
    give().unwrap();
    let changed = |path: &PathBuf| path.metadata().unwrap().modified().unwrap();
    let times = || Vec::from_iter(below(&data).iter().map(changed));
    let before = times();
    let restore = format!("restore --in-place {at}/backup dev");
    for line in [&*restore, "force-new-cluster", "dev --port 0 --disable-oci"] {
        failed(&mini_kube(&format!("{line} --data-dir {at}/data")), "belongs to user 4711");
    }
    assert_eq!(times(), before);
    ok(&format!("uninstall --delete-data --data-dir {at}/data"));
    assert!(!data.exists());
}

const READER: &str = r#"
apiVersion: v1
kind: Pod
metadata: {name: reader}
spec:
  restartPolicy: Never
  securityContext: {runAsUser: 4711}
  volumes:
    - {name: dir, hostPath: {path: HOST/dir, type: DirectoryOrCreate}}
    - {name: file, hostPath: {path: HOST/file, type: FileOrCreate}}
  containers:
    - name: main
      image: file:///bin/sh
      args: [-ec, "ls /run/quorate-test/dir; cat /run/quorate-test/file /etc/hosts /var/run/secrets/*/*/namespace"]
      volumeMounts: [{name: dir, mountPath: /run/quorate-test/dir}, {name: file, mountPath: /run/quorate-test/file}]
"#;

#[test]
fn modes_do_not_depend_on_the_umask() {
    for umask in ["000", "077"] {
        let Some(dir) = TestDir::isolated() else { return };
        let host = dir.path().join("host");
        fs::create_dir(&host).unwrap();
        let line = format!(
            "umask {umask}; exec \"$0\" dev --port 0 --disable-oci --data-dir \"$PWD/data\" --host-path host"
        );
        let mut command = Command::new("sh");
        command.args(["-c", &line, env!("CARGO_BIN_EXE_mini-kube")]).current_dir(dir.path());
        let kube = dir.spawn(&mut command);
        kube.ok("create -f -", &READER.replace("HOST", host.to_str().unwrap()));
        kube.ok("wait pod/reader --for=jsonpath={.status.phase}=Succeeded --timeout=60s", "");
        kube.stop();
        kill_all(dir.path());
        let mode = |path: &PathBuf| path.metadata().unwrap().mode() & 0o777;
        assert_eq!(["dir", "file"].map(|name| mode(&host.join(name))), [0o755, 0o644]);
        for place in ["data", "data/nodes/node-1", "data/nodes/node-1/pods"] {
            let mut all = dir.path().join(place).read_dir().unwrap().map(|it| it.unwrap().path());
            assert_eq!(all.find(|path| mode(path) & 0o077 != 0), None, "umask {umask}");
        }
    }
}

#[test]
fn metrics_have_the_size_and_quota_of_each_member() {
    let Some(dir) = TestDir::new() else { return };
    let kube = dir.dev("--agents=0 --members=3 --quota=64Mi");
    let values = |name: &str| -> Vec<u64> {
        let page = kube.ok("get --raw /metrics", "");
        page.lines()
            .filter_map(|it| it.strip_prefix(name)?.split_once(' ')?.1.parse().ok())
            .collect()
    };
    assert_eq!(values("quorate_quota_bytes"), [64 << 20; 3]);
    until("three sizes", || values("quorate_state_bytes").len() == 3);
    assert!(values("quorate_state_bytes").iter().all(|size| (1000..64 << 20).contains(size)));
}
