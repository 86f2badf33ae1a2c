//! Real etcd servers and their tools.

use crate::auth::client::Client;
use quorate_test_support::etcd::{Etcd, Etcdctl};
use quorate_test_support::installed;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// An installed etcd, and its etcdctl.
pub(crate) struct Upstream {
    server: PathBuf,
    etcdctl: Etcdctl,
}

/// User name and password.
pub(crate) type Login<'a> = (&'a str, &'a str);

impl Upstream {
    pub(crate) fn find() -> Option<Self> {
        Some(Self { server: installed("etcd")?, etcdctl: Etcdctl::find()? })
    }

    /// The tool for snapshot files: since 3.5 a separate program beside the server.
    fn tool(&self) -> Command {
        let etcdutl = self.server.with_file_name("etcdutl");
        let mut command = Command::new(if etcdutl.is_file() { &etcdutl } else { &self.etcdctl.0 });
        command.env("ETCDCTL_API", "3");
        command
    }

    /// `snapshot save`, perhaps as a user.
    pub(crate) fn save(&self, login: Option<Login<'_>>, from: SocketAddr, file: &Path) {
        let mut save = self.etcdctl.command(from);
        if let Some((name, password)) = login {
            save.arg(format!("--user={name}:{password}"));
        }
        succeeded(save.args(["snapshot", "save"]).arg(file));
    }

    /// `snapshot status`: hash, revision, keys, bytes.
    pub(crate) fn status(&self, file: &Path) -> [u64; 4] {
        let output =
            succeeded(self.tool().args(["snapshot", "status"]).arg(file).args(["-w", "json"]));
        let json: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        let field = |name: &str| json[name].as_u64().unwrap_or_else(|| panic!("{name}: {json}"));
        [field("hash"), field("revision"), field("totalKey"), field("totalSize")]
    }

    /// `snapshot restore` into a directory beside the file; starts a server there.
    pub(crate) async fn restore(&self, file: &Path) -> Etcd {
        let (mut restore, dir) = (self.tool(), file.with_file_name("theirs"));
        succeeded(restore.args(["snapshot", "restore"]).arg(file).arg("--data-dir").arg(&dir));
        self.start(&dir, &[]).await
    }

    /// Starts a server on a new or existing data directory, and waits until it responds.
    pub(crate) async fn start(&self, dir: &Path, flags: &[&str]) -> Etcd {
        let etcd = Etcd::start_in(&self.server, dir, flags).await;
        Client::connect(etcd.addr).await;
        etcd
    }
}

fn succeeded(command: &mut Command) -> Output {
    let output = command.output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let told = (text(&output.stdout), text(&output.stderr));
    assert!(output.status.success(), "{}\n{}", told.0, told.1);
    output
}
