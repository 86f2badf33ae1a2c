use super::*;
use crate::dns::custom::tests::config_map;
use crate::dns::zone::tests::shop;
use hickory_proto::op::{Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::A;
use hickory_proto::rr::{Name, RData, Record, RecordType};
use quorate_reconcile::{Cache, Feeder};
use quorate_test_support::eventually;

/// A server for a cluster that forwards only to the given upstream servers.
async fn server(upstreams: Vec<SocketAddr>) -> (DnsServer, Feeder, Arc<Cache>) {
    let (cache, feeder) = Cache::builder().synced(quorate_kinds::registry().into(), shop());
    let options = DnsOptions::default().upstreams(Upstreams::Given(upstreams));
    let options = options.upstream_timeout(Duration::from_secs(20));
    let (address, zone) = ("127.0.0.1:0".parse().unwrap(), LiveZone::follow(&cache));
    let server = DnsServer::bind(address, zone, options, Seams::system()).await.unwrap();
    (server, feeder, cache)
}

fn question(name: &str) -> Vec<u8> {
    let mut request = Message::new(7, MessageType::Query, OpCode::Query);
    request.add_query(Query::query(Name::from_ascii(name).unwrap(), RecordType::A));
    request.to_vec().unwrap()
}

async fn over_udp(server: &DnsServer, name: &str) -> Message {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    socket.send_to(&question(name), server.address()).await.unwrap();
    let mut answer = [0; 4096];
    let length = socket.recv(&mut answer).await.unwrap();
    Message::from_vec(&answer[..length]).unwrap()
}

fn addresses(answer: &Message) -> Vec<String> {
    answer.answers.iter().map(|record| record.data.to_string()).collect()
}

/// A response that resolves every name to the same address.
fn answer(request: &[u8]) -> Message {
    let mut reply = Message::from_vec(request).unwrap().into_response();
    let name = reply.queries[0].name().clone();
    reply.add_answer(Record::from_rdata(name, 60, RData::A(A::new(192, 0, 2, 1))));
    reply
}

/// Answers over UDP. The response for `long` is truncated.
async fn serve_udp(udp: UdpSocket, long: &str) {
    let mut request = [0; 4096];
    loop {
        let (length, client) = udp.recv_from(&mut request).await.unwrap();
        let mut reply = answer(&request[..length]);
        if reply.queries[0].name().to_ascii() == long {
            reply = reply.truncate();
        }
        udp.send_to(&reply.to_vec().unwrap(), client).await.unwrap();
    }
}

/// A name server for both protocols. The addresses of `www.example.test` do not fit into a datagram.
async fn other() -> (SocketAddr, TaskSet) {
    let (udp, tcp) = sockets("127.0.0.1:0".parse().unwrap()).await.unwrap();
    let (address, tasks) = (udp.local_addr().unwrap(), TaskSet::new());
    tasks.spawn(serve_udp(udp, "www.example.test."));
    tasks.spawn(async move {
        loop {
            let (mut stream, _) = tcp.accept().await.unwrap();
            let request = read_message(&mut stream).await.unwrap();
            write_message(&mut stream, &answer(&request).to_vec().unwrap()).await.unwrap();
        }
    });
    (address, tasks)
}

#[tokio::test]
async fn cluster_names_are_answered_and_others_forwarded() {
    let (upstream, _answering) = other().await;
    let (server, feeder, _cache) = server(vec![upstream]).await;
    assert_eq!(addresses(&over_udp(&server, "web.shop.svc.cluster.local.").await), ["10.0.0.7"]);
    assert_eq!(addresses(&over_udp(&server, "example.test.").await), ["192.0.2.1"]);
    let far = over_udp(&server, "far.shop.svc.cluster.local.").await;
    assert_eq!(addresses(&far), ["www.example.test.", "192.0.2.1"]);

    let mut stream = TcpStream::connect(server.address()).await.unwrap();
    for (name, address) in
        [("db-1.db.shop.svc.cluster.local.", "10.1.0.6"), ("b.test.", "192.0.2.1")]
    {
        write_message(&mut stream, &question(name)).await.unwrap();
        let answer = Message::from_vec(&read_message(&mut stream).await.unwrap()).unwrap();
        assert_eq!(addresses(&answer), [address], "{name}");
    }

    let web = shop().remove(0);
    feeder.remove(&web.group_kind(), web.key());
    loop {
        let gone = over_udp(&server, "web.shop.svc.cluster.local.").await;
        if gone.metadata.response_code == ResponseCode::NXDomain {
            break;
        }
    }
}

#[tokio::test]
async fn no_name_is_denied_before_the_cache_has_synced() {
    let (kind, web) = (shop()[0].group_kind(), "web.shop.svc.cluster.local.");
    let registry = Arc::new(quorate_kinds::registry());
    let known = Cache::builder().synced(Arc::clone(&registry), shop()).0.snapshot();
    let cases = [(None, ResponseCode::ServFail), (Some(known), ResponseCode::NoError)];
    for (known, code) in cases {
        let (cache, feeder) = Cache::builder().syncing(Arc::clone(&registry), [kind.clone()]);
        let zone = LiveZone::follow_syncing(cache, known.as_ref().map(crate::dns::Zone::read));
        let options = DnsOptions::default().upstreams(Upstreams::Given(Vec::new()));
        let address = "127.0.0.1:0".parse().unwrap();
        let server = DnsServer::bind(address, zone, options, Seams::system()).await.unwrap();
        assert_eq!(over_udp(&server, web).await.metadata.response_code, code);
        feeder.replace(&kind, |_| true, Vec::new());
        while over_udp(&server, web).await.metadata.response_code != ResponseCode::NXDomain {}
    }
}

#[tokio::test]
async fn an_external_name_is_resolved_where_only_udp_passes() {
    let (udp, answering) = (UdpSocket::bind("127.0.0.1:0").await.unwrap(), TaskSet::new());
    let (server, _feeder, _cache) = server(vec![udp.local_addr().unwrap()]).await;
    answering.spawn(serve_udp(udp, ""));
    let far = over_udp(&server, "far.shop.svc.cluster.local.").await;
    assert_eq!(addresses(&far), ["www.example.test.", "192.0.2.1"]);
}

#[tokio::test]
async fn without_upstreams_only_cluster_names_resolve() {
    let (server, _feeder, _cache) = server(Vec::new()).await;
    let failed = over_udp(&server, "example.test.").await;
    assert_eq!(failed.metadata.response_code, ResponseCode::ServFail);
    assert_eq!(addresses(&over_udp(&server, "web.shop.svc.cluster.local.").await), ["10.0.0.7"]);
}

#[tokio::test]
async fn the_servers_of_a_domain_are_asked_while_the_config_map_names_them() {
    let (corp, _answering) = other().await;
    let (server, feeder, _cache) = server(Vec::new()).await;
    let map = config_map(serde_json::json!({
        "corp.server": format!("example.test {{\n forward . {corp}\n}}"),
        "wiki.override": "rewrite name wiki.test www.example.test",
    }));
    let is_resolved =
        async || addresses(&over_udp(&server, "a.example.test.").await) == ["192.0.2.1"];
    feeder.put(map.clone());
    eventually("the domain is forwarded", async || is_resolved().await).await;
    let wiki = over_udp(&server, "wiki.test.").await;
    assert_eq!(addresses(&wiki), ["192.0.2.1"]);
    assert_eq!(wiki.answers[0].name.to_ascii(), "wiki.test.");
    assert_eq!(over_udp(&server, "b.test.").await.metadata.response_code, ResponseCode::ServFail);
    feeder.remove(&map.group_kind(), map.key());
    eventually("the domain is forgotten", async || !is_resolved().await).await;
}
