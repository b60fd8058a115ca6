use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use quorate_limits::binding::{Measure, Weights};
use quorate_limits::feature_level::LATEST;
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use super::fixtures::{self, MODEL, TEXTS, anthropic_events, chat_event, events};
use super::fuzz::{edited, read_model_call};
use super::*;
use crate::ext_proc::cost_reader::tests::{EVENTS, FRAMES, JSON, frame};
use crate::ext_proc::editor::{Edit, Edited, Editor};
use crate::ext_proc::replies::RequestBody;
use crate::metrics::CostOutcome;

const RESERVE: u64 = 4000;
const COMPLETE: Ending = Ending { end: End::Complete, is_free: false };
const LEFT: Ending = Ending { end: End::Cut, is_free: false };

pub fn usage(measure: Measure, at_least: u64) -> ModelUsage {
    ModelUsage { measure, at_least, asks_for_usage: true, allows_unmetered: false }
}

pub fn request(path: &str, more: &[(&str, &str)]) -> ModelRequest {
    request_at(Level(LATEST), path, more)
}

pub fn request_at(level: Level, path: &str, more: &[(&str, &str)]) -> ModelRequest {
    let headers = Headers::of([(":method", "POST"), (":path", path)].into_iter().chain(more.iter().copied()));
    ModelRequest::of(&headers, level).unwrap()
}

fn call(path: &str, headers: &[(&str, &str)], chunks: &[&[u8]]) -> ModelCall {
    let mut call = ModelCall::new(request(path, &[]), Level(LATEST));
    call.read_headers(&Headers::of(headers.iter().copied()));
    for chunk in chunks {
        call.feed_response(chunk);
    }
    call
}

/// The total with an `atLeast` of 1, so that estimates show.
fn total(path: &str, content_type: &str, body: impl AsRef<[u8]>, ending: Ending) -> (u64, CostOutcome) {
    let counted = call(path, &[("content-type", content_type)], &[body.as_ref()]).finish(ending);
    (counted.cost(&usage(Measure::Total, 1), RESERVE), counted.outcome())
}

#[test]
fn each_provider_has_its_true_tokens_wherever_its_response_is_cut() {
    // Each kind of tokens has its own digits.
    let row = |model: &str, factor: u64| {
        let [input, output, cached, cache_write] = [1, 1000, 1_000_000, 1_000_000_000].map(|it| it * factor);
        Weights { model: model.to_owned(), input, output, cached, cache_write }
    };
    let weights = Measure::Weights(vec![row("", Weights::ONE), row("small-", Weights::ONE / 2)]);
    for fixture in fixtures::all() {
        let name = fixture.name;
        let body = &fixture.body;
        let (cached, written) = fixture.cache;
        let weighted = 1000 - cached - written + 130_000 + cached * 1_000_000 + written * 1_000_000_000;
        let expected = [1130, 1000, 130, cached, if fixture.names_model { weighted / 2 } else { weighted }];
        let halves = (0..=body.len()).map(|at| vec![&body[..at], &body[at..]]);
        for chunks in halves.chain([body.chunks(1).collect()]) {
            let counted = call("/", &fixture.headers, &chunks).finish(COMPLETE);
            let measures = [Measure::Total, Measure::Input, Measure::Output, Measure::Cached, weights.clone()];
            assert_eq!(measures.map(|it| counted.cost(&usage(it, RESERVE), RESERVE)), expected, "{name}");
            assert_eq!(counted.outcome(), CostOutcome::Read, "{name}");
        }
        read_model_call(body);
    }
}

#[test]
fn client_that_leaves_at_any_byte_pays_the_true_tokens_or_at_least_the_minimum() {
    for fixture in fixtures::all() {
        let name = fixture.name;
        let body = &fixture.body;
        let costs = (1..=body.len()).map(|at| {
            call("/", &fixture.headers, &[&body[..at]]).finish(LEFT).cost(&usage(Measure::Total, RESERVE), 1)
        });
        let mut costs: Vec<_> = costs.collect();
        costs.dedup();
        let has_usage_in_headers = fixture.headers.len() > 1;
        assert_eq!(costs, if has_usage_in_headers { vec![1130] } else { vec![RESERVE, 1130] }, "{name}");
    }
}

#[test]
fn estimate_of_each_stream_has_its_text_once() {
    for fixture in fixtures::all().into_iter().filter(|fixture| fixture.name.contains("stream")) {
        let mut reader = UsageReader::new(&Headers::of(fixture.headers), Level(LATEST));
        reader.feed(&fixture.body);
        assert_eq!(reader.finish(true).estimate, TEXTS.concat().len().div_ceil(4) as u64, "{}", fixture.name);
    }
}

#[test]
fn only_the_last_event_of_a_stream_ends_it() {
    let streams = fixtures::all().into_iter().filter(|fixture| fixture.name.contains("stream"));
    // These have no event that says so.
    for fixture in
        streams.filter(|fixture| !["Gemini", "Groq", "watsonx"].iter().any(|name| fixture.name.starts_with(name)))
    {
        let body = &fixture.body;
        let is_done = |end: usize| call("/", &fixture.headers, &[&body[..end]]).is_done();
        assert!(is_done(body.len()) && !(0..body.len() - 1).any(is_done), "{}", fixture.name);
    }
}

#[test]
fn call_without_its_final_usage_costs_what_is_known_and_what_is_estimated() {
    let word = |text: &str| chat_event(&json!({"content": text}), None, &Value::Null);
    let finish = chat_event(&json!({}), Some("stop"), &Value::Null);
    let words = |text| events(std::iter::repeat_n(word(text), 10_000).chain([finish.clone()]));
    assert_eq!(total("/", EVENTS, words("a "), LEFT), (10_000, CostOutcome::Interrupted), "an event has a token");
    assert_eq!(total("/", EVENTS, words("ab\u{1}\u{1}🙂"), COMPLETE), (20_000, CostOutcome::Estimated));

    let zeros = chat_event(&json!({"content": "one two "}), Some("stop"), &json!({"total_tokens": 0}));
    assert_eq!(total("/", EVENTS, events([zeros]), COMPLETE), (2, CostOutcome::Estimated));

    let text = json!({"type": "content_block_delta", "delta": {"text": "x".repeat(2000)}});
    let begun = [anthropic_events().remove(0), text];
    assert_eq!(total("/", EVENTS, events(begun.clone()), LEFT), (1500, CostOutcome::Interrupted));
    let failed = events(begun.into_iter().chain([json!({"type": "error", "error": {"type": "overloaded_error"}})]));
    assert_eq!(total("/", EVENTS, failed, COMPLETE), (1500, CostOutcome::Estimated));

    let of_two = json!({"choices": [{"index": 1, "finish_reason": "stop"}], "usage": {"prompt_tokens": 5, "completion_tokens": 2}});
    assert_eq!(total("/", EVENTS, events([of_two]), LEFT).1, CostOutcome::Interrupted, "the first choice still runs");
}

#[test]
fn what_generates_nothing_is_free_and_any_other_success_costs_the_reserve() {
    let free = (0, CostOutcome::Refunded);
    let unreadable = (RESERVE, CostOutcome::Unreadable);
    let error = r#"{"error":{"message":"no"}}"#;
    let failed = Ending { is_free: true, ..COMPLETE };
    assert_eq!(total("/v1/messages/count_tokens?beta=true", JSON, r#"{"input_tokens":9}"#, COMPLETE), free);
    assert_eq!(total("/v1beta/models/a%3AcountTokens", JSON, r#"{"totalTokens":9}"#, COMPLETE), free);
    assert_eq!(total("/", JSON, error, failed), free);
    assert_eq!(total("/", EVENTS, format!("data: {error}\n\n"), LEFT), free);
    assert_eq!(total("/", FRAMES, frame(r#"{"message":"throttled"}"#), COMPLETE), free);
    assert_eq!(total("/v1/files", JSON, r#"{"id":"a"}"#, COMPLETE), free);
    assert_eq!(total("/v1/conversations", JSON, r#"{"id":"a"}"#, COMPLETE), free);
    assert_eq!(total("/v1/conversations", EVENTS, "data: {}\n\n", LEFT), (1, CostOutcome::Interrupted));
    assert_eq!(total("/v1/moderations", JSON, r#"{"results":[{"flagged":false}]}"#, COMPLETE), free);
    assert_eq!(total("/v1/images/generations", JSON, r#"{"data":[]}"#, COMPLETE), unreadable);
    assert_eq!(total("/a?b=/count_tokens", JSON, "{}", COMPLETE), unreadable);
    assert_eq!(total("/", JSON, r#"{"usage":{"type":"duration","seconds":3}}"#, COMPLETE), unreadable);
    assert_eq!(total("/", JSON, r#"[{"label":"a"}]"#, COMPLETE), unreadable);
    assert_eq!(total("/", JSON, format!("[{error}]"), COMPLETE), free);
    assert_eq!(total("/", EVENTS, "", LEFT), unreadable, "Envoy has sent no body at all");
    assert_eq!(total("/count_tokens", JSON, "{", LEFT), free);
    let text = [frame(r#"{"generation":"one two "}"#), frame(r#"{"message":"failed"}"#)].concat();
    assert_eq!(total("/count_tokens", FRAMES, text, COMPLETE), (2, CostOutcome::Estimated));
    for (path, ending) in [("/count_tokens", COMPLETE), ("/", failed)] {
        assert_eq!(total(path, JSON, r#"{"usage":{"prompt_tokens":8}}"#, ending), (8, CostOutcome::Read));
    }
    assert!(
        ModelRequest::of(&Headers::of([(":method", "GET"), (":path", "/v1/responses/a")]), Level(LATEST)).is_none()
    );
}

#[test]
fn embedding_without_usage_costs_its_text_unless_it_has_a_file() {
    let row = |model: &str, input| Weights { model: model.to_owned(), input, output: 0, cached: 0, cache_write: 0 };
    let weights = usage(Measure::Weights(vec![row("", 2 * Weights::ONE), row("small-", Weights::ONE)]), RESERVE);
    let cost = |path, body: Value| {
        let mut call = call(path, &[("content-type", JSON)], &[br#"{"embedding":{"values":[0.5]}}"#]);
        call.feed_request(body.to_string().as_bytes());
        call.finish(COMPLETE).cost(&weights, RESERVE)
    };
    let text = "one two ".repeat(50);
    assert_eq!(cost("/api/embeddings", json!({"prompt": text})), 200);
    assert_eq!(cost("/v1beta/models/small-1:embedContent", json!({"content": text})), 100);
    assert_eq!(cost("/v1beta/models/small-1:embedContent", json!({"parts": [{"data": "QUJD"}]})), RESERVE);
    assert_eq!(cost("/v1/images/generations", json!({"prompt": text})), RESERVE);
}

#[test]
fn each_part_of_a_call_has_its_own_model() {
    let row = |model: &str, units: u64| {
        let weight = units * Weights::ONE;
        Weights { model: model.to_owned(), input: weight, output: 10 * weight, cached: 0, cache_write: 0 }
    };
    let weights = usage(Measure::Weights(vec![row("", 100), row("small-", 1), row("us.large-1:0", 5)]), 1);
    let cost = |path, body: Value| call(path, &[], &[body.to_string().as_bytes()]).finish(COMPLETE).cost(&weights, 1);
    let steps = json!([{"input_tokens": 3, "output_tokens": 1}, {"model": "us.large-1:0", "input_tokens": 20, "output_tokens": 4}]);
    assert_eq!(
        cost("/", json!({"model": MODEL, "usage": {"input_tokens": 3, "output_tokens": 1, "iterations": steps}})),
        313
    );
    assert_eq!(cost("/model/us.large-1%3A0/converse", json!({"usage": {"inputTokens": 2}})), 10);
    assert_eq!(cost("/bedrock/model/small-1/invoke", json!({"model": "other", "usage": {"input_tokens": 2}})), 2);
    let mut left = ModelCall::new(request("/", &[]), Level(LATEST));
    left.feed_request(br#"{"a":{"model":"b"},"model" : "small-1" ,"c":"model"}"#);
    assert_eq!(left.finish(LEFT).cost(&weights, 1), 5, "18 bytes for a model that the request names");
    assert_eq!(cost("/model/small-1/completions", json!({"model": "other", "usage": {"total_tokens": 2}})), 200);
}

/// What a client pays for this request if it leaves before the response.
fn estimate(request: &ModelRequest, body: &[u8]) -> u64 {
    let [whole, bytewise] = [usize::MAX, 1].map(|size| {
        let mut call = ModelCall::new(request.clone(), Level(LATEST));
        body.chunks(size).for_each(|chunk| call.feed_request(chunk));
        call.finish(LEFT).cost(&usage(Measure::Input, 0), RESERVE)
    });
    assert_eq!(whole, bytewise);
    whole
}

#[test]
fn estimate_of_a_request_has_its_text_and_not_its_files() {
    let text = "one two ".repeat(500);
    let file = "QUJD".repeat(1000);
    let chat = request("/v1/chat/completions", &[]);
    for (body, tokens) in [
        (json!({"prompt": text}), 1000),
        (json!({"prompt": file}), 1000),
        (json!({"prompt": [[7, 2000], [30]], "n": 5}), 3),
        (json!({"a": [{"data": text}]}), 1001),
        (json!({"a": [{"data": "字".repeat(1000)}]}), 751),
        (json!({"tools": {text.clone(): 1}}), 1000),
        (json!({"a": [{"url": format!("data:image/png;base64,{file}")}]}), 1),
        (json!({"images": [file, file], "prompt": text}), 1000),
    ] {
        assert_eq!(estimate(&chat, body.to_string().as_bytes()), tokens, "{:.60}", body.to_string());
    }
    assert_eq!(estimate(&chat, br#" {"prompt":"\u00e9\u5b57\ud83d\ude42\n\"\\"#), 3, "12 bytes of text");
    for (escape, tokens) in [(r"\u5b57", 751), (r"\u0020", 251), (r"\n", 251), (r"\u002B", 1), (r"\/", 1)] {
        assert_eq!(
            estimate(&chat, format!(r#"{{"a":{{"data":"{}"}}}}"#, escape.repeat(1000)).as_bytes()),
            tokens,
            "{escape}"
        );
    }
    assert_eq!(estimate(&chat, text.as_bytes()), 1000);
    assert_eq!(estimate(&request("/v1/audio/transcriptions", &[]), text.as_bytes()), 0);
    assert_eq!(estimate(&request("/v1/responses", &[("content-encoding", "gzip")]), &[0x1f; 100]), 100);
}

#[test]
fn work_whose_usage_no_response_reports_is_refused_unless_the_binding_allows_it() {
    let strict = usage(Measure::Total, 1);
    let lenient = ModelUsage { allows_unmetered: true, ..usage(Measure::Total, 1) };
    let refusals = |path, headers: &[(&str, &str)], body: &str| {
        let mut call = ModelCall::new(request(path, headers), Level(LATEST));
        body.as_bytes().chunks(1).for_each(|chunk| call.feed_request(chunk));
        [&strict, &lenient]
            .map(|options| call.request.refusal(options).or_else(|| call.refusal(options, false)).is_some())
    };
    assert_eq!(refusals("/v1/realtime", &[("upgrade", "websocket")], ""), [true, false]);
    assert_eq!(refusals("/v1/realtime/client_secrets", &[], "{}"), [true, false]);
    assert_eq!(request_at(Level(5), "/v1/realtime/calls", &[]).refusal(&strict), None);
    assert_eq!(refusals("/v1/models/a/b/predictions", &[], "{}"), [true, false]);
    assert_eq!(request_at(Level(5), "/v1/predictions", &[]).refusal(&strict), None);
    for path in ["/v1/threads/runs", "/v1/threads/a/runs", "/v1/threads/a/runs/b/submit_tool_outputs"] {
        for polled in [
            "{}",
            r#"{}{"stream":true}"#,
            r#"{"a":{"stream":true}}"#,
            r#"{"stream":true,"stream":false}"#,
            "\u{1f}compressed",
        ] {
            assert_eq!(refusals(path, &[], polled), [true, false], "{path} {polled}");
        }
        for streamed_or_unfinished in ["", r#"{"a":{}"#, r#"{"a":{},"stream": true}"#] {
            assert_eq!(refusals(path, &[], streamed_or_unfinished), [false; 2], "{path} {streamed_or_unfinished}");
        }
    }
    assert_eq!(refusals("/v1/messages/batches/", &[], ""), [true, false]);
    assert_eq!(refusals("/v1/responses", &[], r#"{"b\u0061ckground" : true}"#), [true, false]);
    assert_eq!(
        refusals("/v1/responses", &[], r#"{"background":false,"store":true,"a":{"background":true}}"#),
        [false; 2]
    );
    for hidden in [r#"{"background":"true"}"#, "\u{1f}compressed", "{\0\"\0"] {
        assert_eq!(refusals("/v1/responses", &[], hidden), [true, false], "{hidden:?}");
    }
    assert_eq!(refusals("/v1/images/generations", &[], r#"{"background":true}"#), [false; 2]);
}

#[test]
fn only_plain_completions_are_changed() {
    let body = |path, headers: &[(&str, &str)]| request(path, headers).body(&usage(Measure::Total, 1));
    for path in ["/v1/chat/completions?api-version=1", "/v1/completions/", "/v1/chat%2F%63ompletions;a=%"] {
        assert_eq!(body(path, &[]), RequestBody::Edited, "{path}");
    }
    assert_eq!(body("/v1/messages", &[]), RequestBody::Read);
    assert_eq!(body("/completions?X-Amz-Signature=a", &[]), RequestBody::Sealed);
    for header in [("content-encoding", "gzip"), ("authorization", "AWS4-HMAC-SHA256 a"), ("content-digest", "a")] {
        assert_eq!(body("/completions", &[header]), RequestBody::Sealed, "{header:?}");
    }
    let never_asks = ModelUsage { asks_for_usage: false, ..usage(Measure::Total, 1) };
    assert_eq!(request("/completions", &[("digest", "a")]).body(&never_asks), RequestBody::Read);
}

/// What is passed on, which must be the same wherever the body is split; and the edit afterwards.
fn passed<E: Edit + Default>(body: &str) -> (String, E) {
    let body = body.as_bytes();
    let (edit, bytewise) = edited(E::default(), body.chunks(1));
    for at in 0..=body.len() {
        assert_eq!(edited(E::default(), [&body[..at], &body[at..]]).1, bytewise, "split at {at}");
    }
    (String::from_utf8(bytewise).unwrap(), edit)
}

#[test]
fn streamed_request_asks_for_its_usage_and_keeps_all_else() {
    let padded = format!(r#"{{"stream_options":{{{}}},"stream":true"#, " ".repeat(1100));
    for (sent, expected) in [
        (&*format!("{padded}}}"), &*format!("{padded},@}}")),
        (r#"{"stream":true}"#, r#"{"stream":true,@}"#),
        (
            "\u{feff} { \"a\" : [1, {\"b\":\"}\"}] ,\n\"stream\" : true }\n",
            "\u{feff} { \"a\" : [1, {\"b\":\"}\"}] ,\n\"stream\" : true ,@}\n",
        ),
        (r#"{"stream_options":{"include_usage":false},"n":1.10,"stream":true}"#, r#"{"n":1.10,"stream":true,@}"#),
        (r#"{"stream":true,"stream_options":null}"#, r#"{"stream":true,@}"#),
        (r#"{"str\u0065am":1,"stream\u005foptions":{},"a":1}"#, r#"{"str\u0065am":1,"a":1,@}"#),
        (r#"{"Stream":"yes","stream":false}"#, r#"{"Stream":"yes","stream":false,@}"#),
        (r#"{@,"ſtream_Options":{"include_usage":false},"stream":true}"#, r#"{@,"stream":true,@}"#),
        (r#"{"stream_options":{"include_usage":true,"Include_usage":false},"stream":true}"#, r#"{"stream":true,@}"#),
        (r#"{@,"stream_options":{},"stream":true}"#, r#"{@,"stream":true,@}"#),
        (
            r#"{"stream_options":{"a":[1]},"stream":true}"#,
            r#"{"stream":true,"stream_options":{"a":[1],"include_usage":true}}"#,
        ),
    ] {
        let [sent, expected] =
            [sent, expected].map(|text| text.replace('@', r#""stream_options":{"include_usage":true}"#));
        let (body, asker) = passed::<UsageAsker>(&sent);
        assert_eq!((body, asker.has_asked(), asker.has_failed()), (expected, true, false));
    }
}

#[test]
fn any_other_request_passes_as_it_is_and_fails_if_it_may_stream_without_usage() {
    let long_key = format!(r#"{{"{}":1}}"#, "k".repeat(200));
    for (sent, has_failed) in [
        (r#"{"stream":false, "a":{"stream":true}, "b":"\"stream\":true"}"#, false),
        (r#"{"stream_options": {"include_usage": true}, "stream": true}"#, false),
        (r#"{"stream":null,"stream_options":{"include_usage":false}}"#, false),
        (&long_key, false),
        ("{}", false),
        ("", false),
        (r#"{"stream":true,"stream_options":7}"#, true),
        (r#"[{"stream":true}]"#, true),
        (r#"{"stream":true,}"#, true),
        (r#"{"stream_options":{"include_usage":true},/**/"stream_options":null,"stream":true}"#, true),
        (r#"{"stream":true,"stream_opt"#, true),
        ("{\0\"\0", true),
        ("\u{1f}compressed", true),
    ] {
        let (body, asker) = passed::<UsageAsker>(sent);
        assert_eq!((&*body, asker.has_asked(), asker.has_failed()), (sent, false, has_failed));
    }
}

#[test]
fn only_the_event_with_usage_and_no_choice_is_removed() {
    let with_choice = chat_event(&json!({}), Some("stop"), &json!({"total_tokens": 1}));
    let filters = json!({"choices": [], "usage": null, "prompt_filter_results": []});
    let long = json!({"choices": [], "usage": {"padding": "x".repeat(4100)}});
    let before = events([filters, with_choice, json!({"choices": [], "usage": null})]) + ": ping\n";
    let removed = "data: {\"usage\":{\"total_tokens\":1},\ndata: \"choices\":[ ]}\n\n";
    for line_end in ["\n", "\r\n", "\r"] {
        let [sent, expected] =
            [removed, ""].map(|event| format!("{before}{event}data: [DONE]\n\ndata: {{").replace('\n', line_end));
        assert_eq!(passed::<UsageEventFilter>(&sent).0, expected);
    }
    let long = events([long]);
    assert_eq!(edited(UsageEventFilter::default(), long.as_bytes().chunks(100)).1, long.as_bytes());
}

/// What takes the place of each chunk. The edit winds down after the first.
fn wound_down<E: Edit>(edit: E, chunks: &[&str]) -> Vec<(String, bool)> {
    let mut editor = Editor::new(edit);
    let memory = Arc::new(Semaphore::new(0));
    let pass = |chunk: &&str| {
        editor.feed(chunk.as_bytes(), chunk.len(), &memory);
        let passed = match editor.end_chunk(false) {
            Edited::Changed(data, _) => String::from_utf8(data).unwrap(),
            _ => (*chunk).to_owned(),
        };
        editor.edit.wind_down();
        (passed, editor.is_holding())
    };
    chunks.iter().map(pass).collect()
}

#[test]
fn node_that_stops_returns_what_it_holds_and_asks_for_nothing() {
    let owned = |expected: [(&str, bool); 2]| expected.map(|(text, is_holding)| (text.to_owned(), is_holding));
    assert_eq!(
        wound_down(UsageAsker::default(), &[r#"{"stream_options":{},"a":"x"#, r#"y","stream":true}"#]),
        owned([(r#"{"a":"x"#, true), (r#"y","stream":true,"stream_options":{}}"#, false)])
    );
    assert_eq!(
        wound_down(UsageEventFilter::default(), &["data: {\"id\":", "1}\n\ndata: {"]),
        owned([("", true), ("data: {\"id\":1}\n\ndata: {", false)])
    );
}

#[test]
fn large_chunk_takes_at_most_half_of_the_free_memory_and_needs_none_to_pass_unchanged() {
    let memory = Arc::new(Semaphore::new(30_000));
    let text = "x".repeat(12_000);
    let pass = |chunk: &str| {
        let mut editor = Editor::new(UsageAsker::default());
        editor.feed(chunk.as_bytes(), chunk.len(), &memory);
        editor.end_chunk(false)
    };
    let whole = format!(r#"{{"a":"{text}","stream":true}}"#);
    let first = pass(&whole);
    assert!(matches!(first, Edited::Changed(_, Some(_))));
    assert!(matches!(pass(&whole), Edited::NoMemory { were_held: false }));
    assert!(matches!(pass(&whole[..10_000]), Edited::Unchanged));
    assert!(matches!(pass(&whole.replace(&text, &text[..8000])), Edited::Changed(_, Some(_))));
    drop(first);
    assert_eq!(memory.available_permits(), 30_000);
}

proptest! {
    #[test]
    fn request_with_any_members_stays_the_same_json_but_for_its_options(
        members in vec((
            select(&["stream", "stream_options", r"\u0073tream", "a"][..]),
            select(&["true", "false", "null", r#""},\"""#, "{}", r#"{"include_usage":true}"#, r#"{"include_usage":false,"b":[{}]}"#][..]),
            select(&["", " ", "\n"][..]),
        ), 0..6),
    ) {
        let members: Vec<_> = members.iter().map(|(key, value, gap)| format!("{gap}\"{key}\"{gap}:{gap}{value}{gap}")).collect();
        let body = format!("{{{}}}", members.join(","));
        read_model_call(body.as_bytes());
        let passed: Value = serde_json::from_slice(&edited(UsageAsker::default(), [body.as_bytes()]).1).unwrap();
        let options = &passed["stream_options"];
        if passed["stream"] == true && (options.is_object() || options.is_null()) {
            prop_assert_eq!(&options["include_usage"], true, "{}", body);
        }
    }
}
