use std::fmt::Write as _;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use quorate_limits::Limit;
use quorate_limits::feature_level::{BINDINGS, LATEST};
use serde_json::Value;

use super::*;

pub const JSON: &str = "application/json";
pub const LINES: &str = "application/x-ndjson";
pub const EVENTS: &str = "text/event-stream";
pub const FRAMES: &str = "application/vnd.amazon.eventstream";

/// A frame of an AWS event stream, with checksums of zeros.
pub fn frame(payload: &str) -> Vec<u8> {
    let headers = b"\x0d:message-type\x07\x00\x05event";
    let [total, of_headers] = [16 + headers.len() + payload.len(), headers.len()].map(|it| u32::try_from(it).unwrap());
    [&total.to_be_bytes()[..], &of_headers.to_be_bytes(), &[0; 4], headers, payload.as_bytes(), &[0; 4]].concat()
}

/// The same with an event of the model, as `InvokeModel` wraps it.
pub fn wrapped_frame(event: &str) -> Vec<u8> {
    frame(&format!(r#"{{"bytes": "{}","p":"abc"}}"#, BASE64_STANDARD.encode(event).replace('/', "\\/")))
}

fn read<'a>(pointers: &[&str], content_type: &str, chunks: impl IntoIterator<Item = &'a [u8]>) -> Vec<Option<u64>> {
    let mut reader = CostReader::new(pointers.iter().copied(), content_type, Level(LATEST));
    chunks.into_iter().for_each(|chunk| reader.feed(chunk));
    reader.finish()
}

/// The cost at a pointer, which must be the same wherever the body is split.
fn cost(pointer: &str, content_type: &str, body: impl AsRef<[u8]>) -> Option<u64> {
    let body = body.as_ref();
    let costs = read(&[pointer], content_type, body.chunks(1));
    for at in 0..=body.len() {
        assert_eq!(read(&[pointer], content_type, [&body[..at], b"", &body[at..]]), costs, "split at {at}");
    }
    costs[0]
}

#[test]
fn only_whole_numbers_within_the_largest_limit_are_costs() {
    for text in ["130", "130.0", "1.3e2", "13E+1", "13000e-2", "0.13e3", " 130\t", "0130"] {
        assert_eq!(parse_cost(text.as_bytes()), Some(130), "{text}");
    }
    assert_eq!([&b"0"[..], b"0.0e-9", b"1e15"].map(parse_cost), [Some(0), Some(0), Some(Limit::LIMIT_MAX)]);
    let fractional = ["0.5", "130.00000000000000000001", "1301e-1", "1e-9"];
    let too_large = ["1000000000000001", "18446744073709551746", "1e99", "1e999999999999"];
    let others = ["-1", "-0.5", "+1", "", ".", "1.", ".1", "1e", "1 2", "1,2", "0x10", "NaN", "true", "١"];
    for text in [&fractional[..], &too_large, &others].concat() {
        assert_eq!(parse_cost(text.as_bytes()), None, "{text}");
    }
}

#[test]
fn pointer_is_found_in_a_json_body() {
    for (pointer, body) in [
        ("/usage/total", r#"{"id":"a","usage":{"input":1,"total":130},"total":2}"#),
        ("/usage/total", "\u{feff} {\r\n\t\"usage\" : { \"total\" : 1.3e2 } }\n"),
        ("/usage/total", r#"{"usage":{"total":130},"text":"\"usage\":{\"total\":1}}\\","x":{"usage":{"total":2}}}"#),
        ("/usage/total", r#"{"usage":{"total":1},"usage":{"total":130}}"#),
        ("/usage/total", r#"{"\u0075sage":{"tota\u006C":130,"total ":1,"tota":2}}"#),
        ("/😀\"", r#"{"\ud83d\ude00\"":130}"#),
        ("/a~1b/~0/~01/", r#"{"a\/b":{"~":{"/":{"":1},"~1":{"":130}}}}"#),
        ("/1/2", r#"[[1,2,3],["]",[4,5],130],6]"#),
        ("/01", r#"{"1":1,"01":130}"#),
        ("", "130"),
    ] {
        assert_eq!(cost(pointer, JSON, body), Some(130), "{pointer} in {body}");
    }
}

#[test]
fn json_body_without_a_valid_cost_cannot_be_read() {
    let long = format!(r#"{{"n":1.{}1}}"#, "0".repeat(100));
    let values = ["null", "-1", "0.5", "1e16", r#""130""#, "true", "[130]", r#"{"n":130}"#];
    let bodies = ["", "<html>", r#"{"n":130"#, r#"{"n":130,}"#, r#"{"n":130]"#, &long];
    for body in values.map(|value| format!(r#"{{"n":{value}}}"#)).into_iter().chain(bodies.map(str::to_owned)) {
        assert_eq!(cost("/n", JSON, &body), None, "{body}");
    }
    assert_eq!(cost("/n", JSON, b"\xef\xbb{\"n\":130}"), None, "a part of a byte order mark");
    assert_eq!(cost("/a/n", JSON, r#"{"a":{"n":130},"a":{}}"#), None);
    assert_eq!(["/01", "/+1", "/-"].map(|pointer| cost(pointer, JSON, "[1,2]")), [None; 3]);
}

#[test]
fn what_a_backend_echoes_does_not_hide_the_cost() {
    let deep = format!("{}{}", r#"[{"n":"#.repeat(100_000), "}]".repeat(100_000));
    let long_key = format!(r#"0,"{}":1"#, r"\u006e".repeat(100_000));
    for echo in [deep.as_bytes(), long_key.as_bytes(), b"\"\xff\\ud800\x01\"", b"NaN", br#"0,"\ud800":1"#] {
        assert_eq!(read(&["/n"], JSON, [br#"{"n":130,"echo":"#, echo, b"}"]), [Some(130)]);
    }
}

#[test]
fn last_event_that_has_the_pointer_gives_the_cost() {
    for body in [
        "data: {\"u\":{\"n\":1}}\n\ndata: {\"u\":{\"n\":130}}\n\ndata: [DONE]\n\n",
        "data: {\"u\":{\"n\":130}}\n\ndata: {\"u\":null}\n\ndata: {\"u\":{\"n\":null}}\n\ndata: not JSON\n\n",
        "data: {\"u\":{\"n\":-1}}\n\ndata: {\"open\\\n\ndata:{\"u\":{\"n\":130}}\n\n",
        "\u{feff}data: {\"u\":\r\n: comment\r\nid: 7\r\ndata\r\ndata: {\"n\":130}}\r\n\r\n",
        "event: end\rdata: {\"u\":\rdata: {\"n\":130}}\r\r: ping",
        "data: {\"u\":{\"n\":130}}\n\n: data: {\"u\":{\"n\":1}}\n\ndatum: {\"u\":{\"n\":2}}\n\n data: {\"u\":{\"n\":3}}\n\n",
        "data: {\"u\":{\"n\":130}}\n\ndata: [DONE]",
        "data: {\"u\":{\"n\":130}}\n",
    ] {
        assert_eq!(cost("/u/n", EVENTS, body), Some(130), "{body:?}");
    }
    assert_eq!(cost("/0", EVENTS, "data: [130]\n\ndata: [DONE]\n\n"), Some(130));
    let body = b"data: {\"in\":25,\"out\":1}\n\ndata: {\"out\":105}\n\n";
    assert_eq!(read(&["/in", "/out", "/other", "/in"], EVENTS, [&body[..]]), [Some(25), Some(105), None, Some(25)]);
}

#[test]
fn cost_is_the_last_in_lines_arrays_and_frames() {
    let frames = [frame(r#"{"n":1}"#), frame(""), frame(r#"{"by":0,"n":130}"#), frame("{}")].concat();
    let wrapped =
        [wrapped_frame(r#"{"n":1}"#), wrapped_frame(r#"{"text":"???","n":130}"#), frame(r#"{"bytes":"!!!!"}"#)];
    for (content_type, body) in [
        (LINES, &b"{\"n\":1}\n{\"n\":130}\r\n\n{}"[..]),
        (JSON, b"{\"n\":1}\n{\n\"n\":130}"),
        (JSON, b" [{\"n\":1}\r\n,\r\n{\"n\":130},7,[{\"n\":2}],{}]"),
        (FRAMES, &frames),
        (FRAMES, &wrapped.concat()),
    ] {
        assert_eq!(cost("/n", content_type, body), Some(130), "{}", body.escape_ascii());
        let mut before = CostReader::new(["/n"], content_type, Level(BINDINGS));
        before.feed(body);
        assert_eq!(before.finish(), [None], "{}", body.escape_ascii());
    }
    assert_eq!(cost("/0/n", JSON, r#"[{"n":130},{"n":1}]"#), Some(130));
    assert_eq!(cost("/n", LINES, "text\n{\"n\":0}\n"), None, "the client may have chosen the second line");
    assert_eq!(cost("/n", FRAMES, [&[0; 12][..], &frames].concat()), None, "a frame that is shorter than its prelude");
}

#[test]
fn cost_that_was_read_is_never_erased() {
    for end in ["data: {\"n\":-1}\n\n", "data: {\"n\":\"2\"}\n\n", "data: {\"n\":13", "data: {\n", "retry: 5\n", "da"] {
        assert_eq!(cost("/n", EVENTS, format!("data: {{\"n\":130}}\n\n{end}")), Some(130), "{end:?}");
    }
    for body in ["{\"n\":130}\n{\"n\":1", r#"{"n":130}{"n":1}"#, r#"[{"n":130},{"n":1"#] {
        assert_eq!(cost("/n", JSON, body), Some(130), "{body}");
    }
    assert_eq!(cost("/n", FRAMES, [&frame(r#"{"n":130}"#)[..], &frame(r#"{"n":13}"#)[..40]].concat()), Some(130));
    assert_eq!(cost("/n", EVENTS, "data: {\"n\":1\ndata:30}\n\n"), None, "lines are joined with a line feed");
}

/// Few enough that documents often have the pointers, and duplicate keys.
const KEYS: [&str; 5] = ["a", "0", "1", "~/", "é\"\\"];

fn pointers() -> impl Strategy<Value = Vec<String>> {
    let segment = select(&KEYS[..]).prop_map(|key| format!("/{}", key.replace('~', "~0").replace('/', "~1")));
    // With the first one, an array is one document.
    vec(vec(segment, 1..4).prop_map(|segments| segments.concat()), 7)
        .prop_map(|rest| [vec!["/0".to_owned()], rest].concat())
}

/// An object or an array, with line feeds wherever JSON allows them.
fn document() -> impl Strategy<Value = String> {
    let scalar = prop_oneof![
        5 => (0..1000_u64).prop_map(|number| number.to_string()),
        1 => select(&["null", "true", "-3", "2.5", "1000000000000001"][..]).prop_map(str::to_owned),
        1 => r#"[a0"\\{}\[\],:\né]{0,8}"#.prop_map(|text| Value::from(text).to_string()),
    ];
    container(scalar.prop_recursive(3, 40, 4, container).boxed())
}

fn container(value: BoxedStrategy<String>) -> impl Strategy<Value = String> {
    let key = (select(&KEYS[..]), any::<bool>()).prop_map(|(key, is_escaped)| {
        let mut escaped = String::new();
        key.encode_utf16().for_each(|unit| write!(escaped, "\\u{unit:04x}").unwrap());
        if is_escaped { format!("\"{escaped}\"") } else { Value::from(key).to_string() }
    });
    let spaced = |text: BoxedStrategy<String>| {
        (text, "[ \n]?", "[\t\n]?").prop_map(|(text, before, after)| format!("{before}{text}{after}"))
    };
    let member = (spaced(key.boxed()), spaced(value.clone())).prop_map(|(key, value)| format!("{key}:{value}"));
    prop_oneof![
        vec(member, 0..6).prop_map(|members| format!("{{{}}}", members.join(","))),
        vec(spaced(value), 0..4).prop_map(|elements| format!("[{}]", elements.join(","))),
    ]
}

/// The costs by `serde_json`, each from the last document that has one at its pointer.
fn expected(pointers: &[String], documents: &[String]) -> Vec<Option<u64>> {
    let documents: Vec<Value> = documents.iter().map(|text| serde_json::from_str(text).unwrap()).collect();
    let cost = |document: &Value, pointer| document.pointer(pointer)?.as_u64().filter(|cost| *cost <= Limit::LIMIT_MAX);
    pointers.iter().map(|pointer| documents.iter().rev().find_map(|document| cost(document, pointer))).collect()
}

fn read_split(pointers: &[String], content_type: &str, body: &[u8], splits: &[Index]) -> Vec<Option<u64>> {
    let mut ends: Vec<_> = splits.iter().map(|split| split.index(body.len() + 1)).chain([0, body.len()]).collect();
    ends.sort_unstable();
    let pointers: Vec<_> = pointers.iter().map(String::as_str).collect();
    read(&pointers, content_type, ends.windows(2).map(|ends| &body[ends[0]..ends[1]]))
}

proptest! {
    #[test]
    fn json_split_anywhere_has_the_costs_that_serde_json_finds(
        pointers in pointers(), body in document(), splits in vec(any::<Index>(), 0..20), end in any::<Index>(),
    ) {
        let costs = read_split(&pointers, JSON, body.as_bytes(), &splits);
        prop_assert_eq!(costs, expected(&pointers, std::slice::from_ref(&body)));
        let truncated = &body.as_bytes()[..end.index(body.len())];
        prop_assert_eq!(read_split(&pointers, JSON, truncated, &splits), [None; 8]);
        fuzz::read_costs(format!("{}\n{body}", pointers.join(" ")).as_bytes());
    }

    #[test]
    fn events_split_anywhere_have_the_costs_that_serde_json_finds(
        pointers in pointers(),
        documents in vec(document(), 0..4),
        line_end in select(&["\n", "\r\n", "\r"][..]),
        between in select(&["\ndata: ", "\ndata:", "\n: [1,2]\ndata: ", "\nid: 3\ndata: "][..]),
        splits in vec(any::<Index>(), 0..20),
    ) {
        let events: Vec<_> = documents.iter().map(|text| ["data: ", &text.replace('\n', between), "\n\n"].concat()).collect();
        let body = (events.concat() + "data: [DONE]\n\n").replace('\n', line_end);
        prop_assert_eq!(read_split(&pointers, EVENTS, body.as_bytes(), &splits), expected(&pointers, &documents));
    }

    #[test]
    fn lines_and_frames_split_anywhere_have_the_costs_that_serde_json_finds(
        pointers in pointers(), documents in vec(document(), 0..4), splits in vec(any::<Index>(), 0..20),
    ) {
        let framed = |frame: fn(&str) -> Vec<u8>| documents.iter().flat_map(|text| frame(text)).collect();
        let lines = documents.join("\n").into_bytes();
        for (content_type, body) in [(LINES, lines), (FRAMES, framed(frame)), (FRAMES, framed(wrapped_frame))] {
            prop_assert_eq!(read_split(&pointers, content_type, &body, &splits), expected(&pointers, &documents));
        }
    }
}

#[test]
fn events_are_done_only_after_the_cost_and_the_whole_marker() {
    for (body, is_done) in [
        ("data: {\"n\":1}\n\ndata: [DONE]\n\n", true),
        ("data: {\"n\":1}\r\n\r\ndata:[DONE]\r\n\r\n: ping\n\n", true),
        ("data: {\"n\":1}\n\ndata: [DONE]\n", false),
        ("data: {\"n\":1}\n\ndata: [DONE]!\n\n", false),
        ("data: {\"n\":1}\n\nevent: [DONE]\n\n", false),
        ("data: {\"n\":1,\"text\":\"[DONE]\"}\n\n", false),
        ("data: {}\n\ndata: [DONE]\n\n", false),
        ("data: {\"n\":1}\n\nevent: message_stop\ndata: {\"type\":\"message_stop\"}\n\n", true),
        ("data: {\"type\":\"response.completed\",\"n\":1}\n\n", true),
        ("data: {\"n\":1,\"details\":{\"finish_reason\":\"length\",\"generated_tokens\":1}}\n\n", true),
        ("data: {\"n\":1,\"metrics\":{\"latencyMs\":5}}\n\n", false),
        ("data: {\"n\":1,\"type\":\"message_stop\"}\n\ndata: {\"n\":2}\n\n", false),
        ("data: {\"n\":1,\"details\":null,\"x\":{\"type\":\"message_stop\"}}\n\n", false),
        ("data: {\"type\":\"message_stop\"}\n\n", false),
    ] {
        for size in 1..=body.len() {
            let mut reader = CostReader::new(["/n"], EVENTS, Level(LATEST));
            body.as_bytes().chunks(size).for_each(|chunk| reader.feed(chunk));
            assert_eq!(reader.is_done() || reader.may_be_done(), is_done, "{body:?} in chunks of {size}");
            assert_eq!(reader.is_done(), is_done && body.contains("[DONE]"), "{body:?} in chunks of {size}");
        }
    }
}
