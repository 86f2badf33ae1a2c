//! The example unit of the manual under a real systemd, which runs as the first process of namespaces of its own.

use crate::HELLO;
use quorate_test_support::process::Process;
use quorate_test_support::{Need, on_path, require, until};
use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const SYSTEMD: &str = "/lib/systemd/systemd";
const UNIT: &str = include_str!("../../../sharded/deploy/sharded.service");

/// Enters the control group `$1`, and boots with the units in `$2` alone. The machine's files are read-only there.
const BOOT: &str = r#"
echo 0 >"$1/cgroup.procs"
exec unshare --cgroup --mount --net --ipc --uts --pid --kill-child --mount-proc sh -ec '
    mount -t tmpfs -o mode=755 run /run
    cp -a "$0/." /run/test
    mkdir /run/proc /run/empty
    mount -t proc proc /run/proc
    mount --bind -o ro /proc/sys /proc/sys
    for dir in /tmp /var/tmp /var/lib /dev/shm; do mount -t tmpfs own $dir; done
    chmod 755 /var/lib
    umount -R /sys/fs/cgroup
    mount -t cgroup2 cgroup2 /sys/fs/cgroup
    mount -o remount,bind,ro /sys
    mount -o remount,bind,ro /
    mount --bind /dev/null /dev/console || true
    exec env -i container=test SYSTEMD_UNIT_PATH=/run/test/units SYSTEMD_GENERATOR_PATH=/run/empty \
        SYSTEMD_ENVIRONMENT_GENERATOR_PATH=/run/empty /lib/systemd/systemd --log-target=null' "$2""#;

struct Machine {
    unshare: Process,
    pid: String,
    group: PathBuf,
}

impl Machine {
    fn run(&self, words: &[&str]) -> Option<String> {
        let output = Command::new("nsenter")
            .args(["--all", "--target", &self.pid])
            .args(words)
            .output()
            .unwrap();
        output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
    }

    fn ask(&self, words: &[&str]) -> Option<String> {
        self.run(&[&["curl", "-fsL", "--noproxy", "*", "--oauth2-bearer", "token"], words].concat())
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.unshare.kill();
        until("the removal of its control groups", || {
            Command::new("find")
                .arg(&self.group)
                .args(["-depth", "-type", "d", "-delete"])
                .output()
                .unwrap()
                .status
                .success()
        });
    }
}

fn boot(dir: &Path) -> Option<Machine> {
    on_path(&["curl", "nsenter", "systemctl", "unshare"])?;
    require(Need::Privilege("root"), rustix::process::geteuid().is_root())?;
    let roots = ["/sys/fs/cgroup/unified", "/sys/fs/cgroup"].map(Path::new);
    let root = roots
        .into_iter()
        .find(|root| root.join("cgroup.controllers").exists() && Path::new(SYSTEMD).exists());
    let group = require(Need::Platform("systemd and cgroup v2"), root)?.join(dir.file_name()?);
    fs::create_dir(&group).unwrap();
    let unshare = Process::spawn(Command::new("sh").args(["-ec", BOOT, "sh"]).arg(&group).arg(dir));
    let mut pid = String::new();
    until("systemd runs", || {
        pid = fs::read_to_string(group.join("init.scope/cgroup.procs")).unwrap_or_default();
        pid = pid
            .split_whitespace()
            .find(|it| {
                fs::read_to_string(format!("/proc/{it}/comm")).is_ok_and(|it| it == "systemd\n")
            })
            .unwrap_or_default()
            .to_owned();
        !pid.is_empty()
    });
    Some(Machine { unshare, pid, group })
}

#[test]
fn the_unit_starts_when_the_instance_is_ready_and_its_workloads_outlive_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let units = dir.path().join("units");
    fs::create_dir_all(units.join("paas.service.d")).unwrap();
    for target in ["default", "sysinit", "basic", "network-online", "shutdown"] {
        fs::write(units.join(format!("{target}.target")), "[Unit]\nDefaultDependencies=no\n")
            .unwrap();
    }
    fs::write(units.join("paas.service"), UNIT).unwrap();
    let own = "[Service]\nExecStart=\nExecStart=/run/test/paas 127.0.0.1:8000 %S/sharded/apps process\nEnvironmentFile=\n\
               Environment=PAAS_TOKEN=token QUORATE_DATA_DIR=%S/sharded/store\nStandardOutput=append:/run/paas.log\n";
    fs::write(units.join("paas.service.d/own.conf"), own).unwrap();
    fs::copy(crate::PROGRAM, dir.path().join("paas")).unwrap();
    fs::copy(HELLO, dir.path().join("hello")).unwrap();
    fs::set_permissions(dir.path(), std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    let Some(machine) = boot(dir.path()) else { return };
    let systemctl = |words: &[&str]| {
        let output = machine.run(&[&["timeout", "120", "systemctl"], words, &["paas"]].concat());
        output.unwrap_or_else(|| {
            panic!("systemctl {words:?}: {:?}", machine.run(&["cat", "/run/paas.log"]))
        })
    };
    until("systemd answers", || {
        machine.run(&["systemctl", "is-active", "default.target"]).is_some()
    });

    systemctl(&["start"]);
    assert_eq!(systemctl(&["show", "--value", "-p", "StatusText"]), "Running\n");
    let app = json!({"image": "/run/test/hello", "env": {"GREETING": "hello"}}).to_string();
    machine.ask(&["-X", "PUT", "-d", &app, "http://127.0.0.1:8000/apps/web"]).unwrap();
    until("the app answers", || machine.ask(&["http://127.0.0.1:8000/web"]).is_some());
    let status: Value = machine.ask(&["http://127.0.0.1:8000/apps/web"]).unwrap().parse().unwrap();
    let url = format!(
        "http://{}/",
        status["allocations"][0]["program"]["ports"]["http"].as_str().unwrap()
    );
    let answer = machine.ask(&[&url]).unwrap();

    systemctl(&["stop"]);
    assert_eq!(systemctl(&["show", "--value", "-p", "Result"]), "success\n");
    assert_eq!(machine.ask(&[&url]).unwrap(), answer);
    systemctl(&["start"]);
    until("the same process answers", || {
        machine.ask(&["http://127.0.0.1:8000/web"]).as_ref() == Some(&answer)
    });
}
