//! Posts the same JSON to both gateways; status and values must be equal.

use crate::http::post;
use crate::support::TestServer;
use quorate_test_support::etcd::Etcd;
use serde_json::Value;

/// Requests in order; later ones refer to the leases and keys of earlier ones.
const POSTS: &[(&str, &str)] = &[
    ("/v3/kv/put", r#"{"key":"Zm9v","value":"YmFy","unknown":[1]}"#),
    ("/v3/kv/put", r#"{"key":"Zm9v","value":"cXV4","prev_kv":true}"#),
    ("/v3/kv/put", r#"{"key":"Zm9v","prevKv":true,"ignoreValue":true}"#),
    ("/v3/kv/put", r#"{"key":"","value":"YmFy"}"#),
    ("/v3/kv/put", ""),
    ("/v3/kv/put", "{"),
    ("/v3/kv/put", "[]"),
    ("/v3/kv/put", "garbage"),
    ("/v3/kv/put", r#"{"key":5}"#),
    ("/v3/kv/put", r#"{"key":"Zm9v","lease":"77"}"#),
    ("/v3/kv/put", r#"{"key":"Zm9v"} trailing"#),
    ("/v3/kv/range", r#"{"key":"Zm9v"}"#),
    (
        "/v3/kv/range",
        r#"{"key":"AA==","range_end":"AA==","sort_order":"DESCEND","sort_target":"MOD"}"#,
    ),
    ("/v3/kv/range", r#"{"key":"AA==","range_end":"AA==","count_only":true}"#),
    ("/v3/kv/range", r#"{"key":"Zm9v","revision":"2","limit":1}"#),
    ("/v3/kv/range", r#"{"key":"Zm9v","revision":9999}"#),
    ("/v3beta/kv/range", r#"{"key":"Zm9v","keysOnly":true,"serializable":true}"#),
    (
        "/v3/kv/txn",
        r#"{"compare":[{"key":"Zm9v","result":"GREATER","target":"VERSION","version":"1"}],
            "success":[{"request_put":{"key":"YQ==","value":"MQ=="}},
                       {"requestRange":{"key":"YQ=="}},
                       {"request_delete_range":{"key":"Zm9v","prev_kv":true}}],
            "failure":[{"request_range":{"key":"Zm9v"}}]}"#,
    ),
    ("/v3/kv/txn", r#"{"success":[{}]}"#),
    (
        "/v3/kv/txn",
        r#"{"success":[{"request_put":{"key":"YQ=="}},{"request_put":{"key":"YQ=="}}]}"#,
    ),
    ("/v3/kv/txn", "{}"),
    ("/v3/kv/deleterange", r#"{"key":"YQ==","prev_kv":true}"#),
    ("/v3/kv/deleterange", r#"{"key":"YQ=="}"#),
    ("/v3/lease/grant", r#"{"TTL":600,"ID":"77"}"#),
    ("/v3/lease/grant", r#"{"TTL":600,"ID":77}"#),
    ("/v3/lease/grant", r#"{"TTL":"9000000001"}"#),
    ("/v3/kv/put", r#"{"key":"bA==","lease":"77"}"#),
    ("/v3/lease/keepalive", r#"{"ID":77}{"ID":"78"}"#),
    ("/v3/lease/timetolive", r#"{"ID":78,"keys":true}"#),
    ("/v3/kv/lease/timetolive", r#"{"ID":79}"#),
    ("/v3/lease/leases", "{}"),
    ("/v3/kv/lease/leases", "{}"),
    ("/v3/lock/lock", r#"{"name":"bG9jaw==","lease":77}"#),
    ("/v3/lock/lock", r#"{"name":"bG9jaw==","lease":77}"#),
    ("/v3/lock/unlock", r#"{"key":"bG9jay80ZA=="}"#),
    ("/v3/lock/lock", r#"{"name":"bG9jaw==","lease":123}"#),
    ("/v3/election/leader", r#"{"name":"ZQ=="}"#),
    ("/v3/election/campaign", r#"{"name":"ZQ==","lease":"77","value":"djE="}"#),
    ("/v3/election/campaign", r#"{"name":"ZQ==","lease":"77","value":"djI="}"#),
    ("/v3/election/leader", r#"{"name":"ZQ=="}"#),
    (
        "/v3/election/proclaim",
        r#"{"leader":{"name":"ZQ==","key":"ZS80ZA==","rev":"1","lease":"77"}}"#,
    ),
    ("/v3/election/proclaim", "{}"),
    ("/v3/election/resign", "{}"),
    (
        "/v3/election/resign",
        r#"{"leader":{"name":"ZQ==","key":"ZS80ZA==","rev":"1","lease":"77"}}"#,
    ),
    ("/v3/lease/revoke", r#"{"ID":77}"#),
    ("/v3/lease/revoke", r#"{"ID":77}"#),
    ("/v3/kv/lease/revoke", r#"{"ID":78}"#),
    ("/v3/kv/compaction", r#"{"revision":"4","physical":true}"#),
    ("/v3/kv/compaction", r#"{"revision":"4"}"#),
    ("/v3/kv/compaction", r#"{"revision":"9999"}"#),
    ("/v3/kv/range", r#"{"key":"Zm9v","revision":"3"}"#),
    ("/v3/kv/nosuch", "{}"),
];

/// The compared part of a response: message and code of an error, otherwise all fields except those
/// that identify the server.
fn masked(body: &str) -> Vec<Value> {
    let lines = serde_json::Deserializer::from_str(body).into_iter::<Value>();
    lines
        .map(|line| {
            let mut line = line.unwrap_or_else(|_| Value::from(body.trim()));
            mask(&mut line);
            line
        })
        .collect()
}

fn mask(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            for name in ["cluster_id", "member_id", "raft_term", "error", "details"] {
                fields.remove(name);
            }
            // Errors about invalid JSON have the text of the JSON library.
            if fields.get("code") == Some(&Value::from(3)) {
                let words = fields.get("message").and_then(Value::as_str).unwrap_or_default();
                if !words.starts_with("etcdserver: ") {
                    fields.remove("message");
                }
            }
            fields.values_mut().for_each(mask);
        }
        Value::Array(values) => values.iter_mut().for_each(mask),
        _ => {}
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn json_responses_match_upstream_etcd() {
    let Some(etcd) = Etcd::start(&[]).await else { return };
    let own = TestServer::start().await;
    for (path, body) in POSTS {
        let (ours, theirs) = tokio::join!(post(own.addr, path, body), post(etcd.addr, path, body));
        // etcd 3.4 uses another HTTP status than later releases for a failed precondition.
        if !(ours.status == 400 && theirs.status == 412) {
            assert_eq!(ours.status, theirs.status, "{path} {body}: {ours:?} {theirs:?}");
        }
        assert_eq!(masked(&ours.body), masked(&theirs.body), "{path} {body}");
    }
    own.stop().await;
}
