//! OpenID Connect discovery: a client verifies a token with nothing but the published documents.

use crate::client::Client;
use crate::world::{create, objects};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use quorate_auth::jwt::{Algorithm, Jwt, KeyFiles};
use quorate_resources::ObjectKey;
use quorate_seams::Seams;
use quorate_server::Api;
use quorate_server::access::{Access, AccountTokens, Rbac};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

const ISSUER: &str = "https://cluster.test";
/// What precedes the coordinates in the `SubjectPublicKeyInfo` of a P-256 key.
const KEY_HEAD: &str = "MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAE";

#[tokio::test]
async fn a_service_account_finds_the_key_of_its_token() {
    let objects = objects(Seams::system()).await;
    let account = json!({ "apiVersion": "v1", "kind": "ServiceAccount", "metadata": { "name": "a", "namespace": "default" } });
    create(&objects, account).await;
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap().serialize_pem();
    let accounts = Arc::new(AccountTokens::new(objects.clone(), key.as_bytes(), ISSUER).unwrap());
    let token =
        accounts.create(&ObjectKey::namespaced("default", "a"), Default::default()).await.unwrap();
    let rbac = Arc::new(Rbac::new(objects.clone()));
    rbac.bootstrap().await.unwrap();
    let access = Access::new().with_accounts(accounts).with_anonymous().with_rbac(rbac);
    let api = Api::new(objects.clone()).with_access(access);
    let (_server, mut client) = Client::with_server(api).await;

    let (path, bearer) = ("/.well-known/openid-configuration", format!("Bearer {token}"));
    assert_eq!(client.get(path).await.0, 403);
    let headers = [("authorization", bearer.as_str()), ("accept", "application/jwk-set+json")];
    let (_, configuration) = client.ask("GET", path, &headers[..1], "").await;
    assert_eq!(configuration["id_token_signing_alg_values_supported"], json!(["ES256"]));
    let path = configuration["jwks_uri"].as_str().unwrap().strip_prefix(ISSUER).unwrap();
    let (_, keys) = client.ask("GET", path, &headers, "").await;

    let decode = |text: &str| URL_SAFE_NO_PAD.decode(text).unwrap();
    let header: Value = serde_json::from_slice(&decode(token.split('.').next().unwrap())).unwrap();
    let key = &keys["keys"][0];
    assert!(header["kid"].is_string() && header["kid"] == key["kid"], "{header} {key}");
    let point =
        STANDARD.encode(["x", "y"].map(|name| decode(key[name].as_str().unwrap())).concat());
    let pem = format!("-----BEGIN PUBLIC KEY-----\n{KEY_HEAD}{point}\n-----END PUBLIC KEY-----\n");
    let files = KeyFiles { private: None, public: Some(pem.as_bytes()) };
    let verifier = Jwt::new(Algorithm::Es256, files, Duration::ZERO).unwrap();
    let claims = verifier.verify_claims(&token, objects.seams().clock.wall()).unwrap();
    assert_eq!(claims["iss"], configuration["issuer"]);
}
