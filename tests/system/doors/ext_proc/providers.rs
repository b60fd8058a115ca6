//! Stands in for the APIs of `OpenAI` and Anthropic below `/v1`. The name of the model chooses how it behaves:
//!
//! | model | |
//! |---|---|
//! | `large` | reports [`LARGE`] tokens. All others report [`SMALL`] |
//! | `held` | waits after its first event, until the test finishes `held` |
//! | `split` | the same, but in the middle of its second event |
//! | `wordy` | sends [`WORDS`] words and its finish reason, and then waits for ever |
//! | `hesitant` | sends its usage a moment after its finish reason |
//! | `lingering` | sends its usage, and then waits for ever |
//! | `endless` | sends an event of 64 MiB without an end |
//! | `failing` | sends nothing but an error |

use std::time::Duration;

use axum::Json;
use axum::extract::Request;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures::{StreamExt as _, stream};
use http_body_util::BodyExt as _;
use quorate_harness::cluster::pause;
use serde_json::{Value, json};

use super::backend::{Model, events};

pub const SMALL: u64 = 1130;
pub const LARGE: u64 = 100_000;
pub const WORDS: usize = 10_000;
pub const DONE: &str = "data: [DONE]\n\n";
/// Of the input.
const CACHED: u64 = 600;

pub async fn respond(model: &Model, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let Ok(body) = body.collect().await.map(http_body_util::Collected::to_bytes) else {
        return StatusCode::BAD_REQUEST.into_response();
    };
    let call: Value = serde_json::from_slice(&body).unwrap_or_default();
    *model.last_call.lock().unwrap() = body;
    let (name, is_stream) = (call["model"].as_str().unwrap_or("large"), call["stream"] == true);
    let tokens = if name == "large" { (90_000, LARGE - 90_000) } else { (1000, SMALL - 1000) };
    let (plain, mut streamed) = match (head.method, head.uri.path()) {
        (Method::POST, "/v1/chat/completions") if !is_stream && !call["stream_options"].is_null() => {
            return StatusCode::BAD_REQUEST.into_response();
        }
        (Method::POST, "/v1/chat/completions") => chat(name, tokens, call["stream_options"]["include_usage"] == true),
        (Method::POST, "/v1/responses") | (Method::GET, "/v1/responses/stored") => responses(name, tokens),
        (Method::POST, "/v1/messages") => messages(name, tokens),
        (Method::POST, "/v1/messages/count_tokens") => (json!({"input_tokens": 9}), Vec::new()),
        (Method::POST, "/v1/embeddings") => {
            let data = json!([{"object": "embedding", "index": 0, "embedding": [0.5]}]);
            (json!({"model": name, "data": data, "usage": {"prompt_tokens": 8, "total_tokens": 8}}), Vec::new())
        }
        _ => (json!({"object": "list", "data": []}), Vec::new()),
    };
    if !is_stream {
        return Json(plain).into_response();
    }
    let released = model.until_finished("held");
    let (first, rest) = match name {
        "failing" => (event(&json!({"error": {"message": "overloaded"}})), Some(String::new())),
        "held" => (streamed.remove(0), Some(streamed.concat())),
        "split" => {
            let (cut, mut all) = (streamed[0].len() + 9, streamed.concat());
            let rest = all.split_off(cut);
            (all, Some(rest))
        }
        "wordy" => (streamed[0].repeat(WORDS) + &streamed[2], None),
        "lingering" => (streamed.concat().replace(DONE, ": the end is near\n"), None),
        "hesitant" => {
            let rest = streamed.split_off(3).concat();
            let later = stream::once(async {
                pause(Duration::from_millis(20)).await;
                rest
            });
            return events(stream::iter(streamed).chain(later).map(Bytes::from));
        }
        "endless" => {
            let text = stream::repeat(Bytes::from(vec![b'x'; 64 << 10])).take(1024);
            return events(stream::iter([Bytes::from("data: {\"id\":\"")]).chain(text));
        }
        _ => return events(stream::iter(streamed).map(Bytes::from)),
    };
    let is_held = name != "failing";
    let rest = stream::once(async move {
        let Some(rest) = rest else { return std::future::pending().await };
        if is_held {
            released.await;
        }
        rest
    });
    events(stream::iter([first]).chain(rest).map(Bytes::from))
}

fn event(data: &Value) -> String {
    match data["type"].as_str() {
        Some(name) => format!("event: {name}\ndata: {data}\n\n"),
        None => format!("data: {data}\n\n"),
    }
}

/// Like the others, it returns the plain response, and the events of the streamed one.
fn chat(model: &str, (input, output): (u64, u64), has_usage: bool) -> (Value, Vec<String>) {
    let usage = json!({"prompt_tokens": input, "completion_tokens": output, "total_tokens": input + output});
    let with = |choices: Value, usage: &Value| json!({"id": "c", "created": 1, "model": model, "choices": choices, "usage": usage});
    let deltas = [(json!({"content": "a "}), None), (json!({"content": "word"}), None), (json!({}), Some("stop"))];
    let deltas = deltas
        .map(|(delta, reason)| with(json!([{"index": 0, "delta": delta, "finish_reason": reason}]), &Value::Null));
    let streamed = deltas.into_iter().chain(has_usage.then(|| with(json!([]), &usage))).map(|data| event(&data));
    let choice = json!({"index": 0, "message": {"role": "assistant", "content": "a word"}, "finish_reason": "stop"});
    (with(json!([choice]), &usage), streamed.chain([DONE.to_owned()]).collect())
}

fn responses(model: &str, (input, output): (u64, u64)) -> (Value, Vec<String>) {
    let usage = json!({"input_tokens": input, "output_tokens": output, "total_tokens": input + output});
    let response =
        |usage: &Value| json!({"id": "stored", "object": "response", "model": model, "output": [], "usage": usage});
    let streamed = [
        json!({"type": "response.created", "response": response(&Value::Null)}),
        json!({"type": "response.output_text.delta", "delta": "a word"}),
        json!({"type": "response.completed", "response": response(&usage)}),
    ];
    (response(&usage), streamed.iter().map(event).collect())
}

fn messages(model: &str, (input, output): (u64, u64)) -> (Value, Vec<String>) {
    let message = |content: Value, output: u64| {
        let usage = json!({"input_tokens": 3, "cache_read_input_tokens": CACHED,
            "cache_creation_input_tokens": input - CACHED - 3, "output_tokens": output});
        json!({"id": "m", "type": "message", "role": "assistant", "model": model, "content": content, "usage": usage})
    };
    let streamed = [
        json!({"type": "message_start", "message": message(json!([]), 1)}),
        json!({"type": "content_block_start", "index": 0, "content_block": {"type": "text", "text": ""}}),
        json!({"type": "content_block_delta", "index": 0, "delta": {"type": "text_delta", "text": "a word"}}),
        json!({"type": "content_block_stop", "index": 0}),
        json!({"type": "message_delta", "delta": {"stop_reason": "end_turn"}, "usage": {"output_tokens": output}}),
        json!({"type": "message_stop"}),
    ];
    (message(json!([{"type": "text", "text": "a word"}]), output), streamed.iter().map(event).collect())
}
