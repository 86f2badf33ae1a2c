//! Host names that guests look up: they are resolved like in their pod.

use crate::support::{Bench, args};
use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::rdata::A;
use hickory_proto::rr::{RData, Record, RecordType};
use quorate_seams::{TaskSet, unused_loopback};
use quorate_test_support::{Need, require};
use std::io::{self};
use std::net::IpAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, UdpSocket};

const GUEST: &str = include_str!("names.wat");

/// The records of the DNS server: a Service, and a headless one with two pods.
const WEB: (&str, &[A]) = ("web.shop.svc.cluster.local.", &[A::new(10, 0, 0, 7)]);
const DB: (&str, &[A]) =
    ("db.shop.svc.cluster.local.", &[A::new(10, 0, 0, 8), A::new(10, 0, 0, 9)]);

/// A response. If the records do not fit into a packet, it is truncated.
fn answer(request: &[u8], most: usize) -> Vec<u8> {
    let mut reply = Message::from_vec(request).unwrap().into_response();
    let question = reply.queries[0].clone();
    let asked = question.name().to_ascii();
    let Some((_, pods)) = [WEB, DB].into_iter().find(|(name, _)| *name == asked) else {
        reply.metadata.response_code = ResponseCode::NXDomain;
        return reply.to_vec().unwrap();
    };
    reply.metadata.truncation = pods.len() > most;
    if question.query_type() == RecordType::A && pods.len() <= most {
        let record = |pod: &A| Record::from_rdata(question.name().clone(), 5, RData::A(*pod));
        reply.add_answers(pods.iter().map(record));
    }
    reply.to_vec().unwrap()
}

/// A DNS server at its own address, on the default port.
async fn server() -> io::Result<(IpAddr, TaskSet)> {
    let address = unused_loopback(1)?.remove(0).ip();
    let (udp, tcp) =
        (UdpSocket::bind((address, 53)).await?, TcpListener::bind((address, 53)).await?);
    let tasks = TaskSet::new();
    tasks.spawn(async move {
        let mut request = [0; 512];
        loop {
            let (length, client) = udp.recv_from(&mut request).await.unwrap();
            udp.send_to(&answer(&request[..length], 1), client).await.unwrap();
        }
    });
    tasks.spawn(async move {
        loop {
            let (mut stream, _) = tcp.accept().await.unwrap();
            let mut request = vec![0; stream.read_u16().await.unwrap().into()];
            stream.read_exact(&mut request).await.unwrap();
            let answer = answer(&request, usize::MAX);
            stream.write_u16(answer.len().try_into().unwrap()).await.unwrap();
            stream.write_all(&answer).await.unwrap();
        }
    });
    Ok((address, tasks))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_guest_resolves_names_like_a_process_of_its_pod() {
    let Some((server, _answering)) = require(Need::Privilege("port 53"), server().await) else {
        return;
    };
    let bench = Bench::with(|it| it.network.outbound = vec!["10.0.0.0/8:80".parse().unwrap()]);
    let settings = format!(
        "nameserver {server}\nsearch shop.svc.cluster.local svc.cluster.local\noptions ndots:5\n"
    );
    std::fs::write(bench.path("etc-resolv.conf"), settings).unwrap();
    std::fs::write(bench.path("etc-hosts"), "10.1.2.3\tlegacy.test old\n").unwrap();
    let mut spec = bench.task(&bench.wat("names.wasm", GUEST));
    let known = ["web", "web.shop", "web.shop.svc.cluster.local", "db", "old", "10.0.0.1"];
    spec.args = args(&[&known[..], &["nobody", "no name"]].concat());
    let found = bench.output(&spec).await;
    let (web, db) = ("0a000007", "0a0000080a000009");
    // The last two are the error codes for an unknown name and for a malformed one.
    assert_eq!(found, [web, web, web, db, "0a010203", "0a000001", "12", "03"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_guest_without_network_access_resolves_no_names() {
    let bench = Bench::new();
    std::fs::write(bench.path("etc-hosts"), "10.1.2.3 old\n").unwrap();
    let mut spec = bench.task(&bench.wat("names.wasm", GUEST));
    spec.args = args(&["old"]);
    assert_eq!(bench.output(&spec).await, ["14"]);
}
