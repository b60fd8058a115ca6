//! Combines the reports of usage in one response into its tokens.
//!
//! A later report replaces the input as a whole, and the output as a whole. It may leave out one of the two, or have zeros in
//! its place: Anthropic ends with the output alone, and Gemini sends the input alone while a tool runs.

use quorate_limits::binding::Tokens;

use super::table::{Field, Kind, Table};

#[derive(Clone)]
pub(super) struct Reports {
    /// One for each field of the table.
    counts: Vec<Count>,
    is_corrected: bool,
}

#[derive(Clone, Copy)]
struct Count {
    field: &'static Field,
    value: Option<u64>,
}

impl Reports {
    pub fn new(table: &'static Table) -> Self {
        let counts = table.fields.iter().map(|field| Count { field, value: None }).collect();
        Self { counts, is_corrected: table.is_corrected }
    }

    /// Takes the next report, which `read` has the fields of.
    pub fn note(&mut self, read: impl Fn(&Field) -> Option<u64>) {
        let is_positive = |count: &Count| read(count.field) > Some(0);
        if !self.is_corrected || !self.counts.iter().any(is_positive) {
            for count in &mut self.counts {
                count.value = count.value.max(read(count.field));
            }
            return;
        }
        let outputs = || self.counts.iter().filter(|count| count.field.kind == Kind::Output);
        let lacks_output = outputs().any(|count| count.value > Some(0)) && !outputs().any(is_positive);
        let inputs = || self.counts.iter().filter(|count| count.field.kind == Kind::Input);
        let lacks_input = inputs().any(|count| count.value > Some(0)) && !inputs().any(is_positive);
        // The total next to only one of the two does not cover the call.
        let has_whole_total = lacks_input == lacks_output;
        let has_total = has_whole_total && self.counts.iter().any(|it| it.field.kind == Kind::Total && is_positive(it));
        let part_of = |count: &Count| (count.field.provider, count.field.kind.part());
        for part in self.counts.chunk_by_mut(|a, b| part_of(a) == part_of(b)) {
            let differs = |count: &Count| read(count.field).is_some_and(|value| count.value != Some(value));
            let is_replaced = part.iter().any(is_positive) && part.iter().any(differs);
            for (position, count) in part.iter_mut().enumerate() {
                let reported = read(count.field);
                count.value = match count.field.kind {
                    Kind::Total => reported.filter(|_| has_whole_total),
                    _ if !is_replaced => count.value.or(reported),
                    // Whatever output the report leaves out is in its total.
                    Kind::Output if has_total => reported,
                    // The other fields only add to the first one.
                    _ if position == 0 => reported.or(count.value),
                    _ => reported,
                };
            }
        }
    }

    /// Takes the report of a further completion.
    pub fn add(&mut self, read: impl Fn(&Field) -> Option<u64>) {
        for count in &mut self.counts {
            count.value = count.value.into_iter().chain(read(count.field)).reduce(u64::saturating_add);
        }
    }

    /// Whether `read` has a count that is higher than the known one.
    pub fn is_exceeded_by(&self, read: impl Fn(&Field) -> Option<u64>) -> bool {
        self.counts.iter().any(|count| read(count.field) > count.value)
    }

    pub fn is_empty(&self) -> bool {
        self.counts.iter().all(|count| count.value.is_none())
    }

    pub fn has_only_zeros(&self) -> bool {
        self.counts.iter().all(|count| count.value <= Some(0))
    }

    /// The tokens of the call's own model.
    pub fn own(&self) -> Tokens {
        self.tokens(false)
    }

    /// The tokens that only the call's steps report.
    pub fn of_steps(&self) -> Tokens {
        let own = self.own();
        let all = self.tokens(true);
        Tokens {
            input: all.input.saturating_sub(own.input),
            output: all.output.saturating_sub(own.output),
            cached: all.cached.saturating_sub(own.cached),
            cache_write: all.cache_write.saturating_sub(own.cache_write),
        }
    }

    fn tokens(&self, is_of_steps: bool) -> Tokens {
        let highest = |kind| self.highest(kind, is_of_steps);
        let total = highest(Kind::Total).unwrap_or(0);
        let cached = highest(Kind::Cached).unwrap_or(0);
        let cache_write = highest(Kind::CacheWrite).unwrap_or(0);
        // A token can be reported as both written and read.
        let in_cache = if self.is_corrected { cached.max(cache_write) } else { cached.saturating_add(cache_write) };
        let mut input = highest(Kind::Input).unwrap_or(0).max(in_cache);
        let mut output = 0;
        // Some providers have reasoning only in their total, and some embeddings have nothing but a total.
        match highest(Kind::Output) {
            Some(reported) => output = reported.max(total.saturating_sub(input)),
            None => input = input.max(total),
        }
        // Some proxies add a total that leaves out the cache, and so bounds nothing.
        if self.is_corrected && total > 0 && in_cache <= total.saturating_sub(output) {
            output = output.min(total);
            input = input.min(total - output);
        }
        // If the input has no room for both, what was written includes what was read.
        let overlap = if cached.saturating_add(cache_write) > input { cached } else { 0 };
        Tokens { input, output, cached, cache_write: cache_write.saturating_sub(overlap) }
    }

    /// The highest sum of this kind among the rows of the table.
    fn highest(&self, kind: Kind, is_of_steps: bool) -> Option<u64> {
        let rows = self.counts.chunk_by(|a, b| a.field.provider == b.field.provider);
        let sums = rows.filter_map(|row| {
            let values = |kind| {
                let counts = row.iter().filter(move |it| it.field.kind == kind && it.field.is_of_steps == is_of_steps);
                counts.map(|count| count.value)
            };
            // Cached tokens are a part of their own row's input. Cohere's have the same name, and are not in its billed input.
            let lacks_input = values(Kind::Input).max() == Some(None);
            if self.is_corrected && kind == Kind::Cached && lacks_input {
                return None;
            }
            values(kind).flatten().reduce(u64::saturating_add)
        });
        sums.max()
    }
}
