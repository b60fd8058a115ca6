//! Finds the costs of a request in its response, and determines what is charged if they are missing.

use std::sync::Arc;

use quorate_limits::Costs;
use quorate_limits::binding::{Binding, BindingCost, CostSource};

use super::cost_reader::{CostReader, parse_cost};
use super::head::Headers;
use crate::metrics::CostOutcome;

pub(super) struct Meter {
    binding: Arc<Binding>,
    /// One for each cost of the binding. Empty until the response has begun.
    in_headers: Vec<Option<u64>>,
    /// Reads the costs with a pointer, in their order. `None` if there are none, or the body cannot be read.
    reader: Option<CostReader>,
    /// Whether the status is 4xx or 5xx.
    is_error: bool,
}

impl Meter {
    pub fn new(binding: Arc<Binding>) -> Self {
        Self { binding, in_headers: Vec::new(), reader: None, is_error: false }
    }

    pub fn read_headers(&mut self, headers: &Headers) {
        let in_header = |cost: &BindingCost| match &cost.source {
            CostSource::ResponseHeader(name) => headers.single(name).and_then(parse_cost),
            CostSource::ResponseJson(_) => None,
        };
        self.in_headers = self.binding.costs.iter().map(in_header).collect();
        self.is_error = headers.number(":status").is_some_and(|status| status >= 400);
        let is_plain = headers.all("content-encoding").all(|coding| coding.eq_ignore_ascii_case(b"identity"));
        if is_plain && reads_body(&self.binding) {
            let content_type = headers.single("content-type").unwrap_or_default();
            self.reader = Some(CostReader::new(pointers(&self.binding), content_type));
        }
    }

    pub fn needs_body(&self) -> bool {
        self.reader.is_some()
    }

    /// Whether the body has said that it is complete.
    pub fn is_done(&self) -> bool {
        self.reader.as_ref().is_some_and(CostReader::is_done)
    }

    pub fn feed(&mut self, data: &[u8]) {
        if let Some(reader) = &mut self.reader {
            reader.feed(data);
        }
    }

    /// What is charged, and why: the worst reason among the costs, if there are any.
    pub fn finish(self, is_complete: bool) -> (Costs, Option<CostOutcome>) {
        let has_begun = !self.in_headers.is_empty();
        let is_cut_off = !is_complete && self.reader.is_some();
        let (mut in_headers, mut in_body) =
            (self.in_headers.into_iter(), self.reader.map(CostReader::finish).unwrap_or_default().into_iter());
        let mut worst = None;
        let costs = self.binding.costs.iter().map(|cost| {
            let (in_header, is_in_body) = (in_headers.next().flatten(), pointer(cost).is_some());
            let (charged, outcome) = match if is_in_body { in_body.next().flatten() } else { in_header } {
                // A client must not gain by leaving after the event with its cost.
                seen if !has_begun || (is_in_body && is_cut_off) => {
                    (cost.reserve.max(seen.unwrap_or(0)), CostOutcome::Interrupted)
                }
                Some(read) => (read, CostOutcome::Read),
                None if self.is_error => (0, CostOutcome::Refunded),
                None => (cost.reserve, CostOutcome::Unreadable),
            };
            worst = worst.max(Some(outcome));
            (cost.unit.as_str(), charged)
        });
        (costs.collect(), worst)
    }
}

pub(super) fn reads_body(binding: &Binding) -> bool {
    pointers(binding).next().is_some()
}

fn pointers(binding: &Binding) -> impl Iterator<Item = &str> {
    binding.costs.iter().filter_map(pointer)
}

fn pointer(cost: &BindingCost) -> Option<&str> {
    match &cost.source {
        CostSource::ResponseJson(pointer) => Some(pointer),
        CostSource::ResponseHeader(_) => None,
    }
}
