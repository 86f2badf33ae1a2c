//! Users, roles and permissions are moved, and so is the enabled flag of authentication.

use super::imported;
use super::upstream::{Login, Upstream};
use crate::auth::client::Client;
use crate::support::{TestServer, channel};
use quorate_etcd::proto::authpb;
use quorate_etcd::snapshot::SnapshotFile;
use std::net::SocketAddr;
use tonic::Code;

const ROOT: Login<'_> = ("root", "secret");

/// Creates root, and a user who may write below `k`; then enables authentication.
async fn create_users(addr: SocketAddr) {
    let client = Client::new(channel(addr).await);
    for ((user, password), role) in [(ROOT, "root"), (("ann", "pass"), "writer")] {
        client.user_add(user, password).await.unwrap();
        client.role_add(role).await.unwrap();
        client.grant_role(user, role).await.unwrap();
    }
    client.grant("writer", authpb::permission::Type::Readwrite, ("k", "l")).await.unwrap();
    client.enable().await.unwrap();
}

/// Checks that every user has the expected permissions.
async fn assert_known(addr: SocketAddr) {
    let anonymous = Client::new(channel(addr).await);
    let ann = anonymous.sign_in("ann", "pass").await;
    assert_eq!(ann.put("k1", "v").await, Ok(()));
    assert_eq!(ann.put("z", "v").await.unwrap_err().0, Code::PermissionDenied);
    assert_eq!(ann.token_for("ann", "wrong").await.unwrap_err().code(), Code::InvalidArgument);
    assert_eq!(anonymous.sign_in(ROOT.0, ROOT.1).await.put("z", "v").await, Ok(()));
    assert_eq!(anonymous.put("k1", "v").await.unwrap_err().0, Code::InvalidArgument);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn users_and_roles_move_into_a_real_etcd() {
    let Some(upstream) = Upstream::find() else { return };
    let root = tempfile::tempdir().unwrap();
    let ours = TestServer::start_in(&root.path().join("ours")).await;
    create_users(ours.addr).await;
    assert_known(ours.addr).await;
    let file = root.path().join("snapshot");
    upstream.save(Some(ROOT), ours.addr, &file);
    let etcd = upstream.restore(&file).await;
    assert_known(etcd.addr).await;
    ours.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn users_and_roles_move_in_from_a_real_etcd() {
    let Some(upstream) = Upstream::find() else { return };
    let root = tempfile::tempdir().unwrap();
    let etcd = upstream.start(&root.path().join("theirs"), &["--bcrypt-cost", "4"]).await;
    create_users(etcd.addr).await;
    assert_known(etcd.addr).await;
    let file = root.path().join("snapshot");
    upstream.save(Some(ROOT), etcd.addr, &file);
    let dir = root.path().join("ours");
    let told = imported(SnapshotFile::open(&file).unwrap(), &dir).await.unwrap();
    assert_eq!((told.users, told.roles), (2, 2));
    let ours = TestServer::start_in(&dir).await;
    assert_known(ours.addr).await;
    ours.stop().await;
}
