use super::*;
use crate::dns::zone::tests::{service, shop, slice_of, zone};
use hickory_proto::op::{MessageType, OpCode};
use hickory_proto::rr::rdata::A;
use quorate_seams::{Random, SeededRandom};
use serde_json::{Value, json};

const OWN: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(127, 0, 0, 53));

fn question(name: &str, kind: RecordType) -> Message {
    let mut request = Message::new(7, MessageType::Query, OpCode::Query);
    request.metadata.recursion_desired = true;
    request.add_query(Query::query(Name::from_ascii(name).unwrap(), kind));
    request
}

fn outcome(zone: &Zone, request: &Message) -> Outcome {
    respond(zone, OWN, &request.to_vec().unwrap(), Transport::Udp)
}

fn answer(zone: &Zone, request: &Message) -> Message {
    let Outcome::Answered(reply) = outcome(zone, request) else { panic!("no answer") };
    Message::from_vec(&reply).unwrap()
}

fn texts(records: &[Record]) -> Vec<String> {
    records.iter().map(|record| format!("{} {}", record.name, record.data)).collect()
}

#[test]
fn responses_have_records_or_a_negative_ttl() {
    let zone = zone(shop());
    let web = answer(&zone, &question("Web.shop.svc.Cluster.local.", RecordType::A));
    assert_eq!(texts(&web.answers), ["Web.shop.svc.Cluster.local. 10.0.0.7"], "as it was asked");
    let flags = (web.metadata.authoritative, web.metadata.recursion_available, web.metadata.id);
    assert_eq!(flags, (true, true, 7));

    let soa = "cluster.local. ns.dns.cluster.local. hostmaster.cluster.local. 1 7200 1800 86400 5";
    let none = |name: &str, kind, code| {
        let reply = answer(&zone, &question(name, kind));
        assert_eq!((reply.metadata.response_code, reply.answers.len()), (code, 0), "{name}");
        assert_eq!(texts(&reply.authorities), [soa]);
    };
    none("web.shop.svc.cluster.local.", RecordType::AAAA, ResponseCode::NoError);
    none("wob.shop.svc.cluster.local.", RecordType::A, ResponseCode::NXDomain);
    none("cluster.local.", RecordType::A, ResponseCode::NoError);

    let sql = answer(&zone, &question("_sql._tcp.db.shop.svc.cluster.local.", RecordType::SRV));
    assert_eq!((sql.answers.len(), sql.additionals.len()), (3, 3));
    let name = answer(&zone, &question("7.0.0.10.in-addr.arpa.", RecordType::PTR));
    assert_eq!(texts(&name.answers), ["7.0.0.10.in-addr.arpa. web.shop.svc.cluster.local."]);
}

#[test]
fn names_outside_the_cluster_are_forwarded() {
    let mut objects = shop();
    let near = json!({ "type": "ExternalName", "externalName": "web.shop.svc.cluster.local" });
    let round = json!({ "type": "ExternalName", "externalName": "round.shop.svc.cluster.local" });
    objects.extend([service("near", near), service("round", round)]);
    let zone = zone(objects);
    for name in ["example.test.", "1.2.0.192.in-addr.arpa.", "local.", "arpa."] {
        assert_eq!(
            outcome(&zone, &question(name, RecordType::A)),
            Outcome::Elsewhere(None),
            "{name}"
        );
    }
    let loopback = answer(&zone, &question("9.0.0.127.in-addr.arpa.", RecordType::PTR));
    assert_eq!(loopback.metadata.response_code, ResponseCode::NXDomain);
    assert_eq!(loopback.authorities[0].name.to_ascii(), "127.in-addr.arpa.");

    let far = question("far.shop.svc.cluster.local.", RecordType::A);
    let Outcome::Alias(alias) = outcome(&zone, &far) else { panic!("no alias") };
    assert_eq!(alias.question.name().to_ascii(), "www.example.test.");
    let address = Name::from_ascii("www.example.test.").unwrap();
    let address = Record::from_rdata(address, 9, RData::A(A::new(192, 0, 2, 1)));
    let reply = Message::from_vec(&alias.complete(ResponseCode::NoError, vec![address])).unwrap();
    assert_eq!(
        texts(&reply.answers),
        ["far.shop.svc.cluster.local. www.example.test.", "www.example.test. 192.0.2.1"]
    );
    let near = answer(&zone, &question("near.shop.svc.cluster.local.", RecordType::A));
    assert_eq!(near.answers.len(), 2, "the name and its address");
    let round = answer(&zone, &question("round.shop.svc.cluster.local.", RecordType::A));
    assert_eq!(round.metadata.response_code, ResponseCode::ServFail);
}

/// A headless Service with many endpoints.
fn crowd() -> Zone {
    let endpoints: Vec<Value> =
        (0..200).map(|at| json!({ "addresses": [format!("10.1.1.{at}")] })).collect();
    let headless = service("crowd", json!({ "clusterIP": "None" }));
    zone(vec![headless, slice_of("crowd", "crowd-x", json!([]), json!(endpoints))])
}

#[test]
fn large_responses_are_truncated_over_udp_and_whole_over_tcp() {
    let zone = crowd();
    let mut request = question("crowd.shop.svc.cluster.local.", RecordType::A);
    let small = answer(&zone, &request);
    assert!(small.metadata.truncation && (20..35).contains(&small.answers.len()));
    let mut edns = Edns::new();
    edns.set_max_payload(4096);
    request.set_edns(edns);
    let larger = answer(&zone, &request);
    assert!(larger.metadata.truncation && larger.answers.len() > 60 && larger.edns.is_some());
    let packet = request.to_vec().unwrap();
    let Outcome::Answered(whole) = respond(&zone, OWN, &packet, Transport::Tcp) else { panic!() };
    let whole = Message::from_vec(&whole).unwrap();
    assert!(!whole.metadata.truncation && whole.answers.len() == 200);
    request.metadata.id = 8;
    assert_ne!(answer(&zone, &request).answers[0], larger.answers[0], "each begins elsewhere");
}

#[test]
fn malformed_queries_are_refused_or_ignored() {
    let zone = zone(shop());
    let mut request = question("web.shop.svc.cluster.local.", RecordType::AXFR).to_vec().unwrap();
    let code = |packet: &[u8]| match respond(&zone, OWN, packet, Transport::Udp) {
        Outcome::Answered(reply) => Some(reply[3]),
        other => {
            assert_eq!(other, Outcome::Ignored);
            None
        }
    };
    assert_eq!(code(&request), Some(REFUSED));
    request[6..8].copy_from_slice(&[0xff, 0xff]);
    assert_eq!(code(&request), Some(MALFORMED), "it announces 65,535 answers");
    request[2] = 0x28;
    assert_eq!(code(&request), Some(NOT_IMPLEMENTED), "an update");
    request[2] = 0x80;
    assert_eq!(code(&request), None, "an answer");
    assert_eq!(code(&request[..11]), None);
}

#[test]
fn arbitrary_packets_cause_no_panic() {
    let zone = crowd();
    let names =
        ["crowd.shop.svc.cluster.local.", "_a._tcp.crowd.shop.svc.cluster.local.", "1.ip6.arpa."];
    let whole = names.map(|name| question(name, RecordType::ANY).to_vec().unwrap());
    let random = SeededRandom::new(53);
    let byte = || u8::try_from(random.below(256)).unwrap();
    for round in 0..3000 {
        let mut packet = whole[round % whole.len()].clone();
        for _ in 0..random.below(6) {
            let at = usize::try_from(random.below(packet.len() as u64)).unwrap();
            match random.below(4) {
                0 => packet.truncate(at.max(1)),
                1 => packet.insert(at, byte()),
                2 => packet.extend((0..random.below(40)).map(|_| byte())),
                _ => packet[at] = byte(),
            }
        }
        for (transport, limit) in
            [(Transport::Udp, usize::from(UDP_BYTES)), (Transport::Tcp, 65535)]
        {
            if let Outcome::Answered(reply) = respond(&zone, OWN, &packet, transport) {
                assert!(reply.len() <= limit && reply[..2] == packet[..2], "round {round}");
            }
        }
    }
}
