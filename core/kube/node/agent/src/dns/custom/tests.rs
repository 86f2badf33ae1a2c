use crate::dns::Zone;
use crate::dns::respond::{Outcome, Transport, respond};
use crate::dns::zone::tests::{service, shop, zone};
use hickory_proto::op::{Message, MessageType, OpCode, Query};
use hickory_proto::rr::{Name, RecordType};
use quorate_resources::Object;
use serde_json::{Value, json};

/// The ConfigMap with these keys.
pub(crate) fn config_map(data: Value) -> Object {
    let metadata =
        json!({ "name": "coredns-custom", "namespace": "kube-system", "resourceVersion": "2" });
    let map =
        json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data });
    Object::from_value(map).unwrap()
}

fn customized(data: Value) -> Zone {
    zone(shop().into_iter().chain([config_map(data)]).collect())
}

/// The records of an answer, else its code, or who is asked.
fn ask(zone: &Zone, name: &str, kind: RecordType) -> String {
    let mut request = Message::new(0, MessageType::Query, OpCode::Query);
    request.add_query(Query::query(Name::from_ascii(name).unwrap(), kind));
    match respond(zone, [10, 1, 1, 1].into(), &request.to_vec().unwrap(), Transport::Udp) {
        Outcome::Answered(reply) => {
            let reply = Message::from_vec(&reply).unwrap();
            if reply.answers.is_empty() {
                return format!("{:?}", reply.metadata.response_code);
            }
            assert_eq!(reply.answers[0].name.to_ascii(), name);
            reply.answers.iter().map(|it| it.data.to_string()).collect::<Vec<_>>().join(" ")
        }
        Outcome::Elsewhere(None) => "upstream".to_owned(),
        Outcome::Elsewhere(Some(servers)) => format!("{servers:?}"),
        Outcome::Alias(alias) => format!("{} at {:?}", alias.question.name(), alias.servers),
        Outcome::Ignored => panic!("{name} is ignored"),
    }
}

#[track_caller]
fn resolves(zone: &Zone, cases: &[(&str, &str)]) {
    for (name, wanted) in cases {
        assert_eq!(ask(zone, name, RecordType::A), *wanted, "{name}");
    }
}

#[test]
fn the_server_is_kube_dns_unless_a_service_has_that_name() {
    let name = "kube-dns.kube-system.svc.cluster.local.";
    let plain = zone(shop());
    resolves(&plain, &[(name, "10.1.1.1"), ("kube-system.svc.cluster.local.", "NoError")]);
    resolves(&plain, &[("kube-dns.shop.svc.cluster.local.", "NXDomain")]);
    assert_eq!(ask(&plain, name, RecordType::AAAA), "NoError");
    for port in ["_dns._udp", "_dns-tcp._tcp"] {
        let found = ask(&plain, &format!("{port}.{name}"), RecordType::SRV);
        assert_eq!(found, format!("0 100 53 {name}"));
    }
    for (address, wanted) in [("10.0.0.10", "10.0.0.10"), ("None", "NXDomain")] {
        let mut own = service("kube-dns", json!({ "clusterIP": address }));
        own.metadata.namespace = Some("kube-system".to_owned());
        resolves(&zone(vec![own]), &[(name, wanted)]);
    }
}

#[test]
fn hosts_are_answered_and_other_names_fall_through() {
    let zone = customized(json!({
        "own.server": "example.org {\n  hosts {\n    192.0.2.9 git.example.org\n    fallthrough\n  }\n}",
        "lab.server": "\u{feff}Lab.Test:53, b.test\r\n{\r\n errors\r\n hosts { 192.0.2.1 NAS.lab.test. # disks\r\n 192.0.2.2 nas.lab.test }\r\n}\r\n",
        "all.override": "hosts /etc/coredns/custom/more.hosts {\n 2001:db8::1 six\n}",
        "more.hosts": "# printers\n10.0.0.7 printer print_2\n",
        "empty.server": "",
    }));
    assert_eq!(zone.warnings(), [""; 0]);
    resolves(
        &zone,
        &[
            ("Git.example.org.", "192.0.2.9"),
            ("www.example.org.", "upstream"),
            ("nas.lab.test.", "192.0.2.1 192.0.2.2"),
            ("other.lab.test.", "NXDomain"),
            ("b.test.", "NXDomain"),
            ("slab.test.", "upstream"),
            ("print_2.", "10.0.0.7"),
            ("six.", "NoError"),
            ("web.shop.svc.cluster.local.", "10.0.0.7"),
        ],
    );
    assert_eq!(ask(&zone, "six.", RecordType::AAAA), "2001:db8::1");
    assert_eq!(ask(&zone, "9.2.0.192.in-addr.arpa.", RecordType::PTR), "git.example.org.");
    let service = ask(&zone, "7.0.0.10.in-addr.arpa.", RecordType::PTR);
    assert_eq!(service, "web.shop.svc.cluster.local.");
}

#[test]
fn rewritten_names_are_answered_under_the_name_that_was_asked() {
    let zone = customized(json!({
        "a.override": r#"
            rewrite name shop.example.org web.shop.svc.cluster.local
            rewrite name suffix .old.test .shop.svc.cluster.local answer auto
            rewrite continue name prefix legacy- w
            rewrite name substring .inner. .shop.svc.cluster.
            rewrite name exact www.example.test mirror.test
            rewrite name a.test b.test
            rewrite name b.test a.test"#,
        "b.server": r#"apps.test {
            rewrite stop {
                name regex "^(\w+)\.(.*)\.apps\.test$" {1}.{2}.svc.cluster.local
                answer name (.*)\.(.*)\.svc\.cluster\.local {1}.{2}.apps.test
            }
            rewrite name regex .* web.shop.svc.cluster.local
            forward . /etc/resolv.conf
        }"#,
    }));
    assert_eq!(zone.warnings(), [""; 0]);
    resolves(
        &zone,
        &[
            ("Shop.example.org.", "10.0.0.7"),
            ("a.shop.example.org.", "upstream"),
            ("web.old.test.", "10.0.0.7"),
            ("gone.old.test.", "NXDomain"),
            ("legacy-eb.inner.local.", "10.0.0.7"),
            ("primary.db.old.test.", "10.1.0.5"),
            ("web.shop.apps.test.", "10.0.0.7"),
            ("gone.shop.apps.test.", "NXDomain"),
            ("any.apps.test.", "10.0.0.7"),
            ("far.shop.svc.cluster.local.", "mirror.test. at None"),
            ("a.test.", "b.test. at None"),
        ],
    );
}

#[test]
fn the_servers_of_the_longest_domain_are_asked() {
    let zone = customized(json!({
        "a.override": "forward . 192.0.2.1\nforward . 192.0.2.8\nrewrite name wiki wiki.corp.test",
        "b.server": "corp.test:53 10.9.0.0/16 {\n cache 30\n forward . 192.0.2.2 [2001:db8::2]:5353 {\n except www.corp.test\n policy sequential\n }\n}\n\
            dns://lab.corp.test { forward . /etc/resolv.conf }\nexample.test { forward . dns://192.0.2.3:54 }",
    }));
    assert_eq!(zone.warnings(), [""; 0]);
    let corp = "[192.0.2.2:53, [2001:db8::2]:5353]";
    resolves(
        &zone,
        &[
            ("other.test.", "[192.0.2.1:53]"),
            ("a.corp.test.", corp),
            ("1.2.9.10.in-addr.arpa.", corp),
            ("www.corp.test.", "[192.0.2.1:53]"),
            ("a.lab.corp.test.", "upstream"),
            ("wiki.", format!("wiki.corp.test. at Some({corp})").as_str()),
            ("far.shop.svc.cluster.local.", "www.example.test. at Some([192.0.2.3:54])"),
            ("gone.shop.svc.cluster.local.", "NXDomain"),
        ],
    );
}

#[test]
fn what_has_no_effect_draws_a_warning_and_the_rest_holds() {
    let many = "rewrite name a b\n".repeat(256);
    let deep = "a { ".repeat(10_000);
    for (key, text, wanted) in [
        ("x.override", "\ntemplate IN A {\n rcode NXDOMAIN\n}", "x.override, line 2: \"template\""),
        ("x.override", "rewrite type ANY HINFO", "only \"rewrite name"),
        ("x.override", "rewrite name regex ( a", "unclosed group"),
        ("x.override", "rewrite name regex (a{999}){999} a", "size limit"),
        ("x.override", "rewrite name suffix a b answer value c d", "\"value\""),
        ("x.override", "forward . tls://192.0.2.1", "plain DNS"),
        ("x.override", "forward .", "expected \"forward"),
        ("x.override", "forward svc.cluster.local 192.0.2.1", "never forwarded"),
        ("x.override", "hosts /etc/hosts", "/etc/hosts is not"),
        ("x.override", "hosts { a.test 192.0.2.1 }", "an IP address"),
        ("x.override", "hosts { 192.0.2.1 *.test }", "wildcard"),
        ("x.override", many.as_str(), "line 256: more than 256"),
        ("x.server", "a.test { hosts { 192.0.2.1 b.test } }", "outside the domains"),
        ("x.server", "a.test:8053 { forward . 192.0.2.1 }", "port 53"),
        ("x.server", "a.test {\n forward . 192.0.2.1", "line 1: \"{\" is not closed"),
        ("x.server", "a.test{\n forward . 192.0.2.1\n}", "line 3: \"}\" closes no block"),
        ("x.server", "forward . 192.0.2.1", "a domain and its block"),
        ("x.server", deep.as_str(), "too deeply"),
        ("Corefile", ". { forward . 192.0.2.1 }", "Corefile: the key ends"),
    ] {
        let zone = customized(json!({ "a.override": "hosts { 192.0.2.9 git }", key: text }));
        let warnings = zone.warnings();
        assert!(matches!(warnings, [one] if one.contains(wanted)), "{wanted}: {warnings:?}");
        resolves(&zone, &[("git.", "192.0.2.9"), ("other.test.", "upstream")]);
    }
    let flood = customized(json!({ "x.override": "log\n".repeat(100) }));
    assert_eq!(flood.warnings()[8..], ["and 92 more"]);
    let mut utf_16 = config_map(json!({}));
    utf_16.body.insert("binaryData".to_owned(), json!({ "x.server": "//5hAA==" }));
    assert!(zone(vec![utf_16]).warnings()[0].contains("UTF-8"));
}

#[test]
fn a_config_map_of_another_namespace_is_not_read() {
    let mut map = config_map(json!({ "a.override": "hosts { 192.0.2.9 git }" }));
    map.metadata.namespace = Some("shop".to_owned());
    resolves(&zone(vec![map]), &[("git.", "upstream")]);
}
