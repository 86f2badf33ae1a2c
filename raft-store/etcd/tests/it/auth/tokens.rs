//! Tokens are valid on every member, for a limited time, and until their user changes.

use super::client::{denied, refusal, told};
use super::cluster::{cheap, cluster, secured};
use futures::future::BoxFuture;
use quorate_auth::jwt::{Algorithm, Jwt, KeyFiles};
use quorate_etcd::TokenKind;
use quorate_etcd::proto::authpb::permission::Type;
use quorate_etcd::proto::etcdserverpb as pb;
use quorate_seams::{Clock, Monotonic, Seams, SharedClock, SystemClock, WallTime};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tonic::Code::{InvalidArgument, Unauthenticated};

/// The system clock, which can be advanced.
#[derive(Debug)]
struct OffsetClock {
    clock: SharedClock,
    by: Mutex<Duration>,
}

impl Clock for OffsetClock {
    fn now(&self) -> Monotonic {
        self.clock.now() + *self.by.lock().unwrap()
    }

    fn wall(&self) -> WallTime {
        self.clock.wall()
    }

    fn sleep_until(&self, deadline: Monotonic) -> BoxFuture<'static, ()> {
        self.clock.sleep(deadline - self.now())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_is_valid_on_all_members_at_once() {
    let servers = cluster(3, cheap(), Seams::system()).await;
    let clients = [0, 1, 2].map(|at| servers[at].client());
    clients[0].secure().await;
    for (at, client) in clients.iter().enumerate() {
        // No member, not even the one that issued the token, may have applied the entry before
        // another one is asked.
        for round in 0..5 {
            let token = client.token_for("alice", "alice-password").await.unwrap();
            for other in &clients {
                let alice = other.with(token.clone());
                alice.put("a/1", &format!("{at} {round}")).await.unwrap();
                assert_eq!(alice.get("a/", "a0").await, Ok(1));
                assert_eq!(alice.put("b", "v").await, denied());
            }
        }
    }
    // A revocation takes effect on every member, even if the token was used before. A member does
    // not wait for a token that was never issued, whatever entry it names.
    for client in &clients {
        let forged = client.with(format!("forged.{}", u64::MAX));
        let invalid = refusal(Unauthenticated, "invalid auth token");
        assert_eq!(forged.put("a/1", "v").await, invalid);
    }
    let root = clients[1].sign_in("root", "root-password").await;
    let tokens = clients[0].token_for("alice", "alice-password").await.unwrap();
    root.revoke("role", ("a/", "a0")).await.unwrap();
    for client in &clients {
        let alice = client.with(tokens.clone());
        let put = alice.put("a/1", "v").await.unwrap_err();
        let old = refusal::<()>(InvalidArgument, "revision of auth store is old").unwrap_err();
        assert!(put == denied::<()>().unwrap_err() || put == old, "{put:?}");
    }
    for server in servers {
        server.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unused_token_expires() {
    let mut options = cheap();
    let ttl = Duration::from_secs(1000);
    options.auth.tokens = TokenKind::Simple { ttl };
    let clock = Arc::new(OffsetClock { clock: SystemClock::shared(), by: Mutex::default() });
    let seams = Seams { clock: Arc::clone(&clock) as _, ..Seams::system() };
    let own = cluster(1, options, seams).await.remove(0);
    let client = own.client();
    let (_, alice) = client.secure().await;
    // Only time invalidates the token here, because every use would extend its life.
    *clock.by.lock().unwrap() = 2 * ttl;
    let invalid = refusal::<()>(Unauthenticated, "invalid auth token");
    assert_eq!(alice.put("a/1", "v").await, invalid);
    own.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_is_revoked_with_its_password_or_user() {
    let (own, ..) = secured().await;
    let invalid = refusal::<()>(Unauthenticated, "invalid auth token");
    let alice = own.client().sign_in("alice", "alice-password").await;
    let root = own.client().sign_in("root", "root-password").await;
    root.change_password("alice", "another").await.unwrap();
    assert_eq!(alice.put("a/1", "v").await, invalid);
    assert!(own.client().token_for("alice", "alice-password").await.is_err());
    let alice = own.client().sign_in("alice", "another").await;
    let root = own.client().sign_in("root", "root-password").await;
    let delete = pb::AuthUserDeleteRequest { name: "alice".into() };
    root.auth().user_delete(root.ask(delete)).await.unwrap();
    assert_eq!(alice.put("a/1", "v").await, invalid);
    own.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_jwt_is_valid_until_the_auth_revision_changes() {
    let with_secret = |secret: &[u8]| {
        let files = KeyFiles { private: Some(secret), public: None };
        Jwt::new(Algorithm::Hs256, files, Duration::from_secs(60)).unwrap()
    };
    let jwt = Arc::new(with_secret(b"a secret of some length"));
    let mut options = cheap();
    options.auth.tokens = TokenKind::Jwt(Arc::clone(&jwt));
    let own = cluster(1, options, Seams::system()).await.remove(0);
    let client = own.client();
    let (root, alice) = client.secure().await;
    alice.put("a/1", "v").await.unwrap();
    assert_eq!(alice.put("b", "v").await, denied());
    let wall = Seams::system().clock.wall();
    let forged = client.with(with_secret(b"x").sign("root", 99, wall).unwrap());
    assert_eq!(forged.put("b", "v").await, refusal(Unauthenticated, "invalid auth token"));

    root.grant("role", Type::Readwrite, ("b", "")).await.unwrap();
    let old = refusal(InvalidArgument, "revision of auth store is old");
    assert_eq!(alice.put("b", "v").await, old);
    assert_eq!(alice.get("a/1", "").await.map(|_| ()), old);
    client.sign_in("alice", "alice-password").await.put("b", "v").await.unwrap();
    // A valid signature for a user that does not exist.
    let revision = own.member.core().auth().await.unwrap().revision();
    let nobody = client.with(jwt.sign("nobody", revision, wall).unwrap());
    assert_eq!(nobody.put("b", "v").await, denied());
    let list = told(nobody.auth().user_list(nobody.ask(pb::AuthUserListRequest {})).await);
    assert!(list.is_err());
    own.stop().await;
}
