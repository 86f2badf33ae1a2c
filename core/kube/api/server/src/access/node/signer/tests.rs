use super::*;
use crate::access::tests::{create, joined, named_in, new_key, objects};
use crate::access::{Authenticator, Credentials, NewJoinToken};
use quorate_auth::certificate::subject;
use quorate_seams::ManualClock;
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};
use rustls::pki_types::CertificateDer;
use std::sync::Arc;

fn node_kind() -> GroupKind {
    GroupKind::new("", "Node")
}

struct Fixture {
    clock: Arc<ManualClock>,
    objects: Objects,
    signer: NodeSigner,
}

impl Fixture {
    async fn open() -> Self {
        let (clock, objects) = objects();
        create(&objects, named_in("", "Namespace", "kube-system")).await;
        let authority = Authority::create("test", objects.seams().clock.wall()).unwrap();
        let signer = NodeSigner::new(objects.clone(), authority);
        Self { clock, objects, signer }
    }

    /// A new join token, as the user that it authenticates.
    async fn token(&self, token: NewJoinToken) -> User {
        let (secret, text) = token.make(self.objects.seams());
        self.objects.create(secret).await.unwrap();
        let tokens = JoinTokens::new(self.objects.clone());
        tokens.authenticate(&Credentials::token(text)).await.unwrap().unwrap().user
    }

    /// The organisation and name in the certificate that a user gets.
    async fn ask(&self, user: &User, name: &str, key: &KeyPair) -> Result<String, String> {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, "system:nodes");
        params.distinguished_name.push(DnType::CommonName, name);
        let request = params.serialize_request(key).unwrap();
        let request = SigningRequest::read(request.der()).unwrap();
        let signed = self.signer.sign(user, None, &request, MAX_LIFETIME).await;
        let signed = signed.map_err(|failure| failure.to_string())?;
        let certificate = CertificateDer::from_pem_slice(signed.as_bytes()).unwrap();
        let subject = subject(&certificate).unwrap();
        Ok(format!("{} {}", subject.organizations.join(","), subject.common_name))
    }
}

#[tokio::test]
async fn a_join_token_gets_a_certificate_for_one_node() {
    let fixture = Fixture::open().await;
    let token = fixture.token(NewJoinToken::new()).await;
    let key = new_key();
    let other = new_key();
    let got = fixture.ask(&token, "system:node:a", &key).await.unwrap();
    assert_eq!(got, "system:nodes system:node:a");
    // The response may have been lost.
    fixture.ask(&token, "system:node:a", &key).await.unwrap();
    let error = fixture.ask(&token, "system:node:b", &other).await.unwrap_err();
    assert!(error.contains("is for node \"a\""), "{error}");
    for name in ["alice", "system:node:", "system:node:A b", "system:masters"] {
        assert!(fixture.ask(&token, name, &key).await.is_err(), "{name}");
    }
    let alice = User::new("alice");
    assert!(fixture.ask(&alice, "system:node:c", &key).await.is_err());
    assert!(fixture.ask(&alice.with_group("system:masters"), "system:node:c", &key).await.is_ok());
}

#[tokio::test]
async fn a_name_that_a_node_has_is_given_to_no_other() {
    let fixture = Fixture::open().await;
    let (key, other) = (new_key(), new_key());
    let first = fixture.token(NewJoinToken::new()).await;
    fixture.ask(&first, "system:node:a", &key).await.unwrap();
    create(&fixture.objects, joined("a")).await;
    let second = fixture.token(NewJoinToken::new()).await;
    let error = fixture.ask(&second, "system:node:a", &other).await.unwrap_err();
    assert!(error.contains("has joined already"), "{error}");
    let this = User::new("system:node:a").with_group("system:nodes");
    fixture.ask(&this, "system:node:a", &other).await.unwrap();
    assert!(fixture.ask(&this, "system:node:b", &other).await.is_err());

    create(&fixture.objects, named_in("", "Node", "server")).await;
    let mut server =
        fixture.objects.get(&node_kind(), &ObjectKey::cluster("server")).await.unwrap();
    server.body.insert("status".to_owned(), json!({ "nodeInfo": { "kubeletVersion": "v1.34.0" } }));
    fixture.objects.update_status(server).await.unwrap();
    let error = fixture.ask(&second, "system:node:server", &other).await.unwrap_err();
    assert!(error.contains("runs in the process of a server"), "{error}");

    // A node that release 0.1 has registered has no certificate, only the shared token.
    create(&fixture.objects, joined("old")).await;
    assert!(fixture.ask(&second, "system:node:old", &key).await.is_err());
    let shared = User::new("system:node").with_group("system:bootstrappers");
    fixture.ask(&shared, "system:node:old", &key).await.unwrap();
    assert!(fixture.ask(&shared, "system:node:old", &other).await.is_err());

    fixture
        .objects
        .delete(&node_kind(), &ObjectKey::cluster("a"), Default::default())
        .await
        .unwrap();
    fixture.ask(&second, "system:node:a", &key).await.unwrap();
}

#[tokio::test]
async fn a_node_that_was_off_for_longer_than_a_year_gets_in_with_a_new_token() {
    let fixture = Fixture::open().await;
    let (key, other) = (new_key(), new_key());
    let first = fixture.token(NewJoinToken::new()).await;
    fixture.ask(&first, "system:node:a", &key).await.unwrap();
    create(&fixture.objects, joined("a")).await;
    let second = fixture.token(NewJoinToken::new()).await;
    assert!(fixture.ask(&second, "system:node:a", &other).await.is_err(), "the certificate holds");
    fixture.clock.advance(MAX_LIFETIME + Duration::from_secs(1));
    let late = fixture.token(NewJoinToken::new()).await;
    fixture.ask(&late, "system:node:a", &other).await.unwrap();
}
