//! What a call costs if it fails, is cut, or reports its usage in an odd way. Each case has its cost at the levels 5 and 6.

use quorate_limits::binding::{Measure, Weights};
use serde_json::{Value, json};

use super::fixtures::{self, chat_event, events};
use super::tests::{request_at, usage};
use super::*;
use crate::ext_proc::cost_reader::tests::{EVENTS, FRAMES, JSON, LINES, frame};

const MINIMUM: u64 = 200_000;
/// The estimate of each request.
const INPUT: u64 = 10;

#[derive(Clone, Copy)]
struct Case {
    path: &'static str,
    content_type: &'static str,
    end: End,
    has_error_status: bool,
}

const STREAM: Case = Case { path: "/", content_type: EVENTS, end: End::Complete, has_error_status: false };
const CUT: Case = Case { end: End::Cut, ..STREAM };
const PLAIN: Case = Case { content_type: JSON, ..STREAM };

impl Case {
    fn counted(self, body: impl AsRef<[u8]>) -> [Counted; 2] {
        [5, 6].map(|level| {
            let mut call = ModelCall::new(request_at(Level(level), self.path, &[]), Level(level));
            call.feed_request(json!({"model": "free", "input": "word".repeat(9)}).to_string().as_bytes());
            call.read_headers(&Headers::of([("content-type", self.content_type)]));
            call.feed_response(body.as_ref());
            call.finish(Ending { end: self.end, is_free: self.has_error_status })
        })
    }

    fn costs(self, body: impl AsRef<[u8]>) -> [u64; 2] {
        self.counted(body).map(|counted| counted.cost(&usage(Measure::Total, MINIMUM), MINIMUM))
    }
}

/// Two tokens.
fn words() -> Value {
    chat_event(&json!({"content": "one two "}), None, &Value::Null)
}

fn error() -> Value {
    json!({"error": {"type": "server_error", "message": "failed"}})
}

fn finish(reason: &str) -> Value {
    chat_event(&json!({}), Some(reason), &Value::Null)
}

#[test]
fn failure_of_the_backend_costs_the_estimate_without_the_minimum() {
    let estimate = [MINIMUM, INPUT + 2];
    for last in [
        error(),
        finish("error"),
        json!({"error": "failed"}),
        json!({"type": "error", "message": "failed"}),
        json!({"type": "response.failed", "response": {"error": {"code": "server_error"}}}),
        json!({"type": "message-end", "delta": {"finish_reason": "ERROR"}}),
    ] {
        let body = events([words(), last]);
        assert_eq!([STREAM.costs(&body), CUT.costs(&body)], [estimate; 2], "{body}");
        assert_eq!(STREAM.costs(body + "data: [DONE]\n\n"), estimate);
    }
    assert_eq!(STREAM.costs(events([words()])), estimate, "it ends without a finish reason");
    assert_eq!(PLAIN.costs(r#"{"choices":[{"text":"one two "#), estimate);
    assert_eq!(Case { end: End::NodeStopped, ..STREAM }.costs(events([words()])), estimate);
    for case in [STREAM, PLAIN, Case { end: End::CutBeforeBody, ..STREAM }] {
        assert_eq!(case.costs(""), [MINIMUM, INPUT]);
    }
    assert_eq!(CUT.costs(": ping\n\n"), [MINIMUM, INPUT]);
    for body in [error(), json!({"promptFeedback": {"blockReason": "OTHER"}})] {
        assert_eq!(PLAIN.costs(body.to_string()), [MINIMUM, 0], "{body}");
    }
}

#[test]
fn success_without_usage_and_a_client_that_leaves_cost_the_minimum() {
    let mut with_flag = words();
    with_flag["error"] = false.into();
    for (case, body) in [
        (STREAM, events([words(), finish("stop")])),
        (STREAM, events([words()]) + "data: [DONE]\n\n"),
        (STREAM, events([with_flag, finish("stop")])),
        (STREAM, events([json!({"token": {"text": "a format without an end"}})])),
        (CUT, events([words()])),
        (CUT, events([error(), words()])),
        (PLAIN, json!({"message": "ok", "error": ""}).to_string()),
        (Case { content_type: "text/plain", ..PLAIN }, error().to_string()),
    ] {
        assert_eq!(case.costs(&body), [MINIMUM; 2], "{body}");
    }
}

#[test]
fn client_that_provokes_an_error_pays_for_what_it_has_got() {
    let image = json!({"type": "image_generation.partial_image", "b64_json": "QUJD"});
    assert_eq!(STREAM.costs(events([image, error()])), [0, MINIMUM]);
    let rejected = json!({"error": {"message": "not in the schema", "failed_generation": "word".repeat(500)}});
    let refused = Case { has_error_status: true, ..PLAIN };
    assert_eq!(refused.costs(rejected.to_string()), [0, INPUT + 500]);
    assert_eq!(refused.counted(rejected.to_string())[1].own.model, "free", "the request's model prices it");
    assert_eq!(STREAM.costs(events([rejected])), [0, INPUT + 500]);
    assert_eq!(refused.costs(r#"{"response":"invalid key"}"#), [0, 0]);
    let only_input = json!({"usage": {"prompt_tokens": 50, "completion_tokens": 0}});
    assert_eq!(STREAM.costs(events([words(), error(), only_input])), [50, 52]);
    let of_cohere = "{\"event_type\":\"text-generation\",\"text\":\"a\"}\n".repeat(30) + r#"{"finish_reason":"ERROR"}"#;
    assert_eq!(Case { content_type: "application/stream+json", ..STREAM }.costs(of_cohere), [MINIMUM, INPUT + 30]);
}

#[test]
fn error_after_the_text_of_any_provider_costs_that_text() {
    let text = fixtures::TEXTS.concat().len().div_ceil(4) as u64;
    for fixture in fixtures::all() {
        let case = Case { content_type: fixture.headers[0].1, ..CUT };
        let error = match case.content_type {
            EVENTS => events([error()]).into_bytes(),
            LINES => error().to_string().into_bytes(),
            FRAMES => frame(r#"{"message":"failed"}"#),
            _ => continue,
        };
        let failed_at = |end: usize| case.counted([&fixture.body[..end], &error].concat())[1].clone();
        let has_all_text = |it: &Counted| it.basis != Basis::Interrupted && it.own.tokens.output >= text;
        let counted = (0..=fixture.body.len()).map(failed_at).find(has_all_text).unwrap();
        let cost = counted.cost(&usage(Measure::Total, MINIMUM), MINIMUM);
        assert!((INPUT + text..=1130).contains(&cost), "{}: {cost}", fixture.name);
    }
}

#[test]
fn minimum_is_never_more_than_the_call_can_have_cost() {
    let row = |model: &str, input| Weights { model: model.to_owned(), input, output: 0, cached: 0, cache_write: 0 };
    let rows = vec![row("", Weights::ONE), row("free", 0), Weights { cache_write: 2, ..row("small-", 1) }];
    let weights = usage(Measure::Weights(rows), MINIMUM);
    let of_model = |model: &str| json!({"model": model, "choices": [{"text": "a"}]});
    for (case, body, cost) in [
        (CUT, events([of_model("free")]), 0),
        (CUT, ": waiting\n\n".to_owned(), 0),
        (PLAIN, of_model("free").to_string(), 0),
        (Case { path: "/v1/models/free:streamGenerateContent", ..CUT }, events([of_model("")]), 0),
        (CUT, events([of_model("small-1")]), 20),
        // The request has 63 bytes.
        (Case { path: "/v1/embeddings", end: End::Cut, ..PLAIN }, r#"{"model":"other","data":["#.to_owned(), 63),
        // In these, only the client says that the model is free.
        (CUT, events([of_model("other")]), MINIMUM),
        (CUT, events([of_model("")]), MINIMUM),
        (STREAM, events([json!({"text": "an unknown format"})]), MINIMUM),
        (CUT, "data: no JSON".to_owned(), MINIMUM),
        (Case { content_type: "audio/mpeg", ..CUT }, "speech".to_owned(), MINIMUM),
        (Case { content_type: "audio/mpeg", ..PLAIN }, "speech".to_owned(), MINIMUM),
    ] {
        assert_eq!(case.counted(&body).map(|counted| counted.cost(&weights, MINIMUM)), [MINIMUM, cost], "{body}");
    }
}

#[test]
fn later_report_replaces_the_input_and_the_output_that_it_has() {
    let uncached = json!({"input_tokens": 10_000});
    let cached = json!({"input_tokens": 1000, "cache_read_input_tokens": 9000});
    for (first, mut last, before) in [
        (&uncached, cached.clone(), 19_100),
        (&cached, uncached.clone(), 19_100),
        (&cached, json!({}), 10_100),
        (&cached, json!({"input_tokens": 0, "cache_read_input_tokens": 0}), 10_100),
        (&cached, json!({"input_tokens": 1000}), 10_100),
        (&json!({"input_tokens": 1000}), json!({"cache_read_input_tokens": 9000}), 10_100),
    ] {
        last["output_tokens"] = 100.into();
        let body = events([json!({"message": {"usage": first}}), json!({"usage": last})]);
        assert_eq!(STREAM.costs(&body), [before, 10_100], "{body}");
    }
    let gemini = |input: u64, output: u64| json!({"usageMetadata": {"promptTokenCount": input, "candidatesTokenCount": output, "totalTokenCount": input + output}});
    assert_eq!(STREAM.costs(events([gemini(169, 0), gemini(79, 0)])), [169, 79]);
    assert_eq!(STREAM.costs(events([gemini(169, 20), gemini(79, 12)])), [189, 91]);
    for last in [gemini(8, 0), gemini(0, 400), gemini(0, 0)] {
        assert_eq!(STREAM.costs(events([gemini(8, 400), last])), [408; 2]);
    }
    let only_thoughts =
        json!({"usageMetadata": {"promptTokenCount": 87, "thoughtsTokenCount": 78, "totalTokenCount": 165}});
    let [_, counted] = STREAM.counted(events([gemini(9, 21), only_thoughts]));
    assert_eq!((counted.own.tokens.input, counted.own.tokens.output), (87, 78));
}

#[test]
fn call_that_only_stores_something_is_free() {
    for path in ["/v1beta/fileSearchStores", "/v1/threads"] {
        assert_eq!(Case { path, ..PLAIN }.costs(r#"{"name":"a"}"#), [MINIMUM, 0], "{path}");
    }
}

#[test]
fn no_token_counts_twice_and_a_total_bounds_the_sum() {
    let details = json!({"cached_tokens": 2161, "cache_write_tokens": 2161});
    for total in [Some(2268), Some(0), None] {
        let usage = json!({"prompt_tokens": 2168, "completion_tokens": 100, "total_tokens": total, "prompt_tokens_details": details});
        let [before, now] = PLAIN.counted(json!({"usage": usage}).to_string()).map(|counted| counted.own.tokens);
        assert_eq!(before.input, 4322);
        assert_eq!(now, Tokens { input: 2168, output: 100, cached: 2161, cache_write: 0 });
    }
    let inclusive =
        json!({"input_tokens": 100, "cache_read_input_tokens": 60, "output_tokens": 5, "total_tokens": 105});
    assert_eq!(PLAIN.costs(json!({"usage": inclusive}).to_string()), [165, 105]);
    let without_cache =
        json!({"input_tokens": 3, "cache_creation_input_tokens": 9000, "output_tokens": 100, "total_tokens": 103});
    assert_eq!(PLAIN.costs(json!({"usage": without_cache}).to_string()), [9103; 2]);
}

#[test]
fn completions_of_several_prompts_are_added_up() {
    let completion = |input: u64, output: u64| {
        let usage = json!({"prompt_tokens": input, "completion_tokens": output, "total_tokens": input + output});
        json!({"choices": [{"text": "a", "finish_reason": "stop"}], "usage": usage})
    };
    assert_eq!(PLAIN.costs(json!([completion(1000, 500), completion(1, 1)]).to_string()), [1500, 1502]);
}

#[test]
fn embeddings_of_vertex_are_added_up_for_the_model_in_the_path() {
    let predictions = [4, 7].map(|count| json!({"embeddings": {"statistics": {"token_count": count}}}));
    let body = json!({"predictions": predictions}).to_string();
    let case = Case { path: "/v1/publishers/google/models/small-1:predict", ..PLAIN };
    assert_eq!(case.costs(&body), [MINIMUM, 11]);
    assert_eq!(case.counted(&body)[1].own.model, "small-1");
}

#[test]
fn counts_of_titan_are_final_only_at_the_end_of_its_stream() {
    let body = frame(r#"{"outputText":"blocked","inputTextTokenCount":20,"totalOutputTextTokenCount":2}"#);
    assert_eq!(Case { content_type: FRAMES, ..STREAM }.costs(&body), [MINIMUM, 22]);
    assert_eq!(Case { content_type: FRAMES, ..CUT }.costs(&body), [MINIMUM; 2]);
}
