//! Counts the tokens of a call to a language model, for costs from `ModelUsage`.
//!
//! `request` and `prompt` read the request, and `usage_asker` changes it so that a stream reports its usage. `usage_reader` finds
//! that by the table of `providers`, and `usage_event_filter` hides it from a client that has not asked for it.

use quorate_limits::Level;
use quorate_limits::binding::{ModelUsage, Tokens};

use self::prompt::Prompt;
use self::request::{Endpoint, unmetered};
use self::usage_reader::{Reading, UsageReader};
use super::head::Headers;
use crate::metrics::CostOutcome;

#[cfg(test)]
mod fixtures;
#[cfg(any(test, feature = "testing"))]
pub mod fuzz;
mod prompt;
mod providers;
mod request;
mod table;
#[cfg(test)]
mod tests;
mod usage_asker;
mod usage_event_filter;
mod usage_reader;

pub use self::request::ModelRequest;
pub use self::usage_asker::UsageAsker;
pub use self::usage_event_filter::UsageEventFilter;

/// For estimates. It fits English text.
const BYTES_PER_TOKEN: u64 = 4;

const UNASKED: &str = "the tokens of this completion cannot be counted, because the rate limiter cannot add stream_options to \
                       its request; send uncompressed JSON that sets stream_options.include_usage if it streams, or set \
                       allowUnmetered in the binding";

/// Whitespace, or a part of a byte order mark.
fn may_precede_json(byte: u8) -> bool {
    byte.is_ascii_whitespace() || "\u{feff}".as_bytes().contains(&byte)
}

pub struct ModelCall {
    request: ModelRequest,
    prompt: Prompt,
    /// `None` until the response has begun.
    reader: Option<UsageReader>,
    has_response_body: bool,
}

/// How a call has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ending {
    /// Whether the response has ended by itself.
    pub is_complete: bool,
    /// Whether it is free unless it reports a cost, as an error is.
    pub is_free: bool,
}

/// What is known about the tokens of a call that has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Counted {
    outcome: CostOutcome,
    /// Whether an estimate has seen all that costs tokens, so that it needs no minimum.
    is_estimate_whole: bool,
    tokens: (Tokens, Tokens),
    models: (String, String),
}

impl ModelCall {
    pub fn new(request: ModelRequest) -> Self {
        Self { request, prompt: Prompt::default(), reader: None, has_response_body: false }
    }

    pub fn feed_request(&mut self, data: &[u8]) {
        self.prompt.feed(data);
    }

    /// Why the binding does not admit the request that has arrived so far. It `lacks_usage` if it may start a stream without any.
    pub fn refusal(&self, options: &ModelUsage, lacks_usage: bool) -> Option<String> {
        match self.request.endpoint {
            _ if options.allows_unmetered => None,
            _ if lacks_usage => Some(UNASKED.to_owned()),
            Endpoint::Responses if self.prompt.may_be_background() => {
                Some(unmetered("a response in the background, or of a compressed request for one,"))
            }
            _ => None,
        }
    }

    pub fn read_headers(&mut self, headers: &Headers, level: Level) {
        self.reader = Some(UsageReader::new(headers, level));
    }

    pub fn feed_response(&mut self, data: &[u8]) {
        self.has_response_body |= !data.is_empty();
        if let Some(reader) = &mut self.reader {
            reader.feed(data);
        }
    }

    /// Whether the response has said that it is complete.
    pub fn is_done(&self) -> bool {
        self.reader.as_ref().is_some_and(UsageReader::is_done)
    }

    /// Whether the answer has finished, and its usage is yet to come.
    pub fn awaits_usage(&self) -> bool {
        self.reader.as_ref().is_some_and(UsageReader::awaits_usage)
    }

    pub fn finish(self, Ending { is_complete, is_free }: Ending) -> Counted {
        let input = self.estimated_input();
        let is_embedding_of_text = self.request.endpoint == Endpoint::Embeddings && self.prompt.is_only_text();
        let has_seen_no_body = self.reader.is_some() && !self.has_response_body && self.prompt.body_bytes() == 0;
        let reading = self.reader.map(|reader| reader.finish(is_complete)).unwrap_or_default();
        let Reading { tokens, mut models, is_final, estimate, has_error, is_stream } = reading;
        let has_nothing = tokens.is_none() && estimate == 0;
        let is_estimate_whole = has_nothing && is_embedding_of_text;
        let outcome = match () {
            () if is_final => CostOutcome::Read,
            () if tokens.is_none() && is_free => CostOutcome::Refunded,
            () if has_nothing && is_stream && has_error => CostOutcome::Refunded,
            () if has_nothing && self.request.endpoint == Endpoint::Free => CostOutcome::Refunded,
            () if has_nothing && is_complete && !is_stream && self.request.endpoint == Endpoint::Conversation => {
                CostOutcome::Refunded
            }
            () if is_estimate_whole && is_complete => CostOutcome::Estimated,
            () if tokens.is_none() && is_complete && !is_stream => CostOutcome::Unreadable,
            // Envoy sends no bodies, so an estimate would be 0.
            () if has_seen_no_body => CostOutcome::Unreadable,
            () if is_complete => CostOutcome::Estimated,
            () => CostOutcome::Interrupted,
        };
        let (mut own, of_steps) = tokens.unwrap_or_default();
        // A complete response without usage and text, as to an upload, has not run a model on its request.
        let has_estimate = !(is_final || (outcome == CostOutcome::Unreadable && has_nothing));
        if has_estimate {
            (own.input, own.output) = (own.input.max(input), own.output.max(estimate));
        }
        if !self.request.model.is_empty() {
            models.0 = self.request.model;
        } else if models.0.is_empty() && has_nothing {
            // The client has got nothing, so it gains nothing by naming a cheaper model.
            self.prompt.model().clone_into(&mut models.0);
        }
        if models.1.is_empty() {
            models.1.clone_from(&models.0);
        }
        Counted { outcome, is_estimate_whole, tokens: (own, of_steps), models }
    }

    fn estimated_input(&self) -> u64 {
        match (self.prompt.tokens(), self.request.endpoint) {
            (Some(tokens), _) => tokens,
            // Text shrinks to about a quarter.
            (None, _) if self.request.is_compressed => self.prompt.body_bytes(),
            (None, Endpoint::Completions) => self.prompt.body_bytes().div_ceil(BYTES_PER_TOKEN),
            // It is a file.
            (None, _) => 0,
        }
    }
}

impl Counted {
    pub fn outcome(&self) -> CostOutcome {
        self.outcome
    }

    pub fn cost(&self, usage: &ModelUsage, reserve: u64) -> u64 {
        let measured = usage.measure.cost(&[(self.tokens.0, &self.models.0), (self.tokens.1, &self.models.1)]);
        match self.outcome {
            CostOutcome::Read => measured,
            CostOutcome::Refunded => 0,
            CostOutcome::Unreadable | CostOutcome::Lost => measured.max(reserve),
            CostOutcome::Estimated if self.is_estimate_whole => measured,
            CostOutcome::Estimated | CostOutcome::Interrupted => measured.max(usage.at_least),
        }
    }
}
