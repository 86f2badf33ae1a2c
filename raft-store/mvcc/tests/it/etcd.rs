//! Applies the same history to a real etcd and to this state: all responses and hashes must be
//! equal.
//!
//! Uses etcd's JSON gateway.

use crate::script::{apply, commands};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use quorate_mvcc::{Command, MemoryDb, Mvcc, Options, Outcome, Reply};
use quorate_store::{
    Compare, CompareOp, CompareTarget, KeyRange, KeyValue, Op, OpResponse, PutOp, RangeRequest,
    SortTarget, Txn, TxnResponse,
};
use quorate_test_support::etcd::{Etcd, Etcdctl};
use quorate_test_support::eventually;
use quorate_types::Revision;
use serde_json::{Map, Value, json};
use std::sync::Arc;

/// A running etcd, and its client.
struct Upstream {
    etcd: Etcd,
    etcdctl: Etcdctl,
}

impl Upstream {
    async fn start() -> Option<Self> {
        let (etcdctl, etcd) = (Etcdctl::find()?, Etcd::start(&[]).await?);
        let status = || etcd.post("/v3/maintenance/status", &json!({}));
        eventually("etcd comes up", async || matches!(status(), Ok((200, _)))).await;
        Some(Self { etcd, etcdctl })
    }

    /// The response, or its error.
    fn post(&self, path: &str, body: &Value) -> Result<Value, Value> {
        match self.etcd.post(path, body).unwrap() {
            (200, answer) => Ok(answer),
            (_, error) => Err(error),
        }
    }

    /// The result of `HashKV`, which the gateway does not offer.
    fn hash(&self, revision: Revision) -> u32 {
        let mut command = self.etcdctl.command(self.etcd.addr);
        let output = command.args(["endpoint", "hashkv", &format!("--rev={revision}")]).output();
        let output = output.unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        let hash = text.trim().rsplit(", ").next().and_then(|hash| hash.parse().ok());
        hash.unwrap_or_else(|| panic!("no hash at {revision}: {output:?}"))
    }

    fn run(&self, command: &Command) -> Result<Value, Value> {
        match command {
            Command::Txn(txn) => self.post("/v3/kv/txn", &txn_json(txn)),
            Command::Compact { revision } => {
                let body = json!({"revision": revision.0.to_string(), "physical": true});
                self.post("/v3/kv/compaction", &body)
            }
            Command::LeaseGrant { id, .. } => {
                self.post("/v3/lease/grant", &json!({"ID": id.0.to_string(), "TTL": "100000"}))
            }
            Command::LeaseRevoke { ids } => {
                self.post("/v3/lease/revoke", &json!({"ID": ids[0].0.to_string()}))
            }
            other => unreachable!("not drawn: {other:?}"),
        }
    }
}

fn base64(bytes: &[u8]) -> String {
    BASE64_STANDARD.encode(bytes)
}

/// `key` and `range_end` in etcd's notation for a range.
fn range_json(range: &KeyRange) -> Map<String, Value> {
    let zero = &[0_u8][..];
    let (key, end) = match range {
        KeyRange::Key(key) => (&key[..], None),
        KeyRange::Span(start, end) => (&start[..], Some(&end[..])),
        KeyRange::From(start) if start.is_empty() => (zero, Some(zero)),
        KeyRange::From(start) => (&start[..], Some(zero)),
    };
    let mut json = Map::from_iter([("key".to_owned(), json!(base64(key)))]);
    if let Some(end) = end {
        json.insert("range_end".to_owned(), json!(base64(end)));
    }
    json
}

fn compare_json(compare: &Compare) -> Value {
    let mut json = range_json(&compare.range);
    let result = match compare.op {
        CompareOp::Equal => "EQUAL",
        CompareOp::NotEqual => "NOT_EQUAL",
        CompareOp::Greater => "GREATER",
        CompareOp::Less => "LESS",
    };
    let (target, field, value) = match &compare.target {
        CompareTarget::Version(version) => ("VERSION", "version", version.to_string()),
        CompareTarget::CreateRevision(at) => ("CREATE", "create_revision", at.0.to_string()),
        CompareTarget::ModRevision(at) => ("MOD", "mod_revision", at.0.to_string()),
        CompareTarget::Value(value) => ("VALUE", "value", base64(value)),
        CompareTarget::Lease(lease) => ("LEASE", "lease", lease.0.to_string()),
    };
    json.insert("result".to_owned(), json!(result));
    json.insert("target".to_owned(), json!(target));
    json.insert(field.to_owned(), json!(value));
    Value::Object(json)
}

fn read_json(request: &RangeRequest) -> Value {
    let mut json = range_json(&request.range);
    let mut set = |name: &str, value: Value| json.insert(name.to_owned(), value);
    set("revision", json!(request.revision.0.to_string()));
    set("limit", json!(request.limit.to_string()));
    set("keys_only", json!(request.keys_only));
    set("count_only", json!(request.count_only));
    set("min_mod_revision", json!(request.filter.min_mod.0.to_string()));
    set("max_mod_revision", json!(request.filter.max_mod.0.to_string()));
    set("min_create_revision", json!(request.filter.min_create.0.to_string()));
    set("max_create_revision", json!(request.filter.max_create.0.to_string()));
    if let Some(sort) = request.sort {
        let target = match sort.target {
            SortTarget::Key => "KEY",
            SortTarget::Version => "VERSION",
            SortTarget::CreateRevision => "CREATE",
            SortTarget::ModRevision => "MOD",
            SortTarget::Value => "VALUE",
        };
        set("sort_target", json!(target));
        set("sort_order", json!(if sort.descending { "DESCEND" } else { "ASCEND" }));
    }
    Value::Object(json)
}

fn op_json(op: &Op) -> Value {
    match op {
        Op::Range(request) => json!({"request_range": read_json(request)}),
        Op::Put(PutOp { key, value, lease, prev_kv, ignore_value, ignore_lease }) => {
            json!({"request_put": {
                "key": base64(key), "value": base64(value), "lease": lease.0.to_string(),
                "prev_kv": prev_kv, "ignore_value": ignore_value, "ignore_lease": ignore_lease,
            }})
        }
        Op::Delete { range, prev_kv } => {
            let mut json = range_json(range);
            json.insert("prev_kv".to_owned(), json!(prev_kv));
            json!({"request_delete_range": json})
        }
        Op::Txn(nested) => json!({"request_txn": txn_json(nested)}),
        other => unreachable!("not drawn: {other:?}"),
    }
}

fn txn_json(txn: &Txn) -> Value {
    let ops = |ops: &[Op]| ops.iter().map(op_json).collect::<Vec<_>>();
    let compares: Vec<_> = txn.compares.iter().map(compare_json).collect();
    json!({"compare": compares, "success": ops(&txn.success), "failure": ops(&txn.failure)})
}

/// An object without the fields that have their default value, which the gateway omits.
fn object<const N: usize>(fields: [(&str, Value); N]) -> Value {
    let is_default = |value: &Value| match value {
        Value::String(text) => text.is_empty() || text == "0",
        Value::Bool(value) => !value,
        Value::Array(items) => items.is_empty(),
        other => other.is_null(),
    };
    let kept = fields.into_iter().filter(|(_, value)| !is_default(value));
    Value::Object(kept.map(|(name, value)| (name.to_owned(), value)).collect())
}

fn kv_json(kv: &KeyValue) -> Value {
    object([
        ("key", json!(base64(&kv.key))),
        ("value", json!(base64(&kv.value))),
        ("create_revision", json!(kv.create_revision.0.to_string())),
        ("mod_revision", json!(kv.mod_revision.0.to_string())),
        ("version", json!(kv.version.to_string())),
        ("lease", json!(kv.lease.0.to_string())),
    ])
}

fn response_json(response: &OpResponse) -> Value {
    let kvs = |kvs: &[KeyValue]| Value::Array(kvs.iter().map(kv_json).collect());
    match response {
        OpResponse::Range(found) => json!({"response_range": object([
            ("kvs", kvs(&found.kvs)),
            ("more", json!(found.more)),
            ("count", json!(found.count.to_string())),
        ])}),
        OpResponse::Put { prev_kv } => {
            let prev_kv = prev_kv.as_ref().map_or(Value::Null, kv_json);
            json!({"response_put": object([("prev_kv", prev_kv)])})
        }
        OpResponse::Delete { deleted, prev_kvs } => json!({"response_delete_range": object([
            ("deleted", json!(deleted.to_string())),
            ("prev_kvs", kvs(prev_kvs)),
        ])}),
        OpResponse::Txn(nested) => json!({"response_txn": answer_json(nested)}),
        other => unreachable!("not asked for: {other:?}"),
    }
}

fn answer_json(answer: &TxnResponse) -> Value {
    let responses = answer.responses.iter().map(response_json).collect();
    object([("succeeded", json!(answer.succeeded)), ("responses", Value::Array(responses))])
}

/// Removes the headers, which this state returns in another place.
fn without_headers(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.remove("header");
            fields.values_mut().for_each(without_headers);
        }
        Value::Array(items) => items.iter_mut().for_each(without_headers),
        _ => {}
    }
}

/// Removes what etcd cannot handle: request ids; ranges that end before they start; and deletions
/// without an end, which etcd's check for duplicate keys misinterprets.
fn comparable(mut command: Command) -> Command {
    fn range(range: &mut KeyRange, may_be_endless: bool) {
        match range {
            KeyRange::Span(start, end) if *end <= *start => *range = KeyRange::Key(start.clone()),
            KeyRange::From(start) if !may_be_endless => {
                *range =
                    KeyRange::Span(start.clone().max("\0".into()), Bytes::from_static(b"\xff"));
            }
            _ => {}
        }
    }
    fn txn(of: &mut Txn) {
        of.request_id = None;
        of.compares.iter_mut().for_each(|compare| range(&mut compare.range, true));
        for op in of.success.iter_mut().chain(&mut of.failure) {
            match op {
                Op::Range(request) => range(&mut request.range, true),
                Op::Delete { range: deleted, .. } => range(deleted, false),
                Op::Txn(nested) => txn(nested),
                _ => {}
            }
        }
    }
    if let Command::Txn(of) = &mut command {
        txn(of);
    }
    command
}

fn check(etcd: &Upstream, ours: &Arc<Mvcc>, command: &Command) {
    let outcome: Outcome = apply(ours, std::slice::from_ref(command)).remove(0).unwrap();
    match (outcome, etcd.run(command)) {
        (Ok(Reply::Txn(answer)), Ok(mut theirs)) => {
            let revision = theirs["header"]["revision"].as_str().map(ToOwned::to_owned);
            assert_eq!(revision, Some(answer.revision.0.to_string()), "revision of {command:?}");
            without_headers(&mut theirs);
            assert_eq!(answer_json(&answer), theirs, "answer to {command:?}");
        }
        (Ok(_), Ok(_)) | (Err(_), Err(_)) => {}
        (ours, theirs) => panic!("{command:?}: ours {ours:?}, etcd {theirs:?}"),
    }
}

/// Number of histories of the strategy's length, each with a new etcd.
const HISTORIES: usize = 8;
/// Strategies generate short histories, so several are joined.
const PARTS: usize = 8;

#[tokio::test]
async fn responses_and_hashes_match_upstream_etcd() {
    let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &[7; 32]);
    let mut runner = TestRunner::new_with_rng(Config::default(), rng);
    let (mut run, mut hashes) = (0, 0);
    for _ in 0..HISTORIES {
        let Some(etcd) = Upstream::start().await else { return };
        let ours = Mvcc::open(Arc::new(MemoryDb::new()), Options::default()).unwrap();
        for _ in 0..PARTS {
            let drawn = commands().new_tree(&mut runner).unwrap().current();
            for command in drawn.into_iter().map(comparable) {
                check(&etcd, &ours, &command);
                run += 1;
            }
            // At exactly the compacted revision, older releases of etcd refuse.
            let (compacted, current) = (ours.compacted(), ours.revision());
            let readable = compacted.0 + 1..=current.0;
            for revision in readable.clone().take(3).chain(readable.rev().take(3)).map(Revision) {
                let hash = ours.hash_kv(revision).unwrap().hash;
                let theirs = etcd.hash(revision);
                assert_eq!(hash, theirs, "hash at {revision} of {compacted}..{current}");
                hashes += 1;
            }
        }
    }
    println!("{run} requests and {hashes} hashes are equal");
}
