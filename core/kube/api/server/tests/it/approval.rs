//! Certificates for users: requested, approved, and accepted by the API.

use crate::client::{APPLY, read, request, send};
use crate::world::empty_objects;
use quorate_kinds::ByteString;
use quorate_seams::Seams;
use quorate_server::Api;
use quorate_server::access::{
    Access, Authenticator, Certificates, Credentials, NodeSigner, Rbac, User,
};
use quorate_server::pki::Authority;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde_json::{Value, json};
use std::sync::Arc;

const REQUESTS: &str = "/apis/certificates.k8s.io/v1/certificatesigningrequests";
/// From `openssl req -new -newkey rsa:2048 -nodes -subj /O=dev/CN=alice`.
pub(crate) const ALICE: &str = "-----BEGIN CERTIFICATE REQUEST-----
MIICYzCCAUsCAQAwHjEMMAoGA1UECgwDZGV2MQ4wDAYDVQQDDAVhbGljZTCCASIw
DQYJKoZIhvcNAQEBBQADggEPADCCAQoCggEBAOcGBmNJbiwwn/Gfh8rTHI+JDP84
HMJ7Uq4z0SWBcEe487n+QGj9wb6PQRJntRF6jCIdy6J2FRmOcZt8CEEf5aF+cc0a
1WoWxwcRYsfrYnN/Jwzqjr/foO8swBt2BZNzWTspA5ssRE4U947qRG7TQnqpbDfs
Vo4/oSlMowAviOs95uiQjQE8Q7BLTAqjE7OmQQIG+8vqxuGOmh86T3olsluByVO3
to/AEuebTzjkrjmUyaOZM0LdDOKY3/JxXyMJO3VeK580SYcmJkVviWw32rzQg9WX
z+dtrZFmX/H3PHDp2WZ9UPZeML/uI7/+wVYmveZ3/FQhMwcXSXNtuv0YPRsCAwEA
AaAAMA0GCSqGSIb3DQEBCwUAA4IBAQAgrole8olB7jNM7KR5Zb8DMbodBk/6QdBw
2TxsqcvpWD1GiMl7fyaIhRWyn6tZ0+tnTzyYlAVo6vYD0mqNPFGFvq84OIUnkXhO
DSwAmENHUpXg7s6oZugSn2rmPuNT9sXtFIT2Wco7a1H0xoatqymoNcfDud/4dG5E
8hrtej6Dyvp1RWtkp6jB8h/urWGzGVSqpF4iNMBiL6rxHZhGjMTkcpQLaNEGlWqp
hBtBOL9LKHUBsp/bee67qc9fBZ4SB1FHeyIfwzw8JXpMP07hXIYI4gMKXSfF/Yw6
Z3jRBZP0GQnFkD8O+tB/lmfFDuM/UwU7LGHiPuxO+wGcm5IHOzF0
-----END CERTIFICATE REQUEST-----
";

pub(crate) fn signing_request(name: &str, request: &str) -> Value {
    let encoded = ByteString(request.as_bytes().to_vec());
    json!({ "apiVersion": "certificates.k8s.io/v1", "kind": "CertificateSigningRequest",
        "metadata": { "name": name }, "spec": { "request": encoded, "usages": ["client auth"],
            "signerName": "kubernetes.io/kube-apiserver-client", "username": "somebody else" } })
}

#[tokio::test]
async fn an_approved_request_gets_a_certificate_that_authenticates() {
    let seams = Seams::system();
    let (clock, now) = (seams.clock.clone(), seams.clock.wall());
    let objects = empty_objects(seams);
    let authority = Authority::create("quorate", now).unwrap();
    let certificates = Certificates::new(authority.certificate().as_bytes(), clock).unwrap();
    let rbac = Arc::new(Rbac::new(objects.clone()));
    rbac.bootstrap().await.unwrap();
    let signer = NodeSigner::new(objects.clone(), authority);
    let access = Access::new().with_node_signer(signer).with_rbac(rbac);
    let api = Api::new(objects).with_access(access);
    let admin = api.on_behalf(User::admin());

    let (code, asked) = send(&admin, "POST", REQUESTS, &signing_request("alice", ALICE)).await;
    assert_eq!((code, &asked["spec"]["username"]), (201, &json!("system:admin")), "{asked}");
    let approval = format!("{REQUESTS}/alice/approval");
    let mut approved = asked.clone();
    approved["status"]["conditions"] =
        json!([{ "type": "Approved", "status": "True", "reason": "Tested" }]);
    approved["spec"]["signerName"] = json!("example.com/other");
    let stranger = api.on_behalf(User::new("eve"));
    assert_eq!(send(&stranger, "PUT", &approval, &approved).await.0, 403);
    let (code, issued) = send(&admin, "PUT", &approval, &approved).await;
    assert_eq!((code, &issued["spec"]), (200, &asked["spec"]), "only the decision counts");
    let ByteString(pem) = serde_json::from_value(issued["status"]["certificate"].clone()).unwrap();
    let certificate = CertificateDer::from_pem_slice(&pem).unwrap();
    let shown = Credentials { certificates: Arc::from([certificate]), ..Credentials::default() };
    let known = certificates.authenticate(&shown).await.unwrap().unwrap();
    assert_eq!(known.user.name, "alice");
    assert_eq!(known.user.groups, ["dev"]);

    let applied = format!("{REQUESTS}/carol?fieldManager=test");
    let apply = request("PATCH", &applied, &[APPLY], &signing_request("carol", ALICE));
    let (code, applied) = read(admin.handle(apply).await).await;
    assert_eq!((code, &applied["spec"]["username"]), (201, &json!("system:admin")), "{applied}");

    let nonsense = signing_request("bob", "-----BEGIN CERTIFICATE REQUEST-----");
    assert_eq!(send(&admin, "POST", REQUESTS, &nonsense).await.0, 422);
}

#[tokio::test]
async fn all_errors_of_a_request_are_reported_and_nobody_owns_its_spec() {
    let api = Api::new(empty_objects(Seams::system()));
    let mut empty = signing_request("alice", ALICE);
    empty["spec"] = json!({});
    let (code, refusal) = send(&api, "POST", REQUESTS, &empty).await;
    let causes = refusal["details"]["causes"].as_array().unwrap();
    let fields: Vec<_> = causes.iter().map(|cause| cause["field"].as_str().unwrap()).collect();
    assert_eq!((code, fields), (422, vec!["spec.request", "spec.signerName", "spec.usages"]));
    let (code, created) = send(&api, "POST", REQUESTS, &signing_request("alice", ALICE)).await;
    assert_eq!((code, &created["metadata"]["managedFields"]), (201, &Value::Null));
}
