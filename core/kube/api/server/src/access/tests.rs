mod claim_status;
mod cluster;
mod connections;
mod nodes;
mod revocations;
mod sessions;
mod subresources;

use super::*;
use quorate_seams::{ManualClock, OsDisk, Seams, SeededRandom};
use quorate_store::MemoryStore;
use rcgen::KeyPair;
use serde_json::{Value, json};

pub(crate) fn objects() -> (Arc<ManualClock>, quorate_resources::Objects) {
    let clock = ManualClock::new();
    let seams = Seams {
        clock: clock.clone(),
        random: Arc::new(SeededRandom::new(7)),
        disk: Arc::new(OsDisk),
    };
    let store = MemoryStore::new(clock.clone());
    let registry = Arc::new(quorate_kinds::registry());
    (clock, quorate_resources::Objects::new(store, registry, seams))
}

pub(crate) async fn create(objects: &quorate_resources::Objects, value: Value) -> Value {
    let object = quorate_resources::Object::from_value(value).unwrap();
    json!(objects.create(object).await.unwrap())
}

/// An object of the core group, in this namespace if its kind has one.
pub(crate) fn named_in(namespace: &str, kind: &str, name: &str) -> Value {
    let is_namespaced = !matches!(kind, "Namespace" | "Node" | "PersistentVolume");
    let metadata = json!({ "name": name, "namespace": is_namespaced.then_some(namespace) });
    json!({ "apiVersion": "v1", "kind": kind, "metadata": metadata })
}

pub(super) fn in_shop(kind: &str, name: &str) -> Value {
    named_in("shop", kind, name)
}

/// The Node of an agent.
pub(super) fn joined(name: &str) -> Value {
    let metadata =
        json!({ "name": name, "annotations": { "quorate.dev/agent-certificate": "00" } });
    json!({ "apiVersion": "v1", "kind": "Node", "metadata": metadata })
}

pub(super) fn new_key() -> KeyPair {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap()
}

fn tokens() -> Access {
    let tokens = Tokens::new().with("a", User::new("alice")).with("r", User::admin());
    Access::new().with_authenticator(Arc::new(tokens))
}

fn is_unauthorized<T>(result: Result<T, Failure>) -> bool {
    matches!(result, Err(Failure::Unauthorized))
}

#[tokio::test]
async fn bad_credentials_never_make_somebody_anonymous() {
    let access = tokens();
    let alice = access.identify(&Credentials::token("a")).await.unwrap().0;
    assert_eq!(alice, User::new("alice").with_group("system:authenticated"));
    assert!(is_unauthorized(access.identify(&Credentials::token("b")).await));
    assert!(is_unauthorized(access.identify(&Credentials::default()).await));
    let access = access.with_anonymous();
    assert!(is_unauthorized(access.identify(&Credentials::token("b")).await));
    assert_eq!(access.identify(&Credentials::default()).await.unwrap().0, User::anonymous());
    let anybody = Access::open().identify(&Credentials::token("b")).await.unwrap().0;
    assert_eq!(anybody, User::admin());
}

#[derive(Debug)]
struct OfDeletedNode;

#[quorate_macros::async_impl]
impl Authenticator for OfDeletedNode {
    async fn authenticate(
        &self,
        _: &Credentials,
    ) -> Result<Option<Authenticated>, AuthenticateError> {
        Err(AuthenticateError::NodeDeleted { name: "a".to_owned() })
    }
}

#[tokio::test]
async fn the_refusal_of_a_deleted_node_has_a_cause_and_the_text_that_older_agents_know() {
    let access = Access::new().with_authenticator(Arc::new(OfDeletedNode));
    let failure = access.identify(&Credentials::token("a")).await.err().unwrap();
    let status = failure.status(&quorate_kinds::registry());
    assert_eq!(status["code"], 401);
    assert_eq!(status["details"]["causes"][0]["reason"], "NodeDeleted");
    let message = status["message"].as_str().unwrap();
    assert!(message.starts_with("the certificate has ended with its node"), "{message}");
}

#[derive(Debug)]
struct Careless;

#[quorate_macros::async_impl]
impl Authenticator for Careless {
    async fn authenticate(
        &self,
        credentials: &Credentials,
    ) -> Result<Option<Authenticated>, AuthenticateError> {
        let name = credentials.token.as_deref().and_then(|it| it.strip_prefix("user:"));
        Ok(Some(User::new(name.expect("secret")).into()))
    }
}

#[quorate_macros::async_impl]
impl Authorizer for Careless {
    async fn authorize(&self, _: &User, _: &Action) -> Result<Verdict, Error> {
        panic!("secret")
    }

    fn allows_now(&self, _: &User, _: &Action) -> Option<bool> {
        panic!("secret")
    }

    async fn rules(&self, _: &User, _: &str) -> Result<Option<Vec<Rule>>, Error> {
        panic!("secret")
    }
}

#[tokio::test]
async fn a_panic_fails_one_request_and_allows_nothing() {
    let access = Access::new().with_anonymous().with_authenticator(Arc::new(Careless));
    let access = access.with_authorizer(Arc::new(Careless)).with_authorizer(Arc::new(AlwaysAllow));
    let failure = access.identify(&Credentials::token("a")).await.err().unwrap();
    assert!(failure.code() == 500 && !failure.to_string().contains("secret"), "{failure}");
    let user = access.identify(&Credentials::token("user:ada")).await.unwrap().0;
    let action = Action::resource("get", "", "pods");
    assert!(!access.allows_now(&user, &action, None));
    assert!(access.judge(&user, &action).await.is_err() && access.rules(&user, "").await.is_err());
}

/// Always makes the same decision.
#[derive(Debug)]
struct FixedVerdict(Verdict);

#[quorate_macros::async_impl]
impl Authorizer for FixedVerdict {
    async fn authorize(&self, _: &User, _: &Action) -> Result<Verdict, Error> {
        Ok(self.0.clone())
    }

    async fn rules(&self, _: &User, _: &str) -> Result<Option<Vec<Rule>>, Error> {
        Ok(None)
    }
}

#[tokio::test]
async fn the_first_opinion_decides_and_masters_come_first() {
    let action = Action::resource("get", "", "pods");
    let with = |verdicts: &[Verdict]| {
        let says = |access: Access, verdict: &Verdict| {
            access.with_authorizer(Arc::new(FixedVerdict(verdict.clone())))
        };
        verdicts.iter().fold(Access::new(), says)
    };
    let allow = Verdict::Allow("a".into());
    let deny = Verdict::Deny("d".into());
    let none = |text: &str| Verdict::NoOpinion(text.into());
    let alice = User::new("alice");
    for (verdicts, expected) in [
        (vec![], none("")),
        (vec![none("x"), none(""), none("y")], none("x\ny")),
        (vec![none("x"), allow.clone(), deny.clone()], allow.clone()),
        (vec![deny.clone(), allow.clone()], deny.clone()),
    ] {
        assert_eq!(with(&verdicts).judge(&alice, &action).await.unwrap(), expected);
    }
    let judged = with(std::slice::from_ref(&deny)).judge(&User::admin(), &action).await.unwrap();
    assert!(matches!(judged, Verdict::Allow(_)));
    assert!(!with(&[deny]).rules(&alice, "a").await.unwrap().1, "the rules are not all");
}

#[tokio::test]
async fn the_policy_follows_every_change_of_roles_and_bindings() {
    let (_, objects) = objects();
    let rbac = Rbac::new(objects.clone());
    let bob = User::new("bob");
    let list = Action::resource("list", "", "nodes");
    let allowed = async || {
        let early = rbac.allows_now(&bob, &list);
        let allowed = matches!(rbac.authorize(&bob, &list).await.unwrap(), Verdict::Allow(_));
        assert!(early.is_none_or(|early| early == allowed), "what is known is never old");
        assert_eq!(rbac.allows_now(&bob, &list), Some(allowed));
        allowed
    };
    assert!(!allowed().await);
    rbac.bootstrap().await.unwrap();
    let revision = objects.store().status().revision;
    rbac.bootstrap().await.unwrap();
    assert_eq!(objects.store().status().revision, revision, "a second time changes nothing");
    assert!(!allowed().await);
    let binding = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding",
        "metadata": { "name": "b" }, "roleRef": { "kind": "ClusterRole", "name": "cluster-admin" },
        "subjects": [{ "kind": "User", "name": "bob" }],
    });
    for _ in 0..3 {
        create(&objects, binding.clone()).await;
        assert!(allowed().await);
        let kind = GroupKind::new("rbac.authorization.k8s.io", "ClusterRoleBinding");
        let key = ObjectKey::cluster("b");
        objects.delete(&kind, &key, Default::default()).await.unwrap();
        assert!(!allowed().await);
    }
}
