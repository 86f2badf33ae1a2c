//! HTTP requests to pods and Services through the API.

use crate::client::{Client, read};
use crate::world::{World, create};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use quorate_macros::async_impl;
use quorate_resources::ObjectKey;
use quorate_seams::{spawn, spawn_detached};
use quorate_server::{
    Api, PodCommand, PodConnection, PodSession, PodStreamError, PodStreams, Server,
};
use serde_json::{Value, json};
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::net::{TcpListener, TcpStream};

const POD: &str = "/api/v1/namespaces/default/pods/box";
const SERVICE: &str = "/api/v1/namespaces/default/services";

/// Nodes whose pods all have the same port.
#[derive(Debug)]
struct Nodes(SocketAddr);

#[async_impl]
impl PodStreams for Nodes {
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
        if (pod.name.as_str(), port) != ("box", 8080) {
            return Err(PodStreamError(format!("nobody listens at port {port} of {pod}")));
        }
        Ok(Box::new(TcpStream::connect(self.0).await.map_err(PodStreamError::of)?))
    }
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
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let nodes = Nodes(listener.local_addr().unwrap());
    let _serving = spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let connection = http1::Builder::new();
            let connection = connection.serve_connection(TokioIo::new(stream), service_fn(mirror));
            drop(spawn_detached(connection));
        }
    });
    let api = Api::new(world.objects.clone()).with_streams(Arc::new(nodes));
    let server = Server::start(api, "127.0.0.1:0").await.unwrap();
    let container = json!({ "name": "main", "image": "any", "ports": [{ "name": "web", "containerPort": 8080 }] });
    let metadata =
        |name: &str| json!({ "name": name, "namespace": "default", "labels": { "app": "box" } });
    create(
        &world.objects,
        json!({ "apiVersion": "v1", "kind": "Pod", "metadata": metadata("box"),
        "spec": { "containers": [container] } }),
    )
    .await;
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
    let (code, status) = client.json("GET", &format!("{POD}:1/proxy/"), Value::Null).await;
    assert!(code == 503 && status["message"].as_str().unwrap().contains("port 1"), "{status}");
}
