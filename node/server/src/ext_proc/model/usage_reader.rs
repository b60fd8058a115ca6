//! Reads the usage of a model from its response, and finds out whether that is the final one.

use std::sync::Arc;

use quorate_limits::Level;
use quorate_limits::binding::Tokens;

use super::BYTES_PER_TOKEN;
use super::table::TABLE;
use crate::ext_proc::cost_reader::{Documents, Found, JsonScanner, Name, Place, parse_cost, unescaped};
use crate::ext_proc::head::Headers;

pub(super) struct UsageReader {
    documents: Documents,
    seen: Seen,
}

/// What a response has said about its call.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Reading {
    /// The call's own tokens, and those that only its steps report.
    pub tokens: Option<(Tokens, Tokens)>,
    /// The models of these two. Each is empty if the response names none.
    pub models: (String, String),
    pub is_final: bool,
    /// The tokens of the delivered text.
    pub estimate: u64,
    pub has_error: bool,
    pub is_stream: bool,
}

#[derive(Default)]
struct Seen {
    /// For each field of the table.
    highest: Vec<Option<u64>>,
    /// As written.
    models: [Vec<u8>; 2],
    text_bytes: u64,
    events_with_text: u64,
    usage: Usage,
    choices: Choices,
    has_error: bool,
    follows_last_event: bool,
}

/// How much the usage so far is worth.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Usage {
    /// There is none, or text has followed it.
    #[default]
    Outdated,
    /// It covers the text so far.
    Current,
    /// Nothing more is to come.
    Last,
    InHeaders,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Choices {
    #[default]
    Running,
    Finished,
    /// The end of one says nothing about the others.
    Several,
}

impl UsageReader {
    pub fn new(headers: &Headers, level: Level) -> Self {
        let in_header = |name| headers.single(name).and_then(parse_cost);
        let highest: Vec<_> = TABLE.fields.iter().map(|field| field.header.and_then(in_header)).collect();
        let usage = if highest.iter().any(Option::is_some) { Usage::InHeaders } else { Usage::Outdated };
        let media_type = if headers.is_plain() { headers.media_type() } else { String::new() };
        let documents = Documents::new(Arc::clone(&TABLE.pointers), &media_type, level);
        Self { documents, seen: Seen { highest, usage, ..Seen::default() } }
    }

    pub fn feed(&mut self, chunk: &[u8]) {
        self.documents.feed(chunk, |document| self.seen.note_document(document));
    }

    /// Whether the stream's last event has passed.
    pub fn is_done(&self) -> bool {
        self.seen.follows_last_event || self.documents.is_done()
    }

    pub fn awaits_usage(&self) -> bool {
        let has_output = || TABLE.tokens(&self.seen.highest).is_some_and(|(own, _)| own.output > 0);
        self.seen.choices == Choices::Finished && !(self.seen.usage == Usage::Last && has_output())
    }

    /// `is_complete` says whether the response has ended by itself.
    pub fn finish(mut self, is_complete: bool) -> Reading {
        let seen = &mut self.seen;
        match self.documents.end() {
            (document, true) => seen.note_document(document),
            (part, false) => {
                let before = seen.highest.clone();
                seen.note_counts(part);
                if seen.highest != before && seen.usage != Usage::InHeaders {
                    seen.usage = Usage::Outdated;
                }
                seen.note_text(part);
            }
        }
        let tokens = TABLE.tokens(&seen.highest);
        let has_only_zeros = seen.highest.iter().flatten().all(|count| *count == 0);
        let is_final = match seen.usage {
            Usage::Outdated => false,
            _ if has_only_zeros && seen.text_bytes > 0 && self.documents.is_stream() => false,
            Usage::Current => is_complete && !seen.has_error,
            // Some servers report zeros, or only the input, until the end.
            Usage::Last => is_complete || tokens.is_some_and(|(own, _)| own.output > 0),
            Usage::InHeaders => true,
        };
        let [model, other] = seen
            .models
            .each_ref()
            .map(|name| unescaped(name).unwrap_or_else(|| String::from_utf8_lossy(name).into_owned()));
        Reading {
            tokens,
            models: (model, other),
            is_final,
            // An event with text has at least one token.
            estimate: seen.text_bytes.div_ceil(BYTES_PER_TOKEN).max(seen.events_with_text),
            has_error: seen.has_error,
            // Other arrays are plain responses.
            is_stream: self.documents.is_stream()
                || (self.documents.is_array() && (seen.has_error || seen.text_bytes > 0)),
        }
    }
}

impl Seen {
    fn note_document(&mut self, document: &JsonScanner) {
        let table = &*TABLE;
        let any = |places: &[Place], holds: fn(Found) -> bool| places.iter().any(|place| holds(document.at(*place)));
        let (has_usage, has_text) = (self.note_counts(document), self.note_text(document));
        self.choices = match self.choices {
            Choices::Several => Choices::Several,
            _ if any(&table.choice_indexes, |index| index.cost() > Some(0)) => Choices::Several,
            _ if any(&table.finish_reasons, |reason| reason == Found::Text) => Choices::Finished,
            _ if has_text => Choices::Running,
            unchanged => unchanged,
        };
        let is_running = self.choices != Choices::Finished && any(&table.choices, |choice| choice != Found::Nothing);
        self.usage = match self.usage {
            Usage::InHeaders => Usage::InHeaders,
            _ if has_usage && is_running => Usage::Current,
            _ if has_usage => Usage::Last,
            _ if has_text => Usage::Outdated,
            unchanged => unchanged,
        };
        self.has_error |=
            any(&table.errors, |error| error != Found::Nothing) || document.at(table.error_message) == Found::Text;
        self.follows_last_event = table.last_event.is(document);
    }

    /// Returns whether the document has usage that is not preliminary.
    fn note_counts(&mut self, document: &JsonScanner) -> bool {
        for (known, name) in self.models.iter_mut().zip([Name::Model, Name::OtherModel]) {
            if !document.name(name).is_empty() {
                document.name(name).clone_into(known);
            }
        }
        let mut has_usage = false;
        for (field, highest) in TABLE.fields.iter().zip(&mut self.highest) {
            for &(place, is_preliminary) in &field.places {
                if let Some(count) = document.at(place).cost() {
                    *highest = (*highest).max(Some(count));
                    has_usage |= !is_preliminary;
                }
            }
        }
        has_usage
    }

    /// Returns whether the document has text.
    fn note_text(&mut self, document: &JsonScanner) -> bool {
        let has_text = std::mem::replace(&mut self.text_bytes, document.text_bytes()) < self.text_bytes;
        self.events_with_text += u64::from(has_text);
        has_text
    }
}
