//! The largest valid inputs. The corpora do not contain them.

use std::sync::Arc;

use quorate_limits::encoded::PART_BYTES_MAX;
use quorate_limits::{
    Algorithm, ClusterTime, Command, EncodedPart, KeyMatch, Override, Owner, PATH_BYTES_MAX, Part, PartPacker, Policy,
    PolicyChange, ValueMatch,
};
use quorate_node_platform::ClusterId;
use quorate_node_replica::peers::raft::Append;
use quorate_node_replica::peers::{Envelope, Kind, encode};
use quorate_node_storage::{LogId, Record, Vote};

use crate::sample::{RUN, SESSION, policy};

/// Inputs of about the largest size that a parser accepts; none for parsers of short inputs.
pub fn inputs(parser: &str) -> Vec<Vec<u8>> {
    match parser {
        "check" => vec![checks()],
        "rls" => vec![envoy()],
        "costs" => vec![deep_response()],
        "model" => vec![long_call()],
        "resp" => vec![redis_transaction()],
        "path" => vec![odd_path(PATH_BYTES_MAX), odd_path(PATH_BYTES_MAX + 1)],
        "log" => long_lines(),
        "policy" => vec![policy_text(0).into()],
        "policies" => {
            vec![format!(r#"{{"owner":"api","policies":[{}]}}"#, list(64, &policy_text)).into()]
        }
        "overrides" => vec![format!(r#"{{"put":[{}]}}"#, list(1000, &override_text)).into()],
        "batch" => vec![entry()],
        "frame" => vec![frame(Kind::Forward, part().as_bytes()), frame(Kind::Append, &append())],
        _ => vec![],
    }
}

fn list(count: usize, item: &dyn Fn(usize) -> String) -> String {
    (0..count).map(item).collect::<Vec<_>>().join(",")
}

/// The longest template, and a path of this length with many segments and readings.
fn odd_path(length: usize) -> Vec<u8> {
    let path = br"/a;b//../%0A\c".iter().copied().cycle().take(length);
    format!("{}/**\n", "/*".repeat(126)).bytes().chain(path).collect()
}

/// Lines in which a parser that backtracks or recurses would not end.
fn long_lines() -> Vec<Vec<u8>> {
    let [words, times, lists] = ["a - ", "[] \"", "["].map(|text| text.repeat(1 << 13));
    let request = r#"[01/Jan/2027:00:00:00 +0000] "GET / HTTP/1.1" 200 5"#;
    [words + request, times, format!(r#"{{"request":{lists}}}"#)].map(Vec::from).into()
}

/// 1000 checks with the longest ids.
fn checks() -> Vec<u8> {
    let id = "x".repeat(256);
    let check = |_| format!(r#"{{"descriptors":[[{{"key":"client_id","value":"{id}"}}]]}}"#);
    format!(r#"{{"checks":[{}]}}"#, list(1000, &check)).into()
}

/// A message of Envoy with 16 descriptors of 16 entries.
fn envoy() -> Vec<u8> {
    // postcard and protobuf write the length of bytes in the same way.
    let field = |tag: u8, value: &[u8]| [&[tag][..], &encode(&value)].concat();
    let text = "x".repeat(256);
    let entry = field(0x0a, &[field(0x0a, text.as_bytes()), field(0x12, text.as_bytes())].concat());
    [field(0x0a, b"default"), field(0x12, &entry.repeat(16)).repeat(16)].concat()
}

/// A response with a long key, and with more levels than a recursive parser has stack for.
fn deep_response() -> Vec<u8> {
    let [key, open, close] = ["k", "[", "]"].map(|text| text.repeat(1 << 17));
    format!("/n /deep/0/0\n{{\"{key}\":1,\"deep\":{open}{close},\"n\":130}}").into()
}

/// A request with a long key, text and options, which is also an event without an end.
fn long_call() -> Vec<u8> {
    let long = "k".repeat(1 << 15);
    format!(r#"{{"{long}":"{long}","stream":true,"stream_options":{{"a":"{long}"}}}}"#).into()
}

/// A transaction of the Redis protocol with 4096 commands, and nearly 1 MiB.
fn redis_transaction() -> Vec<u8> {
    let increment = format!("*2\r\n$4\r\nINCR\r\n$230\r\n{}\r\n", "k".repeat(230));
    format!("MULTI\r\n{}EXEC\r\n", increment.repeat(4096)).into()
}

/// A policy with 16 limits and 256 overrides.
fn policy_text(index: usize) -> String {
    let limit = |index: usize| format!(r#"{{"name":"{index:058}","algorithm":"FixedWindow","limit":1,"window":"1m"}}"#);
    let override_of = |index: usize| {
        format!(r#"{{"match":[{{"key":"client_id","exact":"{index}"}}],"limits":[{{"name":"{:058}","limit":7}}]}}"#, 0)
    };
    let (limits, overrides) = (list(16, &limit), list(256, &override_of));
    format!(
        r#"{{"apiVersion":"quorate.dev/v1alpha1","kind":"QuotaPolicy","metadata":{{"name":"p{index}"}},"spec":{{"limits":[{limits}],"overrides":[{overrides}]}}}}"#
    )
}

/// An override with 256 values.
fn override_text(index: usize) -> String {
    let values = list(256, &|value| format!(r#""{index}-{value}""#));
    format!(
        r#"{{"apiVersion":"quorate.dev/v1alpha1","kind":"QuotaOverride","metadata":{{"name":"o{index}"}},"spec":{{"policyRef":{{"name":"p"}},"match":[{{"key":"k","in":[{values}]}}],"exempt":true}}}}"#
    )
}

/// A part with one command that fills it to the last few hundred bytes.
fn part() -> EncodedPart {
    let small = policy(Algorithm::FixedWindow);
    let matches = vec![KeyMatch { key: "k".repeat(256), value: ValueMatch::Exact("v".repeat(256)) }];
    let one = Override { matches, limits: small.limits.clone(), priority: 0 };
    let override_bytes =
        Policy { overrides: vec![one.clone()], ..small.clone() }.encoded_bytes() - small.encoded_bytes();
    let overrides = vec![one; PART_BYTES_MAX / override_bytes - 1];
    let put = PolicyChange::Put(Owner::Api, vec![Policy { overrides, ..small }]);
    let commands = Arc::new(vec![Command::ChangePolicies(put)]);
    EncodedPart::new(&Part::Commands { session: SESSION, sequence: 1, commands }).expect("the command fits into a part")
}

fn entry() -> Vec<u8> {
    let mut packer = PartPacker::default();
    packer.add(part()).expect("the first part always fits");
    packer.seal(ClusterTime(1)).into_bytes().to_vec()
}

fn append() -> Vec<u8> {
    let records = vec![Record { id: LogId { term: 3, index: 9 }, payload: entry().into() }];
    let vote = Vote { term: 3, node: 4, committed: true };
    Append { vote, prev: None, commit: None, records }.encode().to_vec()
}

fn frame(kind: Kind, body: &[u8]) -> Vec<u8> {
    Envelope { kind, cluster: ClusterId(6), from: 4, run: RUN, to: 5 }.seal(body).to_vec()
}
