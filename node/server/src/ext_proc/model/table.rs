//! The table of providers, as places for the scanner. All responses share it.

use std::sync::{Arc, LazyLock};

use quorate_limits::binding::Tokens;

use super::providers::{
    CHOICE_INDEXES, CHOICES, ERROR_MESSAGE, ERRORS, FINISH_REASONS, HEADERS, MODELS, PRELIMINARY, PROVIDERS, STEPS,
    TEXTS,
};
use crate::ext_proc::cost_reader::{LastEvent, Name, Place, Pointers, Strings};

pub(super) static TABLE: LazyLock<Table> = LazyLock::new(Table::new);

pub(super) struct Table {
    pub pointers: Arc<Pointers>,
    pub fields: Vec<Field>,
    pub last_event: LastEvent,
    pub choices: [Place; 2],
    pub finish_reasons: [Place; 3],
    pub choice_indexes: [Place; 2],
    pub errors: [Place; 2],
    pub error_message: Place,
}

/// One number that a provider reports.
pub(super) struct Field {
    /// Its row in [`PROVIDERS`].
    provider: usize,
    kind: Kind,
    pub header: Option<&'static str>,
    /// Each with whether the usage there is preliminary.
    pub places: Vec<(Place, bool)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Input,
    Output,
    Total,
    Cached,
    CacheWrite,
}

impl Table {
    fn new() -> Self {
        let (mut pointers, mut fields) = (Pointers::default(), Vec::new());
        for (provider, row) in PROVIDERS.iter().enumerate() {
            let kinds = [
                (Kind::Input, row.input),
                (Kind::Output, row.output),
                (Kind::Total, row.total),
                (Kind::Cached, row.cached),
                (Kind::CacheWrite, row.cache_write),
            ];
            for (kind, name) in kinds.into_iter().flat_map(|(kind, names)| names.iter().map(move |name| (kind, *name)))
            {
                let place =
                    |root: &&str| (pointers.add_pattern(format!("{root}/{name}"), Strings::Skip), *root == PRELIMINARY);
                let places = row.roots.iter().filter(|root| **root != HEADERS).map(place).collect();
                fields.push(Field { provider, kind, header: row.roots.contains(&HEADERS).then_some(name), places });
            }
        }
        for pattern in TEXTS {
            pointers.add_pattern(pattern, Strings::Measure);
        }
        for pattern in MODELS {
            pointers.add_pattern(pattern, Strings::Keep(Name::Model));
        }
        pointers.add_pattern(format!("{STEPS}/model"), Strings::Keep(Name::OtherModel));
        let finish_reasons = FINISH_REASONS.map(|pattern| pointers.add_pattern(pattern, Strings::Skip));
        let [choices, choice_indexes, errors] = [CHOICES, CHOICE_INDEXES, ERRORS]
            .map(|patterns| patterns.map(|pattern| pointers.add_pattern(pattern, Strings::Skip)));
        let (last_event, error_message) = (LastEvent::new(&mut pointers), pointers.add(ERROR_MESSAGE));
        let pointers = Arc::new(pointers);
        Self { pointers, fields, last_event, choices, finish_reasons, choice_indexes, errors, error_message }
    }

    /// The tokens of a call from the values of the `fields`, and those that only its steps report. `None` if it has reported none.
    pub fn tokens(&self, values: &[Option<u64>]) -> Option<(Tokens, Tokens)> {
        if values.iter().all(Option::is_none) {
            return None;
        }
        let [own, of_steps] = [false, true].map(|is_of_steps| self.tokens_of(values, is_of_steps));
        let cached = of_steps.cached.saturating_sub(own.cached);
        let cache_write = of_steps.cache_write.saturating_sub(own.cache_write);
        let (input, output) = (of_steps.input.saturating_sub(own.input), of_steps.output.saturating_sub(own.output));
        Some((own, Tokens { input, output, cached, cache_write }))
    }

    fn tokens_of(&self, values: &[Option<u64>], is_of_steps: bool) -> Tokens {
        let mut sums = [[None::<u64>; 5]; PROVIDERS.len()];
        for (field, value) in self.fields.iter().zip(values) {
            if let Some(value) = value
                && PROVIDERS[field.provider].roots.contains(&STEPS) == is_of_steps
            {
                let sum = &mut sums[field.provider][field.kind as usize];
                *sum = Some(sum.unwrap_or(0).saturating_add(*value));
            }
        }
        let highest = |kind: Kind| sums.iter().filter_map(|row| row[kind as usize]).max();
        let [input, output, total, cached, cache_write] =
            [Kind::Input, Kind::Output, Kind::Total, Kind::Cached, Kind::CacheWrite]
                .map(|kind| highest(kind).unwrap_or(0));
        let input = input.max(cached.saturating_add(cache_write));
        // Some providers have reasoning only in their total, and some embeddings have nothing but a total.
        if highest(Kind::Output).is_some() {
            Tokens { input, output: output.max(total.saturating_sub(input)), cached, cache_write }
        } else {
            Tokens { input: input.max(total), output, cached, cache_write }
        }
    }
}
