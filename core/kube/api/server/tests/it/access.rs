//! Authentication and authorization, on the level of requests and responses, without a socket.

use crate::captured_logs::{AuditFile, CapturedLogs};
use crate::client::{APPLY, MAPS, assert_refused, map, read, request, respond};
use crate::world::{self, create};
use bytes::Bytes;
use futures::FutureExt;
use futures::stream::{Pending, pending};
use http_body_util::StreamBody;
use hyper::Request;
use hyper::body::Frame;
use quorate_resources::Objects;
use quorate_seams::Seams;
use quorate_server::Api;
use quorate_server::access::{Access, AccountTokens, Rbac, Tokens, User};
use quorate_server::pki::Pki;
use serde_json::{Value, json};
use std::convert::Infallible;
use std::sync::Arc;

struct World {
    objects: Objects,
    api: Api,
}

impl World {
    async fn new() -> Self {
        let objects = world::objects(Seams::system()).await;
        let robot = json!({ "apiVersion": "v1", "kind": "ServiceAccount",
            "metadata": { "name": "robot", "namespace": "default" } });
        create(&objects, robot).await;
        let place = tempfile::tempdir().unwrap();
        let pki = Pki::open(place.path(), &[], objects.seams().clock.wall()).unwrap();
        let key = pki.account_key.as_bytes();
        let accounts = AccountTokens::new(objects.clone(), key, "https://cluster.test").unwrap();
        let rbac = Arc::new(Rbac::new(objects.clone()));
        rbac.bootstrap().await.unwrap();
        let tokens = Tokens::new().with("root", User::admin()).with("alice", User::new("alice"));
        let access = Access::new()
            .with_authenticator(Arc::new(tokens))
            .with_accounts(Arc::new(accounts))
            .with_rbac(rbac);
        let api = Api::new(objects.clone()).with_access(access);
        Self { objects, api }
    }

    /// Sends a request with a token; none if it is empty.
    async fn ask(&self, token: &str, method: &str, path: &str, body: Value) -> (u16, Value) {
        self.ask_with(token, method, path, &[], body).await
    }

    async fn ask_with(
        &self,
        token: &str,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: Value,
    ) -> (u16, Value) {
        let (bearer, mut headers) = (format!("Bearer {token}"), headers.to_vec());
        headers.extend((!token.is_empty()).then_some(("authorization", bearer.as_str())));
        read(self.api.handle(request(method, path, &headers, &body)).await).await
    }

    async fn review(&self, token: &str, path: &str, spec: Value) -> (u16, Value) {
        let (code, answer) = self.ask(token, "POST", path, json!({ "spec": spec })).await;
        (code, if code == 201 { answer["status"].clone() } else { answer })
    }
}

#[tokio::test]
async fn the_administrator_of_one_namespace_cannot_add_a_range_for_pods() {
    const DEFAULT: &str = "/api/v1/namespaces/default";
    let world = World::new().await;
    let binding = json!({ "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
        "metadata": { "name": "alice", "namespace": "default" },
        "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin" },
        "subjects": [{ "apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": "alice" }] });
    create(&world.objects, binding).await;
    let annotate = |name: &str| json!({ "metadata": { "annotations": { name: "10.64.0.0/11" } } });
    let range = annotate("quorate.dev/cluster-cidr");
    for path in [DEFAULT.to_owned(), format!("{DEFAULT}/status")] {
        world.ask("alice", "PATCH", &path, range.clone()).await;
        let (_, stored) = world.ask("root", "GET", DEFAULT, Value::Null).await;
        assert!(!stored.to_string().contains("10.64.0.0/11"), "{path}: {stored}");
    }
    let (code, status) = world.ask("alice", "PATCH", DEFAULT, range.clone()).await;
    assert!(code == 403 && status.to_string().contains("servicecidrs"), "{status}");
    assert_eq!(world.ask("root", "PATCH", DEFAULT, range).await.0, 200);
    assert_eq!(world.ask("alice", "PATCH", DEFAULT, annotate("example.com/note")).await.0, 200);
}

#[tokio::test]
async fn refusals_read_as_those_of_kubernetes() {
    let world = World::new().await;
    let unauthorized = json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
        "message": "Unauthorized", "reason": "Unauthorized", "code": 401,
    });
    for token in ["", "guessed"] {
        let got = world.ask(token, "GET", MAPS, Value::Null).await;
        assert_eq!(got, (401, unauthorized.clone()), "{token:?}");
    }
    let (code, status) = world
        .ask("alice", "GET", "/apis/apps/v1/namespaces/a/deployments/web/scale", Value::Null)
        .await;
    assert_eq!((code, &status["reason"]), (403, &json!("Forbidden")));
    assert_eq!(
        status["message"],
        "deployments.apps \"web\" is forbidden: User \"alice\" cannot get resource \
         \"deployments/scale\" in API group \"apps\" in the namespace \"a\""
    );
    assert_eq!(status["details"], json!({ "name": "web", "group": "apps", "kind": "deployments" }));
    let (code, status) = world.ask("alice", "GET", "/metrics", Value::Null).await;
    let message = json!("forbidden: User \"alice\" cannot get path \"/metrics\"");
    assert_eq!((code, &status["message"]), (403, &message));
    // Whether something exists is reported only to those who may read it.
    for (token, code) in [("alice", 403), ("root", 404)] {
        assert_eq!(world.ask(token, "GET", "/apis/none/v1/things", Value::Null).await.0, code);
        assert_eq!(world.ask(token, "GET", &format!("{MAPS}/none"), Value::Null).await.0, code);
    }
    assert_eq!(world.ask("root", "POST", MAPS, map("a")).await.0, 201);
}

#[tokio::test]
async fn logs_and_errors_contain_no_secrets() {
    const SECRETS: &str = "/api/v1/namespaces/default/secrets";
    /// A text, and the form in which it is stored.
    const SECRET: [&str; 2] = ["open-sesame-7421", "b3Blbi1zZXNhbWUtNzQyMQ=="];
    let world = World::new().await;
    let (heard, _guard) = CapturedLogs::begin();
    let [plain, encoded] = SECRET.map(|text| json!(text));
    let door = |fields: Value| {
        let mut secret =
            json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "door" } });
        secret.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        secret
    };
    let wrong = [
        json!({ "data": plain }),
        json!({ "data": [plain] }),
        json!({ "data": { "key": plain } }),
        json!({ "data": { "key": { "deep": plain } } }),
        json!({ "stringData": plain }),
        json!({ "stringData": { "key": [plain] } }),
        json!({ "type": "kubernetes.io/tls", "stringData": { "key": plain } }),
        json!({ "type": "kubernetes.io/dockerconfigjson", "data": { ".dockerconfigjson": encoded } }),
        json!({ "immutable": plain, "data": { "key": encoded } }),
    ];
    // Only the response to the sender may quote the secret: no other response and no log does.
    for fields in wrong {
        let (code, status) = world.ask("root", "POST", SECRETS, door(fields)).await;
        assert!((400..500).contains(&code), "{status}");
    }
    let mut answers = Vec::new();
    let frozen = door(json!({ "immutable": true, "stringData": { "key": plain } }));
    assert_eq!(world.ask("root", "POST", SECRETS, frozen).await.0, 201);
    let one = format!("{SECRETS}/door");
    let kind = [("content-type", "application/json-patch+json")];
    let is_other = json!([{ "op": "test", "path": "/data/key", "value": "other" }]);
    let is_plain = json!([{ "op": "test", "path": "/data/key", "value": plain }]);
    for (method, headers, body) in [
        ("PATCH", &[][..], json!({ "stringData": { "key": "other" } })),
        ("PATCH", &[], json!({ "data": plain })),
        ("PATCH", &kind, is_other),
        ("PATCH", &kind, is_plain),
        ("POST", &[], door(json!({ "stringData": { "key": plain } }))),
    ] {
        let path = if method == "POST" { SECRETS } else { &one };
        let is_known = body.to_string().contains(SECRET[0]);
        let (code, status) = world.ask_with("root", method, path, headers, body).await;
        assert!((400..500).contains(&code), "{status}");
        answers.extend((!is_known).then_some(status));
    }
    answers.push(world.ask(SECRET[0], "GET", SECRETS, Value::Null).await.1);
    answers.push(world.ask("alice", "GET", &one, Value::Null).await.1);
    let heard = heard.text();
    assert!(heard.contains("request failed"), "this finds what is there: {heard}");
    for text in answers.iter().map(Value::to_string).chain([heard]) {
        assert!(!SECRET.iter().any(|secret| text.contains(secret)), "{text}");
    }
}

#[tokio::test]
async fn pods_that_break_an_audited_standard_are_created_and_logged() {
    let mut world = World::new().await;
    let log = AuditFile::attach(&mut world.api, json!([{ "level": "Metadata" }]));
    let labels = json!({ "pod-security.kubernetes.io/audit": "baseline" });
    let metadata = json!({ "name": "shop", "labels": labels });
    let space = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": metadata });
    create(&world.objects, space).await;
    let (heard, _guard) = CapturedLogs::begin();
    let container = json!({ "name": "web", "image": "web" });
    let pod = json!({ "metadata": { "name": "web" }, "spec": { "containers": [container] } });
    let (code, answer) = world.ask("root", "POST", "/api/v1/namespaces/shop/pods", pod).await;
    assert_eq!(code, 201, "{answer}");
    let heard = heard.text();
    assert!(heard.contains("violates PodSecurity"), "{heard}");
    let event = log.last();
    let violations = &event["annotations"]["pod-security.kubernetes.io/audit-violations"];
    let violations = violations.as_str().unwrap_or_default();
    assert!(violations.starts_with("would violate PodSecurity \"baseline:latest\": "), "{event}");
}

#[tokio::test]
async fn a_changed_pod_template_is_judged_again() {
    const TEMPLATES: &str = "/api/v1/namespaces/shop/podtemplates";
    let mut world = World::new().await;
    let log = AuditFile::attach(&mut world.api, json!([{ "level": "Metadata" }]));
    let labels = json!({ "pod-security.kubernetes.io/audit": "baseline" });
    let metadata = json!({ "name": "shop", "labels": labels });
    let space = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": metadata });
    create(&world.objects, space).await;
    let spec = json!({ "containers": [{ "name": "web", "image": "web" }] });
    let template = json!({ "metadata": { "name": "web" }, "template": { "spec": spec } });
    let (code, mut stored) = world.ask("root", "POST", TEMPLATES, template).await;
    assert_eq!(code, 201, "{stored}");
    stored["template"]["spec"]["hostPID"] = json!(true);
    let (code, answer) = world.ask("root", "PUT", &format!("{TEMPLATES}/web"), stored).await;
    assert_eq!(code, 200, "{answer}");
    let event = log.last();
    let violations = &event["annotations"]["pod-security.kubernetes.io/audit-violations"];
    assert!(violations.as_str().unwrap_or_default().contains("hostPID=true"), "{event}");
}

type BodyFrame = Result<Frame<Bytes>, Infallible>;

/// A request whose body never arrives.
fn endless(token: &str) -> Request<StreamBody<Pending<BodyFrame>>> {
    let request = Request::post(MAPS).header("authorization", format!("Bearer {token}"));
    request.body(StreamBody::new(pending())).unwrap()
}

#[tokio::test]
async fn unauthenticated_and_cancelled_requests_are_audited_but_proxied_bodies_are_not() {
    let mut world = World::new().await;
    let rules =
        json!([{ "level": "Request", "verbs": ["create"], "resources": [{ "group": "" }] }]);
    let log = AuditFile::attach(&mut world.api, rules);

    assert_eq!(world.ask("guessed", "POST", MAPS, map("a")).await.0, 401);
    assert_eq!(log.last()["objectRef"]["resource"], "configmaps");
    assert_eq!(log.last()["responseStatus"]["code"], 401);

    // The client leaves before it has sent everything.
    let mut answer = Box::pin(world.api.handle(endless("root")));
    while !log.text().contains("RequestReceived") {
        assert!((&mut answer).now_or_never().is_none());
        tokio::task::yield_now().await;
    }
    drop(answer);
    assert_eq!(log.last()["stage"], "ResponseComplete");
    assert_eq!(log.last()["responseStatus"], Value::Null, "there was none");

    let login = "/api/v1/namespaces/default/pods/web/proxy/login";
    world.ask("root", "POST", login, json!({ "password": "open-sesame" })).await;
    assert_eq!(log.last()["objectRef"]["subresource"], "proxy");
    assert!(!log.text().contains("open-sesame"), "{}", log.text());
}

#[tokio::test]
async fn nothing_of_a_body_is_read_before_it_is_allowed() {
    let world = World::new().await;
    for (token, code) in [("guessed", 401), ("alice", 403)] {
        assert_eq!(world.api.handle(endless(token)).await.status(), code);
    }
}

#[tokio::test]
async fn clients_in_the_process_need_no_credentials_and_are_judged_all_the_same() {
    let world = World::new().await;
    let ask = async |api: &Api| respond(api, MAPS).await.status().as_u16();
    assert_eq!(ask(&world.api).await, 401);
    assert_eq!(ask(&world.api.on_behalf(User::new("alice"))).await, 403);
    assert_eq!(ask(&world.api.on_behalf(User::admin())).await, 200);
}

#[tokio::test]
async fn access_reviews_match_authorization() {
    let world = World::new().await;
    let access = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
    let list = json!({ "resourceAttributes": { "verb": "list", "resource": "configmaps", "namespace": "default" } });
    assert_eq!(
        world.review("alice", access, list.clone()).await,
        (201, json!({ "allowed": false }))
    );
    assert_eq!(world.review("root", access, list.clone()).await, (201, json!({ "allowed": true })));
    let both = json!({ "resourceAttributes": {}, "nonResourceAttributes": {} });
    for spec in [json!({}), both] {
        let (code, status) = world.review("root", access, spec).await;
        assert_eq!((code, &status["reason"]), (422, &json!("Invalid")));
    }
    // Reviews of other users need a permission.
    let others = "/apis/authorization.k8s.io/v1/subjectaccessreviews";
    let mut spec = list.clone();
    spec["user"] = json!("carol");
    spec["groups"] = json!(["system:masters"]);
    assert_eq!(world.review("alice", others, spec.clone()).await.0, 403);
    assert_eq!(world.review("root", others, spec.clone()).await.1, json!({ "allowed": true }));
    spec["groups"] = json!([]);
    assert_eq!(world.review("root", others, spec.clone()).await.1, json!({ "allowed": false }));
    let local = "/apis/authorization.k8s.io/v1/namespaces/default/localsubjectaccessreviews";
    assert_eq!(world.review("root", local, spec.clone()).await.1, json!({ "allowed": false }));
    let elsewhere = local.replace("default", "other");
    assert_eq!(world.review("root", &elsewhere, spec).await.0, 422);
    let rules = "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews";
    let (_, told) = world.review("alice", rules, json!({ "namespace": "default" })).await;
    assert_eq!(told["incomplete"], false);
    let named = |field: &str, text: &str| told[field].to_string().contains(text);
    assert!(named("resourceRules", "selfsubjectreviews") && named("nonResourceRules", "/healthz"));
    assert!(!named("resourceRules", "\"*\""));
    assert_eq!(world.review("alice", rules, json!({})).await.0, 400);
}

#[tokio::test]
async fn tokens_are_given_out_reviewed_and_bound() {
    let world = World::new().await;
    let account = "/api/v1/namespaces/default/serviceaccounts/robot/token";
    assert_eq!(world.ask("alice", "POST", account, json!({})).await.0, 403);
    let wanted = json!({ "spec": { "audiences": ["vault"], "expirationSeconds": 600 } });
    let (code, answer) = world.ask("root", "POST", account, wanted).await;
    assert_eq!((code, &answer["kind"]), (201, &json!("TokenRequest")));
    assert!(answer["status"]["expirationTimestamp"].as_str().unwrap().ends_with('Z'));
    let vault = answer["status"]["token"].as_str().unwrap().to_owned();
    assert_eq!(world.ask(&vault, "GET", "/version", Value::Null).await.0, 401, "it is not for us");
    let (_, answer) = world.ask("root", "POST", account, json!({})).await;
    let own = answer["status"]["token"].as_str().unwrap().to_owned();
    assert_eq!(world.ask(&own, "GET", "/version", Value::Null).await.0, 200);
    let reviews = "/apis/authentication.k8s.io/v1/tokenreviews";
    let review = async |token: &str, audiences: &[&str]| {
        let spec = json!({ "token": token, "audiences": audiences });
        world.review("root", reviews, spec).await.1
    };
    assert_eq!(world.review("alice", reviews, json!({ "token": own })).await.0, 403);
    let told = review(&own, &[]).await;
    assert_eq!(told["authenticated"], true);
    assert_eq!(told["user"]["username"], "system:serviceaccount:default:robot");
    assert_eq!(told["audiences"], json!(["https://cluster.test"]));
    assert_eq!(review(&vault, &["vault", "bank"]).await["audiences"], json!(["vault"]));
    let bad: [(&str, &[&str]); 3] = [(&vault, &["bank"]), ("guessed", &[]), ("alice", &["vault"])];
    for (token, audiences) in bad {
        let told = review(token, audiences).await;
        assert_eq!(told["authenticated"], Value::Null, "{token:.9}");
        assert!(told["error"].is_string());
    }
    assert_eq!(review("alice", &[]).await["user"]["username"], "alice");
}

fn role(rules: Value) -> Value {
    json!({ "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role",
        "metadata": { "name": "r" }, "rules": rules })
}

/// Gives alice a new role in the namespace `default`.
async fn grant(world: &World, name: &str, rules: Value) {
    let group = "/apis/rbac.authorization.k8s.io/v1/namespaces/default";
    let mut role = role(rules);
    role["metadata"]["name"] = json!(name);
    assert_eq!(world.ask("root", "POST", &format!("{group}/roles"), role).await.0, 201);
    let binding = json!({ "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
        "metadata": { "name": name }, "roleRef": { "kind": "Role", "name": name },
        "subjects": [{ "kind": "User", "name": "alice" }] });
    assert_eq!(world.ask("root", "POST", &format!("{group}/rolebindings"), binding).await.0, 201);
}

#[tokio::test]
async fn no_way_of_writing_a_role_gives_more_than_its_writer_has() {
    let world = World::new().await;
    // All verbs for roles, except those that would allow her to grant everything.
    let verbs = ["create", "get", "update", "patch"];
    let rules = json!([
        { "verbs": verbs, "apiGroups": ["rbac.authorization.k8s.io"], "resources": ["roles"] },
        { "verbs": ["get"], "apiGroups": [""], "resources": ["configmaps"], "resourceNames": ["a"] },
    ]);
    grant(&world, "own", rules).await;
    let all = "/apis/rbac.authorization.k8s.io/v1/namespaces/default/roles";
    let (one, own) = (format!("{all}/r"), format!("{all}/own"));
    let map = |names: Value| json!([{ "verbs": ["get"], "apiGroups": [""], "resources": ["configmaps"], "resourceNames": names }]);
    let before = world.objects.store().status().revision;
    let more = [
        map(json!(["b"])),
        map(json!([])),
        // A null is stored as a missing field, and must be checked as one.
        map(Value::Null),
        json!([{ "verbs": ["get"], "apiGroups": null, "resources": ["configmaps"] }, { "verbs": ["get"], "apiGroups": [""], "resources": ["pods"] }]),
        json!("everything"),
    ];
    for rules in more {
        for (method, path) in [("POST", all), ("PUT", own.as_str()), ("PATCH", own.as_str())] {
            let mut role = role(rules.clone());
            if method != "POST" {
                role["metadata"]["name"] = json!("own");
            }
            let (code, status) = world.ask("alice", method, path, role).await;
            assert!(matches!(code, 400 | 403 | 422), "{method} {rules}: {status}");
        }
        let applied = format!("{one}?fieldManager=alice&force=true");
        let (code, _) =
            world.ask_with("alice", "PATCH", &applied, &[APPLY], role(rules.clone())).await;
        assert!(matches!(code, 400 | 403 | 422 | 500), "apply {rules}");
    }
    assert_eq!(world.objects.store().status().revision, before, "nothing was written");
    let (code, status) = world.ask("alice", "POST", all, role(map(json!(["a"])))).await;
    assert_eq!(code, 201, "{status}");
    let (code, status) = world.ask("alice", "POST", all, role(json!([]))).await;
    assert_eq!(code, 409, "{status}");
}

#[tokio::test]
async fn an_apply_that_creates_needs_the_verb_create() {
    let world = World::new().await;
    let patcher = json!([{ "verbs": ["patch"], "apiGroups": [""], "resources": ["configmaps"] }]);
    grant(&world, "r", patcher).await;
    let path = format!("{MAPS}/a?fieldManager=x");
    let answer = world.ask_with("alice", "PATCH", &path, &[APPLY], map("a")).await;
    assert_refused(answer, 403, "cannot create resource");
    assert_eq!(world.ask_with("root", "PATCH", &path, &[APPLY], map("a")).await.0, 201);
    assert_eq!(world.ask_with("alice", "PATCH", &path, &[APPLY], map("a")).await.0, 200);
}

#[tokio::test]
async fn impersonation_must_be_fully_authorized() {
    let world = World::new().await;
    let who = "/apis/authentication.k8s.io/v1/selfsubjectreviews";
    let headers = [
        ("impersonate-user", "carol"),
        ("impersonate-group", "dev"),
        ("impersonate-extra-team", "a"),
    ];
    let (code, told) = world.ask_with("root", "POST", who, &headers, json!({})).await;
    assert_eq!(code, 201);
    let expected = json!({
        "username": "carol", "groups": ["dev", "system:authenticated"], "extra": { "team": ["a"] },
    });
    assert_eq!(told["status"]["userInfo"], expected);
    assert_eq!(world.ask_with("root", "GET", MAPS, &headers, Value::Null).await.0, 403);
    assert_eq!(world.ask_with("alice", "POST", who, &headers, json!({})).await.0, 403);
    let masters = [("impersonate-group", "system:masters")];
    assert_eq!(world.ask_with("alice", "GET", MAPS, &masters, Value::Null).await.0, 400);
    assert_eq!(world.ask_with("", "POST", who, &headers, json!({})).await.0, 401);
}
