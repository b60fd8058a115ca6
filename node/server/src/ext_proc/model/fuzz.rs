//! The readers and edits of a call to a model, for the fuzzer.

use std::sync::Arc;

use quorate_limits::Level;
use quorate_limits::feature_level::LATEST;
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use super::usage_asker::{OPTIONS_BYTES_MAX, is_like};
use super::{Counted, End, Ending, ModelCall, ModelRequest, UsageAsker, UsageEventFilter};
use crate::ext_proc::cost_reader::fuzz::MEDIA_TYPES;
use crate::ext_proc::editor::{EDITED_BYTES_MAX, Edit, Edited, Editor};
use crate::ext_proc::head::Headers;

/// Takes the bytes as a request and as its response, whole and in chunks.
///
/// # Panics
/// The size of the chunks changes a result, or an edit changes what it must not.
pub fn read_model_call(body: &[u8]) {
    let sizes = [usize::MAX, 1, 7];
    for media_type in MEDIA_TYPES {
        let [whole, bytewise, chunked] = sizes.map(|size| counted(media_type, body.chunks(size), body.chunks(size)));
        assert!(whole == bytewise && whole == chunked, "the size of the chunks changes the tokens");
    }
    let [(asker, request), (_, bytewise), (_, chunked)] =
        sizes.map(|size| edited(UsageAsker::default(), body.chunks(size)));
    assert!(request == bytewise && request == chunked, "the size of the chunks changes the request");
    // Keys that only resemble the options are replaced or moved.
    let has_other_spelling = |value: &Value| {
        let differs = |object: &Value, name: &str| {
            object.as_object().is_some_and(|object| object.keys().any(|key| key != name && is_like(key, name)))
        };
        differs(value, "stream_options") || differs(&value["stream_options"], "include_usage")
    };
    if let Some(mut expected) = serde_json::from_slice::<Value>(body).ok().filter(|it| !has_other_spelling(it)) {
        let passed = serde_json::from_slice::<Value>(&request).ok();
        // Only large options are replaced.
        let is_replaced = body.len() > OPTIONS_BYTES_MAX
            && passed.as_ref().is_some_and(|it| it["stream_options"] == json!({"include_usage": true}));
        if asker.has_asked() && is_replaced {
            expected["stream_options"] = Value::Null;
        }
        if asker.has_asked() {
            expected["stream_options"]["include_usage"] = json!(true);
        }
        assert!(passed == Some(expected), "the request has changed");
    }
    let [events, bytewise, chunked] = sizes.map(|size| edited(UsageEventFilter::default(), body.chunks(size)).1);
    assert!(events == bytewise && events == chunked, "the size of the chunks changes the events");
    let may_have_usage = body.contains(&b'\\') || body.windows(5).any(|word| word == b"usage");
    assert!(may_have_usage || events == body, "an event without usage was changed");
}

fn counted<'a>(
    media_type: &str,
    request: impl IntoIterator<Item = &'a [u8]>,
    response: impl IntoIterator<Item = &'a [u8]>,
) -> Counted {
    let mut call = ModelCall::new(ModelRequest::default(), Level(LATEST));
    request.into_iter().for_each(|chunk| call.feed_request(chunk));
    call.read_headers(&Headers::of([("content-type", media_type)]));
    response.into_iter().for_each(|chunk| call.feed_response(chunk));
    call.finish(Ending { end: End::Cut, is_free: false })
}

/// The edit afterwards, and the body that Envoy passes on.
pub(super) fn edited<'a, E: Edit>(edit: E, chunks: impl IntoIterator<Item = &'a [u8]>) -> (E, Vec<u8>) {
    let mut editor = Editor::new(edit);
    let memory = Arc::new(Semaphore::new(EDITED_BYTES_MAX));
    let mut body = Vec::new();
    for (chunk, is_last) in chunks.into_iter().map(|chunk| (chunk, false)).chain([(&[][..], true)]) {
        editor.feed(chunk, chunk.len(), &memory);
        match editor.end_chunk(is_last) {
            Edited::Changed(data, _) => body.extend(data),
            Edited::Unchanged | Edited::NoMemory { .. } => body.extend(chunk),
        }
    }
    (editor.edit, body)
}
