//! HTTP requests to pods and Services through the API.

use crate::client::{Client, assert_refused, read};
use crate::world::{World, create, listen, pod};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use quorate_macros::async_impl;
use quorate_resources::ObjectKey;
use quorate_seams::spawn_detached;
use quorate_server::{Api, PodCommand, PodConnection, PodSession, PodStreamError, PodStreams};
use serde_json::json;
use std::convert::Infallible;
use std::sync::Arc;

const POD: &str = "/api/v1/namespaces/default/pods/box";
const SERVICE: &str = "/api/v1/namespaces/default/services";

/// Pods that have nothing but ports, to which this function connects.
#[derive(Debug)]
pub(crate) struct Ports(pub(crate) fn(&ObjectKey, u16) -> Result<PodConnection, PodStreamError>);

#[async_impl]
impl PodStreams for Ports {
    async fn exec(
        &self,
        _: &ObjectKey,
        _: &str,
        _: &PodCommand,
    ) -> Result<PodSession, PodStreamError> {
        Err(PodStreamError("there is nothing to run".to_owned()))
    }

    async fn attach(&self, _: &ObjectKey, _: &str, _: bool) -> Result<PodSession, PodStreamError> {
        Err(PodStreamError("there is nothing to join".to_owned()))
    }

    async fn connect(&self, pod: &ObjectKey, port: u16) -> Result<PodConnection, PodStreamError> {
        self.0(pod, port)
    }
}

fn mirror_port(pod: &ObjectKey, port: u16) -> Result<PodConnection, PodStreamError> {
    if (pod.name.as_str(), port) != ("box", 8080) {
        return Err(PodStreamError(format!("nobody listens at port {port} of {pod}")));
    }
    let (near, far) = tokio::io::duplex(1 << 16);
    let serving = http1::Builder::new().serve_connection(TokioIo::new(far), service_fn(mirror));
    drop(spawn_detached(serving));
    Ok(Box::new(near))
}

/// Responds with the request that it has received.
async fn mirror(request: Request<Incoming>) -> Result<Response<Full<Bytes>>, Infallible> {
    let has = |name: &str| request.headers().contains_key(name);
    let (method, path) = (request.method().to_string(), request.uri().to_string());
    if path == "/page" {
        let page = Response::builder().header("content-type", "text/html; charset=utf-8");
        return Ok(page.body(Full::from(r#"<a href="/a">a</a>"#)).unwrap());
    }
    let (secret, own) =
        (has("authorization") || has("x-remote-user"), has("x-own") && has("cookie"));
    let body = request.into_body().collect().await.unwrap().to_bytes();
    let said = json!({ "method": method, "path": path, "secret": secret, "own": own,
        "body": String::from_utf8_lossy(&body) });
    let answer = Response::builder().header("location", "/there").header("set-cookie", "a=b");
    Ok(answer.body(Full::from(said.to_string())).unwrap())
}

#[tokio::test]
async fn proxied_requests_lose_the_headers_meant_for_the_server() {
    let world = World::start().await;
    let api = Api::new(world.objects.clone()).with_streams(Arc::new(Ports(mirror_port)));
    let server = listen(api).await;
    let metadata =
        |name: &str| json!({ "name": name, "namespace": "default", "labels": { "app": "box" } });
    let mut pod = pod("box", "any");
    pod["metadata"] = metadata("box");
    pod["spec"]["containers"][0]["ports"] = json!([{ "name": "web", "containerPort": 8080 }]);
    create(&world.objects, pod).await;
    create(&world.objects, json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata("front"),
        "spec": { "selector": { "app": "box" }, "ports": [{ "name": "web", "port": 80, "targetPort": "web" }] } })).await;

    let mut client = Client::to(server.address()).await;
    let headers =
        [("authorization", "Bearer x"), ("cookie", "a=b"), ("x-remote-user", "a"), ("x-own", "1")];
    let path = format!("{POD}:web/proxy/a%2Fb/c?d=e");
    let response = client.send("POST", &path, &headers, "hello").await;
    assert_eq!(response.headers()["location"], format!("{POD}:web/proxy/there"));
    assert!(response.headers()["content-security-policy"].to_str().unwrap().starts_with("sandbox"));
    assert_eq!(response.headers()["set-cookie"], format!("a=b; Path={POD}:web/proxy/"));
    let expected = json!({ "method": "POST", "path": "/a%2Fb/c?d=e", "secret": false, "own": true, "body": "hello" });
    assert_eq!(read(response).await, (200, expected));

    let page = format!(r#"<a href="{POD}/proxy/a">a</a>"#);
    assert_eq!(client.get(&format!("{POD}/proxy/page")).await, (200, json!(page)));
    for (method, code) in [("GET", 301), ("HEAD", 301), ("POST", 200)] {
        let response = client.send(method, &format!("{POD}/proxy?a=b"), &[], "").await;
        let location = format!("{POD}/proxy/{}", if code == 301 { "?a=b" } else { "there" });
        assert_eq!(response.headers()["location"], location);
        assert_eq!(read(response).await.0, code);
    }

    // The endpoints exist once the pod is ready.
    let answer = loop {
        let (code, answer) = client.get(&format!("{SERVICE}/http:front:web/proxy/")).await;
        if code != 503 {
            break answer;
        }
        assert!(answer["message"].as_str().unwrap().contains("no endpoints available"), "{answer}");
        tokio::task::yield_now().await;
    };
    assert_eq!((&answer["method"], &answer["path"]), (&json!("GET"), &json!("/")));
    assert_refused(client.get(&format!("{POD}:1/proxy/")).await, 503, "port 1");
}
