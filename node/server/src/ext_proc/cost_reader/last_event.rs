//! Recognizes the last event in the stream of a model. Clients may close the connection on it, as `OpenAI`'s do on `[DONE]`.

use super::json_scanner::JsonScanner;
use super::pointers::{Name, Place, Pointers, Strings};

/// Of Anthropic, `OpenAI`'s Responses API, and Gemini's Interactions API.
const TYPES: [&str; 5] =
    ["message_stop", "response.completed", "response.incomplete", "response.failed", "interaction.completed"];
/// What only the last event has together: of Ollama, Bedrock's Converse and `InvokeModel`, and TGI.
const FIELDS: [[&str; 2]; 4] = [
    ["/eval_count", "/done"],
    ["/metrics/latencyMs", "/usage/outputTokens"],
    ["/amazon-bedrock-invocationMetrics/inputTokenCount", "/amazon-bedrock-invocationMetrics/outputTokenCount"],
    ["/details/finish_reason", "/details/generated_tokens"],
];

#[derive(Clone, Copy)]
pub struct LastEvent([[Place; 2]; FIELDS.len()]);

impl LastEvent {
    /// Adds the pointers that it needs.
    pub fn new(pointers: &mut Pointers) -> Self {
        for pointer in ["/type", "/event_type"] {
            pointers.add_pattern(pointer, Strings::Keep(Name::EventType));
        }
        Self(FIELDS.map(|pair| pair.map(|pointer| pointers.add(pointer))))
    }

    pub fn is(self, document: &JsonScanner) -> bool {
        TYPES.iter().any(|name| name.as_bytes() == document.name(Name::EventType))
            || self.0.iter().any(|pair| pair.iter().all(|place| document.has(*place)))
    }
}
