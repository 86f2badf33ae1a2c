//! Users, roles and permissions are moved, and so is the enabled flag of authentication.

use super::client::Client;
use super::imported;
use super::upstream::{Login, Upstream};
use crate::support::TestServer;
use quorate_etcd::proto::authpb;
use quorate_etcd::proto::etcdserverpb as pb;
use quorate_etcd::snapshot::SnapshotFile;
use tonic::{Code, Request};

const ROOT: Login<'_> = ("root", "secret");

/// Creates root, and a user who may write below `k`; then enables authentication.
async fn people(client: &mut Client) {
    for (name, password) in [ROOT, ("ann", "pass")] {
        let (name, password) = (name.into(), password.into());
        let user = pb::AuthUserAddRequest { name, password, ..Default::default() };
        client.auth.user_add(user).await.unwrap();
    }
    for (role, user) in [("root", "root"), ("writer", "ann")] {
        client.auth.role_add(pb::AuthRoleAddRequest { name: role.into() }).await.unwrap();
        let grant = pb::AuthUserGrantRoleRequest { user: user.into(), role: role.into() };
        client.auth.user_grant_role(grant).await.unwrap();
    }
    let perm_type = authpb::permission::Type::Readwrite.into();
    let perm = authpb::Permission { perm_type, key: "k".into(), range_end: "l".into() };
    let grant = pb::AuthRoleGrantPermissionRequest { name: "writer".into(), perm: Some(perm) };
    client.auth.role_grant_permission(grant).await.unwrap();
    client.auth.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
}

async fn put(client: &mut Client, login: Option<Login<'_>>, key: &str) -> Result<(), Code> {
    let mut request = Request::new(crate::support::put(key, "v"));
    if let Some((name, password)) = login {
        let request_token =
            pb::AuthenticateRequest { name: name.into(), password: password.into() };
        let token =
            client.auth.authenticate(request_token).await.map_err(|status| status.code())?;
        let token = token.into_inner().token.parse().unwrap();
        request.metadata_mut().insert("token", token);
    }
    client.kv.put(request).await.map(drop).map_err(|status| status.code())
}

/// Checks that every user has the expected permissions.
async fn assert_known(client: &mut Client) {
    assert_eq!(put(client, Some(("ann", "pass")), "k1").await, Ok(()));
    assert_eq!(put(client, Some(("ann", "pass")), "z").await, Err(Code::PermissionDenied));
    assert_eq!(put(client, Some(("ann", "wrong")), "k1").await, Err(Code::InvalidArgument));
    assert_eq!(put(client, Some(ROOT), "z").await, Ok(()));
    assert_eq!(put(client, None, "k1").await, Err(Code::InvalidArgument));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn users_and_roles_move_into_a_real_etcd() {
    let Some(upstream) = Upstream::find() else { return };
    let root = tempfile::tempdir().unwrap();
    let ours = TestServer::start_in(&root.path().join("ours")).await;
    let mut client = Client::connect(ours.addr).await;
    people(&mut client).await;
    assert_known(&mut client).await;
    let file = root.path().join("snapshot");
    upstream.save_as(Some(ROOT), ours.addr, &file);
    let dir = root.path().join("theirs");
    upstream.restore(&file, &dir);
    let etcd = upstream.start(&dir, &[]).await;
    assert_known(&mut Client::connect(etcd.addr).await).await;
    ours.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn users_and_roles_move_in_from_a_real_etcd() {
    let Some(upstream) = Upstream::find() else { return };
    let root = tempfile::tempdir().unwrap();
    let etcd = upstream.start(&root.path().join("theirs"), &["--bcrypt-cost", "4"]).await;
    let mut real = Client::connect(etcd.addr).await;
    people(&mut real).await;
    assert_known(&mut real).await;
    let file = root.path().join("snapshot");
    upstream.save_as(Some(ROOT), etcd.addr, &file);
    let dir = root.path().join("ours");
    let told = imported(SnapshotFile::open(&file).unwrap(), &dir).await.unwrap();
    assert_eq!((told.users, told.roles), (2, 2));
    let ours = TestServer::start_in(&dir).await;
    assert_known(&mut Client::connect(ours.addr).await).await;
    ours.stop().await;
}
