//! Finds the costs of a request in its response, and determines what is charged if they are missing.

use std::sync::Arc;

use quorate_limits::binding::{Binding, BindingCost, CostSource};
use quorate_limits::{Costs, Level};

use super::cost_reader::{CostReader, parse_cost};
use super::filter_settings::FilterSettings;
use super::head::Headers;
use super::model::{Counted, End, Ending, ModelCall, ModelRequest};
use super::replies::{ProcessingOptions, RequestBody, Wanted};
use crate::metrics::{CostOutcome, Outcomes};

const SWITCHING_PROTOCOLS: u64 = 101;
const NO_CONTENT: u64 = 204;
/// `OK`; and `CANCELLED` and `DEADLINE_EXCEEDED`, which a client can cause after it has got what it wants.
const CHARGED_GRPC_STATUSES: [u64; 3] = [0, 1, 4];
/// A client may be able to choose the id.
const REQUEST_ID_BYTES_MAX: usize = 128;

pub(super) struct Meter {
    binding: Arc<Binding>,
    level: Level,
    pub passage: ProcessingOptions,
    /// `None` if no cost is from `ModelUsage`, or the request can cost no tokens.
    call: Option<Box<ModelCall>>,
    response: Progress,
    /// One for each cost of the binding. Empty until the response has begun.
    in_headers: Vec<Option<u64>>,
    /// Reads the costs with a pointer, in their order. `None` if there are none, or the body cannot be read.
    reader: Option<Box<CostReader>>,
    /// Whether a cost that the response lacks is 0, as for an error.
    is_free: bool,
    /// Whether the client can have got a part of the response's body.
    may_have_body: bool,
    /// Empty unless [`Self::keep_request_id`] has found one.
    request_id: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    Awaited,
    /// What it still needs.
    Begun(Wanted),
    Upgraded,
}

/// What is charged for a response, and why.
#[derive(Default)]
pub(super) struct Settlement {
    pub costs: Costs,
    pub outcomes: Outcomes,
    pub call: Option<Box<Counted>>,
    pub request_id: String,
}

impl Meter {
    /// # Errors
    /// The request cannot be metered.
    pub fn new(
        binding: &Arc<Binding>,
        request: &Headers,
        settings: FilterSettings,
        level: Level,
    ) -> Result<Self, String> {
        let mut call = None;
        let mut body = RequestBody::Skipped;
        if let Some(options) = binding.model_usage()
            && let Some(request) = ModelRequest::of(request, level)
        {
            request.refusal(options).map_or(Ok(()), Err)?;
            body = request.body(options);
            call = Some(Box::new(ModelCall::new(request, level)));
        }
        let passage =
            ProcessingOptions { asks_for_identity: call.is_some() || pointers(binding).next().is_some(), body };
        let is_free = !binding.costs.is_empty()
            && level.frees_empty_responses()
            && matches!(request.single(":method"), Some(b"HEAD" | b"OPTIONS"));
        Ok(Self {
            binding: Arc::clone(binding),
            level,
            passage,
            call,
            response: Progress::Awaited,
            in_headers: Vec::new(),
            reader: None,
            is_free,
            may_have_body: settings.may_hide_response_body(),
            request_id: String::new(),
        })
    }

    pub fn keep_request_id(&mut self, request: &Headers) {
        let id = request.all("x-request-id").next().unwrap_or_default();
        self.request_id = String::from_utf8_lossy(&id[..id.len().min(REQUEST_ID_BYTES_MAX)]).into_owned();
    }

    /// The costs that this request has.
    pub fn costs(&self) -> impl Iterator<Item = &BindingCost> {
        self.binding
            .costs
            .iter()
            .filter(|cost| self.call.is_some() || !matches!(cost.source, CostSource::ModelUsage(_)))
    }

    pub fn has_call(&self) -> bool {
        self.call.is_some()
    }

    pub fn feed_request(&mut self, data: &[u8]) {
        if let Some(call) = &mut self.call {
            call.feed_request(data);
        }
    }

    /// Why the request that has arrived so far cannot be metered.
    pub fn refusal(&self, lacks_usage: bool) -> Option<String> {
        self.call.as_ref()?.refusal(self.binding.model_usage()?, lacks_usage)
    }

    /// The node stops the request before the backend has all of it.
    pub fn refuse(&mut self) {
        self.is_free |= self.response == Progress::Awaited;
    }

    /// Returns what it needs of the rest of the response, or `None` if the connection is upgraded.
    pub fn read_headers(&mut self, headers: &Headers, is_last: bool) -> Option<Wanted> {
        let status = headers.number(":status");
        if status == Some(SWITCHING_PROTOCOLS) {
            self.response = Progress::Upgraded;
            return None;
        }
        let is_empty = |status| self.level.frees_empty_responses() && (status == NO_CONTENT || status >= 300);
        self.is_free |= status.is_some_and(|status| status >= 400 || is_empty(status));
        self.in_headers = vec![None; self.binding.costs.len()];
        self.read_fields(headers);
        if let Some(call) = &mut self.call {
            call.read_headers(headers);
        }
        let wanted =
            if is_last || self.binding.costs.is_empty() { Wanted::Nothing } else { self.prepare_for_body(headers) };
        self.response = Progress::Begun(wanted);
        Some(wanted)
    }

    fn prepare_for_body(&mut self, headers: &Headers) -> Wanted {
        let media_type = headers.media_type();
        if headers.is_plain() && pointers(&self.binding).next().is_some() {
            self.reader = Some(Box::new(CostReader::new(pointers(&self.binding), &media_type, self.level)));
        }
        let is_grpc = media_type.split('+').next() == Some("application/grpc");
        let mut costs = self.binding.costs.iter().zip(&self.in_headers);
        let lacks_header =
            costs.any(|(cost, read)| matches!(cost.source, CostSource::ResponseHeader(_)) && read.is_none());
        match () {
            () if self.reader.is_some() || (self.call.is_some() && headers.is_plain()) => Wanted::Body,
            () if is_grpc && lacks_header && self.level.reads_costs_in_all_streams() => Wanted::End,
            () => Wanted::Nothing,
        }
    }

    pub fn read_trailers(&mut self, trailers: &Headers) {
        if self.level.reads_costs_in_all_streams() {
            self.read_fields(trailers);
        }
    }

    fn read_fields(&mut self, fields: &Headers) {
        for (cost, read) in self.binding.costs.iter().zip(&mut self.in_headers) {
            if let CostSource::ResponseHeader(name) = &cost.source {
                *read = read.or_else(|| fields.single(name).and_then(parse_cost));
            }
        }
        let is_error = fields.number("grpc-status").is_some_and(|status| !CHARGED_GRPC_STATUSES.contains(&status));
        self.is_free |= is_error && self.level.frees_empty_responses();
    }

    pub fn feed_response(&mut self, data: &[u8]) {
        if self.response != Progress::Begun(Wanted::Body) {
            return;
        }
        self.may_have_body |= !data.is_empty();
        if let Some(reader) = &mut self.reader {
            reader.feed(data);
        }
        if let Some(call) = &mut self.call {
            call.feed_response(data);
        }
    }

    /// Whether the body has said that it is complete.
    pub fn is_done(&self) -> bool {
        self.response == Progress::Begun(Wanted::Body)
            && self.reader.as_ref().is_none_or(|reader| reader.is_done())
            && self.call.as_ref().is_none_or(|call| call.is_done())
    }

    pub fn awaits_usage(&self) -> bool {
        self.call.as_ref().is_some_and(|call| call.awaits_usage())
    }

    pub fn finish(mut self, end: End) -> Settlement {
        let end = match (self.response, end) {
            (Progress::Upgraded, _) => End::Upgraded,
            (Progress::Awaited, End::Complete) => End::Cut,
            (Progress::Begun(Wanted::Nothing), _) => End::Complete,
            (Progress::Begun(Wanted::Body), End::Cut) if !self.may_have_body => End::CutBeforeBody,
            _ => end,
        };
        let is_complete = end == End::Complete;
        let counted = self.call.take().map(|call| call.finish(Ending { end, is_free: self.is_free }));
        let has_all_events = is_complete || self.reader.as_ref().is_some_and(|reader| reader.may_be_done());
        let mut in_body = self.reader.take().map_or_default(|reader| reader.finish()).into_iter();
        let mut worst = None;
        let costs = self.binding.costs.iter().enumerate().filter_map(|(at, cost)| {
            let (charged, outcome) = match (&cost.source, &counted) {
                (CostSource::Constant, _) => return Some((cost.unit.as_str(), cost.reserve)),
                (CostSource::ModelUsage(usage), Some(counted)) => {
                    (counted.cost(usage, cost.reserve), counted.outcome())
                }
                (CostSource::ModelUsage(_), None) => return None,
                (CostSource::ResponseJson(_), _) => self.charge(cost, in_body.next().flatten(), has_all_events),
                (CostSource::ResponseHeader(_), _) => {
                    let read = self.in_headers.get(at).copied().flatten();
                    let has_all_fields = matches!(self.response, Progress::Begun(Wanted::Body));
                    self.charge(cost, read, is_complete || read.is_some() || has_all_fields)
                }
            };
            worst = worst.max(Some(outcome));
            Some((cost.unit.as_str(), charged))
        });
        let costs = costs.collect();
        // An upgraded connection costs its reserve, which is no estimate of tokens.
        let of_call = counted.as_ref().filter(|_| end != End::Upgraded).map(Counted::outcome);
        Settlement {
            costs,
            outcomes: Outcomes { worst, of_call },
            call: counted.map(Box::new),
            request_id: self.request_id,
        }
    }

    /// For a cost with a pointer or a header. `is_complete` says whether all has arrived that could have it.
    fn charge(&self, cost: &BindingCost, read: Option<u64>, is_complete: bool) -> (u64, CostOutcome) {
        match read {
            None if self.is_free && (is_complete || self.level.frees_empty_responses()) => (0, CostOutcome::Refunded),
            // A client must not gain by leaving after the event with its cost.
            _ if !is_complete => (cost.reserve.max(read.unwrap_or(0)), CostOutcome::Interrupted),
            Some(read) => (read, CostOutcome::Read),
            None => (cost.reserve, CostOutcome::Unreadable),
        }
    }
}

fn pointers(binding: &Binding) -> impl Iterator<Item = &str> {
    binding.costs.iter().filter_map(|cost| match &cost.source {
        CostSource::ResponseJson(pointer) => Some(pointer.as_str()),
        _ => None,
    })
}
