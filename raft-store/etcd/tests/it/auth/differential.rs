//! Sends the same requests to a real etcd and to quorate-etcd: code, text and payload of every
//! response must be equal.
//!
//! Not covered is what differs between releases of etcd: which keys nested transactions and puts in
//! transactions may read, leases and compaction of anonymous callers, and ranges without a key.

use super::client::{Client, Outcome, told};
use super::cluster::single;
use crate::support::{channel, put, range};
use prost::Message;
use quorate_etcd::proto::authpb;
use quorate_etcd::proto::etcdserverpb as pb;
use quorate_seams::{Random, SeededRandom};
use quorate_test_support::etcd::Etcd;
use quorate_test_support::eventually;
use tonic::Status;

const STEPS: usize = 700;
const USERS: [&str; 4] = ["root", "a", "b", ""];
const ROLES: [&str; 4] = ["root", "r", "s", ""];
/// Ranges with different start keys.
const RANGES: [(&str, &str); 5] = [("k", "\0"), ("k1", ""), ("k2", "k5"), ("a", "b"), ("k3", "k4")];
const KEYS: [&str; 5] = ["k1", "k2", "k3", "k4", "a1"];

/// A response without the fields that differ between any two clusters: the encoded message, or the
/// refusal.
type Answer = Outcome<Vec<u8>>;

#[derive(Clone, Debug)]
enum Step {
    SignIn(usize, bool),
    Enable,
    Disable,
    UserAdd(usize, bool),
    UserDelete(usize),
    Password(usize),
    GrantRole(usize, usize),
    RevokeRole(usize, usize),
    UserGet(usize),
    UserList,
    RoleAdd(usize),
    RoleDelete(usize),
    Grant(usize, usize, i32),
    Revoke(usize, usize),
    RoleGet(usize),
    RoleList,
    Put(usize, bool, i64),
    Range(usize),
    Delete(usize, bool),
    Txn(usize, usize),
    LeaseRevoke,
    LeaseGrant,
}

fn draw(random: &dyn Random) -> Step {
    let below = |bound: usize| usize::try_from(random.below(bound as u64)).unwrap();
    let flag = || below(2) == 1;
    let lease = || if below(3) == 0 { 5 } else { 0 };
    match below(34) {
        0..=3 => Step::SignIn(below(4), below(5) == 0),
        4..=6 => Step::Enable,
        7 => Step::Disable,
        8..=10 => Step::UserAdd(below(4), below(6) == 0),
        11 => Step::UserDelete(below(4)),
        12 => Step::Password(below(4)),
        13..=15 => Step::GrantRole(below(4), below(4)),
        16 => Step::RevokeRole(below(4), below(4)),
        17 => Step::UserGet(below(4)),
        18 => Step::UserList,
        19..=20 => Step::RoleAdd(below(4)),
        21 => Step::RoleDelete(below(4)),
        22..=24 => Step::Grant(below(4), below(5), i32::try_from(random.below(3)).unwrap()),
        25 => Step::Revoke(below(4), below(5)),
        // The permissions of the role root are reported only since 3.6.
        26 => Step::RoleGet(1 + below(3)),
        27 => Step::RoleList,
        28..=29 => Step::Put(below(5), flag(), lease()),
        30 => Step::Range(below(5)),
        31 => Step::Delete(below(5), flag()),
        32 => Step::Txn(below(5), below(5)),
        _ if flag() => Step::LeaseGrant,
        _ => Step::LeaseRevoke,
    }
}

fn password(user: usize, wrong: bool) -> String {
    format!("password of {user}{}", if wrong { ", wrong" } else { "" })
}

/// A put and a deletion if a key exists, otherwise a read.
fn txn(one: &str, other: &str) -> pb::TxnRequest {
    use pb::request_op::Request;
    let op = |request| pb::RequestOp { request: Some(request) };
    pb::TxnRequest {
        compare: vec![pb::Compare {
            key: one.to_owned().into(),
            target: pb::compare::CompareTarget::Version.into(),
            result: pb::compare::CompareResult::Greater.into(),
            target_union: Some(pb::compare::TargetUnion::Version(0)),
            ..Default::default()
        }],
        success: vec![op(Request::RequestPut(put(other, "")))],
        failure: vec![op(Request::RequestRange(range(other, "")))],
    }
}

/// Sends one request as a user.
async fn ask(client: &Client, step: &Step) -> Answer {
    let mut auth = client.auth();
    let mut kv = client.kv();
    let mut lease = client.lease();
    let user = |at: &usize| USERS[*at].to_owned();
    let role = |at: &usize| ROLES[*at].to_owned();
    macro_rules! ask {
        ($service:ident . $rpc:ident ( $message:expr )) => {{
            let mut answer = told($service.$rpc(client.ask($message)).await)?.into_inner();
            let revision = answer.header.map_or(0, |header| header.revision);
            answer.header = Some(pb::ResponseHeader { revision, ..Default::default() });
            Ok(answer.encode_to_vec())
        }};
    }
    let range = |at: &usize| {
        let (key, end) = RANGES[*at];
        (bytes::Bytes::from(key), bytes::Bytes::from(end))
    };
    match step {
        Step::SignIn(at, wrong) => {
            let token = client.token_for(USERS[*at], &password(*at, *wrong)).await;
            told(token).map(|_| Vec::new())
        }
        Step::Enable => ask!(auth.auth_enable(pb::AuthEnableRequest {})),
        Step::Disable => ask!(auth.auth_disable(pb::AuthDisableRequest {})),
        Step::UserAdd(at, no_password) => {
            let options = Some(authpb::UserAddOptions { no_password: *no_password });
            let (name, password) = (user(at), password(*at, false));
            let add = pb::AuthUserAddRequest { name, password, options, ..Default::default() };
            ask!(auth.user_add(add))
        }
        Step::UserDelete(at) => {
            ask!(auth.user_delete(pb::AuthUserDeleteRequest { name: user(at) }))
        }
        Step::Password(at) => {
            let (name, password) = (user(at), password(*at, false));
            let change = pb::AuthUserChangePasswordRequest { name, password, ..Default::default() };
            ask!(auth.user_change_password(change))
        }
        Step::GrantRole(at, of) => {
            let grant = pb::AuthUserGrantRoleRequest { user: user(at), role: role(of) };
            ask!(auth.user_grant_role(grant))
        }
        Step::RevokeRole(at, of) => {
            let revoke = pb::AuthUserRevokeRoleRequest { name: user(at), role: role(of) };
            ask!(auth.user_revoke_role(revoke))
        }
        Step::UserGet(at) => ask!(auth.user_get(pb::AuthUserGetRequest { name: user(at) })),
        Step::UserList => ask!(auth.user_list(pb::AuthUserListRequest {})),
        Step::RoleAdd(at) => ask!(auth.role_add(pb::AuthRoleAddRequest { name: role(at) })),
        Step::RoleDelete(at) => {
            ask!(auth.role_delete(pb::AuthRoleDeleteRequest { role: role(at) }))
        }
        Step::Grant(at, of, access) => {
            let (key, range_end) = range(of);
            let perm = Some(authpb::Permission { perm_type: *access, key, range_end });
            let grant = pb::AuthRoleGrantPermissionRequest { name: role(at), perm };
            ask!(auth.role_grant_permission(grant))
        }
        Step::Revoke(at, of) => {
            let (key, range_end) = range(of);
            let revoke = pb::AuthRoleRevokePermissionRequest { role: role(at), key, range_end };
            ask!(auth.role_revoke_permission(revoke))
        }
        Step::RoleGet(at) => ask!(auth.role_get(pb::AuthRoleGetRequest { role: role(at) })),
        Step::RoleList => ask!(auth.role_list(pb::AuthRoleListRequest {})),
        Step::Put(at, prev_kv, lease) => {
            let put = pb::PutRequest { prev_kv: *prev_kv, lease: *lease, ..put(KEYS[*at], "v") };
            ask!(kv.put(put))
        }
        Step::Range(at) => {
            let (key, range_end) = range(at);
            let request = pb::RangeRequest { key, range_end, ..Default::default() };
            ask!(kv.range(request))
        }
        Step::Delete(at, prev_kv) => {
            let (key, range_end) = range(at);
            let delete = pb::DeleteRangeRequest { key, range_end, prev_kv: *prev_kv };
            ask!(kv.delete_range(delete))
        }
        Step::Txn(one, other) => ask!(kv.txn(txn(KEYS[*one], KEYS[*other]))),
        Step::LeaseGrant => ask!(lease.lease_grant(pb::LeaseGrantRequest { ttl: 600, id: 5 })),
        Step::LeaseRevoke => ask!(lease.lease_revoke(pb::LeaseRevokeRequest { id: 5 })),
    }
}

/// The same user on both servers.
#[derive(Clone)]
struct Pair {
    ours: Client,
    theirs: Client,
}

impl Pair {
    /// Authenticates on both servers; returns `None` if both refuse.
    async fn sign_in(&self, at: usize) -> Option<Self> {
        let token = |client: Client| async move {
            let token = client.token_for(USERS[at], &password(at, false)).await;
            Ok::<_, Status>(client.with(token?))
        };
        let (ours, theirs) = (token(self.ours.clone()).await, token(self.theirs.clone()).await);
        match (ours, theirs) {
            (Ok(ours), Ok(theirs)) => Some(Self { ours, theirs }),
            (Err(ours), Err(theirs)) => {
                assert_eq!((ours.code(), ours.message()), (theirs.code(), theirs.message()));
                None
            }
            (ours, theirs) => panic!("one lets in: {:?} {:?}", ours.err(), theirs.err()),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn auth_responses_match_upstream_etcd() {
    let Some(etcd) = Etcd::start(&["--bcrypt-cost", "4"]).await else { return };
    let theirs = Client::new(channel(etcd.addr).await);
    eventually("a write to etcd", async || theirs.put("up", "1").await.is_ok()).await;
    let own = single().await;
    let anonymous = Pair { ours: own.client(), theirs };
    // Writes the same number of keys as were written to the other server while waiting for it.
    let up = pb::RangeRequest { key: "up".into(), ..Default::default() };
    let up = anonymous.theirs.kv().range(up).await.unwrap().into_inner();
    let revision = up.header.unwrap().revision;
    for _ in 1..revision {
        anonymous.ours.put("up", "1").await.unwrap();
    }
    let seed = std::env::var("SEED").ok().and_then(|seed| seed.parse().ok()).unwrap_or(1);
    let random = SeededRandom::new(seed);
    // The last client of each user; the last entry is anonymous.
    let mut known = vec![anonymous.clone(); USERS.len()];
    let mut signed_in = [false; USERS.len()];
    let (mut granted, mut refused) = (0, 0);
    for at in 0..STEPS {
        let step = draw(&random);
        let who = usize::try_from(random.below(USERS.len() as u64 + 2)).unwrap() % USERS.len();
        if matches!(step, Step::LeaseGrant | Step::LeaseRevoke) && !signed_in[who] {
            continue;
        }
        if let Step::SignIn(user, false) = step
            && let Some(pair) = anonymous.sign_in(user).await
        {
            known[user] = pair;
            signed_in[user] = true;
        }
        let pair = &known[who];
        let (ours, theirs) = (ask(&pair.ours, &step).await, ask(&pair.theirs, &step).await);
        assert_eq!(ours, theirs, "seed {seed}, step {at}: {step:?} by {:?}", USERS[who]);
        if matches!(step, Step::Disable) && ours.is_ok() {
            // Old releases still check an invalid token while authentication is off.
            known.fill(anonymous.clone());
            signed_in.fill(false);
        }
        if ours.is_ok() { granted += 1 } else { refused += 1 }
    }
    assert!(granted > STEPS / 10 && refused > STEPS / 10, "{granted} granted, {refused} refused");
    println!("{STEPS} steps alike, {refused} of them refused");
    own.stop().await;
}
