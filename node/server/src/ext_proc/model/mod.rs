//! Counts the tokens of a call to a language model, for costs from `ModelUsage`.
//!
//! `request` and `prompt` read the request, and `usage_asker` changes it so that a stream reports its usage. `usage_reader` finds
//! that by the table of `providers`, and `usage_event_filter` hides it from a client that has not asked for it. `reports` combines
//! several reports of usage, `failure` recognizes a backend's failure, and `counted` turns the result into a cost.

use quorate_limits::Level;
use quorate_limits::binding::{ModelUsage, Tokens};

use self::prompt::Prompt;
use self::request::{Endpoint, unmetered};
use self::usage_reader::{BackendFailure, Reading, ReportedUsage, UsageReader};
use super::head::Headers;

#[cfg(test)]
mod charge_tests;
mod counted;
mod failure;
#[cfg(test)]
mod fixtures;
#[cfg(any(test, feature = "testing"))]
pub mod fuzz;
mod prompt;
mod providers;
mod reports;
mod request;
mod table;
#[cfg(test)]
mod tests;
mod usage_asker;
mod usage_event_filter;
mod usage_reader;

pub use self::counted::{Basis, Counted};
pub use self::request::ModelRequest;
pub use self::usage_asker::UsageAsker;
pub use self::usage_event_filter::UsageEventFilter;

/// For estimates. It fits English text.
const BYTES_PER_TOKEN: u64 = 4;
/// No call is taken to have more input, or more output. It bounds the minimum of a model that is free, or nearly so.
const TOKENS_MAX: u64 = 10_000_000;

const UNASKED: &str = "the tokens of this completion cannot be counted, because the rate limiter cannot add stream_options to \
                       its request; send uncompressed JSON that sets stream_options.include_usage if it streams, or set \
                       allowUnmetered in the binding";
const UNSTREAMED_RUN: &str = "the tokens of a run can be counted only if it streams; send uncompressed JSON with \
    \"stream\": true, or set allowUnmetered in the binding";

/// Whitespace, or a part of a byte order mark.
fn may_precede_json(byte: u8) -> bool {
    byte.is_ascii_whitespace() || "\u{feff}".as_bytes().contains(&byte)
}

pub struct ModelCall {
    request: ModelRequest,
    prompt: Prompt,
    /// `None` until the response has begun.
    reader: Option<UsageReader>,
    level: Level,
}

/// How a call has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ending {
    pub end: End,
    /// Whether it is free unless it reports a cost, as an error is.
    pub is_free: bool,
}

/// Why the node sees no more of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// It has ended by itself.
    Complete,
    /// Envoy has closed the stream, and does not say why.
    Cut,
    /// The same after the response's headers, and before the first byte of a body that Envoy would have sent.
    CutBeforeBody,
    /// The node has given it up.
    NodeStopped,
    Upgraded,
}

impl ModelCall {
    pub fn new(request: ModelRequest, level: Level) -> Self {
        Self { request, prompt: Prompt::default(), reader: None, level }
    }

    pub fn feed_request(&mut self, data: &[u8]) {
        self.prompt.feed(data);
    }

    /// Why the binding does not admit the request that has arrived so far. It `lacks_usage` if it may start a stream without any.
    pub fn refusal(&self, options: &ModelUsage, lacks_usage: bool) -> Option<String> {
        match self.request.endpoint {
            _ if options.allows_unmetered => None,
            _ if lacks_usage => Some(UNASKED.to_owned()),
            Endpoint::Run if self.prompt.may_lack_stream() => Some(UNSTREAMED_RUN.to_owned()),
            Endpoint::Responses if self.prompt.may_be_background() => {
                Some(unmetered("a response in the background, or of a compressed request for one,"))
            }
            _ => None,
        }
    }

    pub fn read_headers(&mut self, headers: &Headers) {
        self.reader = Some(UsageReader::new(headers, self.level));
    }

    pub fn feed_response(&mut self, data: &[u8]) {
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

    pub fn finish(mut self, ending: Ending) -> Counted {
        let has_response = self.reader.is_some();
        let reading = self.reader.take().map_or_default(|reader| reader.finish(ending.end == End::Complete));
        let basis = self.basis(&reading, ending, has_response);
        let is_blank = reading.is_blank();
        let Reading { mut own, mut of_steps, .. } = reading;
        let is_estimated = match basis {
            Basis::Reported | Basis::Free | Basis::Upgraded => false,
            // A complete response without usage and text, as to an upload, has not run a model on its request.
            Basis::Unreadable => reading.reported != ReportedUsage::Nothing || reading.estimate > 0,
            _ => true,
        };
        if is_estimated {
            own.tokens.input = own.tokens.input.max(self.estimated_input());
            own.tokens.output = own.tokens.output.max(reading.estimate);
        }
        if !self.request.model.is_empty() {
            own.model.clone_from(&self.request.model);
        } else if own.model.is_empty() && self.level.corrects_model_usage() {
            own.model.clone_from(&self.request.default_model);
        }
        // A client that has got speech, a file or an unknown format must not escape the minimum by naming a free model.
        let has_other_content = basis == Basis::Unreadable
            || reading.signs.has_media
            || (reading.has_content && (is_blank || !reading.is_stream));
        let may_be_any_model = own.model.is_empty() && has_other_content && !self.is_embedding_of_text();
        // An error that quotes the answer names no model.
        let is_model_claimed = own.model.is_empty() && (is_blank || reading.signs.has_rejected_output);
        if is_model_claimed {
            self.prompt.model().clone_into(&mut own.model);
        }
        if of_steps.model.is_empty() {
            of_steps.model.clone_from(&own.model);
        }
        Counted { basis, own, of_steps, is_model_claimed, most: self.most_tokens().filter(|_| !may_be_any_model) }
    }

    /// The first rule that fits applies.
    fn basis(&self, reading: &Reading, ending: Ending, has_response: bool) -> Basis {
        let is_corrected = self.level.corrects_model_usage();
        let has_failed = is_corrected && (ending.is_free || reading.failure.is_some());
        match ending.end {
            End::Upgraded => Basis::Upgraded,
            _ if reading.reported == ReportedUsage::Final => Basis::Reported,
            _ if self.is_free(reading, ending) => Basis::Free,
            End::NodeStopped if is_corrected => Basis::NodeStopped,
            _ if has_failed && reading.signs.has_media => Basis::FailedAfterMedia,
            _ if has_failed => Basis::BackendFailed,
            End::Complete if reading.is_blank() && self.is_embedding_of_text() => Basis::Embedding,
            End::Complete if reading.reported == ReportedUsage::Nothing && !reading.is_stream => Basis::Unreadable,
            // Envoy sends no bodies, so an estimate would be 0.
            _ if has_response && !reading.has_body && self.prompt.body_bytes() == 0 => Basis::Unreadable,
            End::Complete => Basis::NoUsage,
            End::CutBeforeBody if is_corrected => Basis::NoBody,
            End::Cut if is_corrected && reading.has_body && !reading.has_content => Basis::NoBody,
            End::Cut | End::CutBeforeBody | End::NodeStopped => Basis::Interrupted,
        }
    }

    fn is_free(&self, reading: &Reading, ending: Ending) -> bool {
        if ending.is_free {
            return reading.reported == ReportedUsage::Nothing && !reading.signs.has_rejected_output;
        }
        let runs_no_model = match self.request.endpoint {
            Endpoint::Free => true,
            Endpoint::Conversation => ending.end == End::Complete && !reading.is_stream,
            _ => false,
        };
        reading.is_blank() && (runs_no_model || reading.failure == Some(BackendFailure::Error))
    }

    fn is_embedding_of_text(&self) -> bool {
        self.request.endpoint == Endpoint::Embeddings && self.prompt.is_only_text()
    }

    /// A request's `max_tokens` is no bound: the client chooses it, and a backend may ignore it or leave out reasoning.
    fn most_tokens(&self) -> Option<Tokens> {
        let input = if self.is_embedding_of_text() { self.prompt.body_bytes() } else { TOKENS_MAX };
        let output = if self.request.endpoint == Endpoint::Embeddings { 0 } else { TOKENS_MAX };
        let is_bounded =
            self.level.corrects_model_usage() && !matches!(self.request.endpoint, Endpoint::Batch | Endpoint::Realtime);
        is_bounded.then(|| Tokens { input, output, ..Tokens::default() })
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
