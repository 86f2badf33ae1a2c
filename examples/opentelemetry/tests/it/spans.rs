//! Each span has its fields and its parent, and ends while the cluster goes on.

use crate::recorder::{self, all, ended};
use bytes::Bytes;
use http_body_util::Full;
use hyper::Request;
use quorate::Cluster;
use quorate::member::{Member, MemberOptions, Timing};
use quorate::seams::{Seams, unused_loopback};
use quorate::server::Api;
use quorate::server::access::User;
use quorate::store::Txn;
use quorate::types::{ClusterId, MemberId};
use quorate_test_support::eventually;
use std::collections::BTreeMap;
use std::time::Duration;
use tracing::Level;

const SECRET: &str = "hunter2";
const OK: (&str, &str) = ("outcome", "ok");

/// Sends a request with a secret in a header and in the query. Returns the response's status.
async fn send(api: &Api, method: &str, path: &str, body: String) -> u16 {
    let request = Request::builder().method(method).uri(format!("{path}?unknown={SECRET}"));
    let request = request.header("authorization", format!("Bearer {SECRET}"));
    let request = request.header("content-type", "application/yaml");
    api.handle(request.body(Full::new(Bytes::from(body))).unwrap()).await.status().as_u16()
}

fn deployment(name: &str, image: &str) -> String {
    format!(
        "{{apiVersion: apps/v1, kind: Deployment, metadata: {{name: {name}}}, spec: {{
          selector: {{matchLabels: {{app: {name}}}}},
          template: {{metadata: {{labels: {{app: {name}}}}}, spec: {{containers: [{{
            name: {name}, image: '{image}', args: ['1000'], env: [{{name: KEY, value: {SECRET}}}]
          }}]}}}}
        }}}}"
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pod_is_traced_from_the_request_to_its_end() {
    recorder::start();
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::builder().data_dir(dir.path()).agents(1).start().await.unwrap();
    let api = Api::new(cluster.objects().clone()).on_behalf(User::new("ada"));
    let path = "/apis/apps/v1/namespaces/default/deployments";
    assert_eq!(send(&api, "POST", path, deployment("web", "file:///bin/sleep")).await, 201);
    let fields = [
        ("http.request.method", "POST"),
        ("user.name", "ada"),
        ("verb", "create"),
        ("group", "apps"),
        ("resource", "deployments"),
        ("k8s.namespace.name", "default"),
        ("http.response.status_code", "201"),
    ];
    ended("request", &fields).await.child("raft.propose", &[OK]).await;

    let fields = [("reconciler", "deployment"), ("key", "default/web")];
    let reconcile = ended("reconcile", &fields).await;
    assert!(reconcile.parent.is_none() && reconcile.fields.contains_key("outcome"));
    reconcile.child("raft.propose", &[OK]).await;

    let start = ended("container.start", &[("k8s.container.name", "web")]).await;
    assert_eq!((start.parent, &*start.fields["outcome"]), (None, "started"));
    start.child("volumes.sync", &[]).await;
    start.child("image.pull", &[("container.image.name", "file:///bin/sleep")]).await;

    let pod = &*start.fields["k8s.pod.name"];
    let place = ended("place", &[("pod", &format!("default/{pod}")), ("placed", "1")]).await;
    let round = all().swap_remove(place.parent.unwrap());
    assert_eq!((round.name, round.parent), ("schedule", None));
    round.child("bind", &[("bound", "1")]).await.child("raft.propose", &[OK]).await;

    let proxy = format!("/api/v1/namespaces/default/pods/absent/proxy/{SECRET}");
    // This API has no way into pods.
    assert_eq!(send(&api, "GET", &proxy, String::new()).await, 503);
    ended("request", &[("subresource", "proxy"), ("otel.status_code", "error")]).await;
    assert_eq!(send(&api, "GET", &format!("/{SECRET}"), String::new()).await, 404);
    assert_eq!(send(&api, "GET", "/version", String::new()).await, 200);
    ended("request", &[("url.path", "/version")]).await;

    assert_eq!(send(&api, "DELETE", &format!("{path}/web"), String::new()).await, 200);
    ended("request", &[("verb", "delete"), ("name", "web")]).await;
    let stop = ended("pod.stop", &[("k8s.pod.name", pod)]).await;
    stop.child("container.stop", &[("k8s.container.name", "web"), ("graceful", "true")]).await;
    stop.child("raft.propose", &[OK]).await;

    cluster.load("broken.yaml", &deployment("broken", "file:///absent")).await.unwrap();
    ended("container.start", &[("outcome", "ErrImagePull"), ("otel.status_code", "error")]).await;

    let begun = all().len();
    eventually("all spans end", async || all()[..begun].iter().all(|it| it.is_closed)).await;
    for span in all() {
        assert_eq!(span.level, Level::DEBUG, "{span:?} would show in ordinary logs");
        assert!(span.fields.values().all(|value| !value.contains(SECRET)), "{span:?}");
    }
    cluster.shutdown().await.unwrap();
    Cluster::builder().data_dir(dir.path()).offline().stop_pods().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_member_is_traced_with_its_snapshot() {
    recorder::start();
    let (dir, addresses) = (tempfile::tempdir().unwrap(), unused_loopback(2).unwrap());
    let options = |at: usize, id: u64| {
        let dir = dir.path().join(id.to_string());
        let options = MemberOptions::new(ClusterId(7), MemberId(id), dir, addresses[at]);
        options.timing(Timing::fast()).snapshots(50, 20)
    };
    let alone = BTreeMap::from([(MemberId(0xa1), addresses[0].to_string())]);
    let leader = Member::start(options(0, 0xa1).peers(alone), Seams::system()).await.unwrap();
    leader.wait_ready(Duration::from_secs(120)).await.unwrap();
    for number in 0..400 {
        leader.store().txn(Txn::put(format!("key-{number}"), "value")).await.unwrap();
    }
    ended("raft.propose", &[("member", "a1"), OK]).await;
    assert!(ended("raft.build_snapshot", &[OK]).await.fields.contains_key("index"));

    let learner = Member::start(options(1, 0xb2).join(), Seams::system()).await.unwrap();
    leader.add_learner(MemberId(0xb2), addresses[1].to_string()).await.unwrap();
    ended("raft.change_members", &[("member", "a1"), ("change", "add"), ("peer", "b2"), OK]).await;
    ended("raft.send_snapshot", &[("peer", "b2"), OK]).await;
    ended("raft.install_snapshot", &[("member", "b2"), OK]).await;

    leader.remove(MemberId(0xc3)).await.unwrap_err();
    let failed = [("peer", "c3"), ("outcome", "failed"), ("otel.status_code", "error")];
    ended("raft.change_members", &failed).await;
    learner.shutdown().await.unwrap();
    leader.shutdown().await.unwrap();
}
