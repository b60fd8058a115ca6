//! What a call to a language model costs: its tokens of one kind, or all of them by the weights of its model.

use serde::{Deserialize, Serialize};

use crate::policy::Limit;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ModelUsage {
    pub measure: Measure,
    /// The least that a call costs if its final usage is unknown.
    pub at_least: u64,
    /// Whether the node makes a stream report its usage. This and the next are options of the whole binding, whose released
    /// encoding has no place for them.
    pub asks_for_usage: bool,
    /// Whether upgraded connections pass, although their usage cannot be read.
    pub allows_unmetered: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Measure {
    Total,
    Input,
    Output,
    Cached,
    /// At most [`Weights::ROWS_MAX`] rows, one of them with an empty `model`.
    Weights(Vec<Weights>),
}

/// The cost of one token of each kind, in millionths of the unit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Weights {
    /// The row applies to the models whose names begin with this, unless a longer one does.
    pub model: String,
    pub input: u64,
    pub output: u64,
    pub cached: u64,
    pub cache_write: u64,
}

/// The tokens of one call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tokens {
    /// Includes `cached` and `cache_write`.
    pub input: u64,
    /// Includes reasoning.
    pub output: u64,
    /// Read from a cache.
    pub cached: u64,
    pub cache_write: u64,
}

impl Measure {
    /// The cost of a call, at most [`Limit::LIMIT_MAX`]. It has a part for each model that has worked on it, with the model's name,
    /// which is empty if it is unknown. The sum is rounded up once, so that it does not matter how the tokens are divided.
    pub fn cost(&self, parts: &[(Tokens, &str)]) -> u64 {
        let millionths =
            parts.iter().map(|(tokens, model)| self.millionths(*tokens, model)).fold(0, u128::saturating_add);
        u64::try_from(millionths.div_ceil(Weights::ONE.into())).unwrap_or(u64::MAX).min(Limit::LIMIT_MAX)
    }

    fn millionths(&self, tokens: Tokens, model: &str) -> u128 {
        let count = match self {
            Self::Total => tokens.input.saturating_add(tokens.output),
            Self::Input => tokens.input,
            Self::Output => tokens.output,
            Self::Cached => tokens.cached,
            Self::Weights(rows) => {
                let row = rows.iter().filter(|row| model.starts_with(&row.model)).max_by_key(|row| row.model.len());
                return row.map_or(u128::MAX, |row| row.millionths(tokens));
            }
        };
        u128::from(count) * u128::from(Weights::ONE)
    }
}

impl Weights {
    pub const ROWS_MAX: usize = 64;
    /// The weight of a token that costs one unit.
    pub const ONE: u64 = 1_000_000;
    /// The largest weight, in units.
    pub const UNITS_MAX: u64 = 1_000_000_000;

    fn millionths(&self, Tokens { input, output, cached, cache_write }: Tokens) -> u128 {
        let uncached = input.saturating_sub(cached).saturating_sub(cache_write);
        let parts =
            [(uncached, self.input), (cached, self.cached), (cache_write, self.cache_write), (output, self.output)];
        let products = parts.into_iter().map(|(tokens, weight)| u128::from(tokens) * u128::from(weight));
        products.fold(0, u128::saturating_add)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOKENS: Tokens = Tokens { input: 1000, output: 30, cached: 600, cache_write: 300 };

    fn row(model: &str, [input, output, cached, cache_write]: [u64; 4]) -> Weights {
        Weights { model: model.to_owned(), input, output, cached, cache_write }
    }

    #[test]
    fn each_name_counts_its_kind_of_tokens() {
        let measures = [Measure::Total, Measure::Input, Measure::Output, Measure::Cached];
        assert_eq!(measures.map(|measure| measure.cost(&[(TOKENS, "")])), [1030, 1000, 30, 600]);
    }

    #[test]
    fn row_with_the_longest_start_of_the_name_applies_in_any_order() {
        let of = |model, units: u64| row(model, [0, units * Weights::ONE, 0, 0]);
        let mut rows = vec![of("big-mini", 3), of("", 1), of("big", 2)];
        for _ in 0..rows.len() {
            rows.rotate_left(1);
            let measure = Measure::Weights(rows.clone());
            let costs = ["big-mini-2", "big-min", "big", "a-big", ""].map(|model| measure.cost(&[(TOKENS, model)]));
            assert_eq!(costs, [90, 60, 60, 30, 30]);
        }
    }

    #[test]
    fn tokens_of_a_cache_have_only_their_own_weight_and_the_sum_is_rounded_once() {
        let cost = |weights| Measure::Weights(vec![row("", weights)]).cost(&[(TOKENS, "any")]);
        assert_eq!(cost([3_000_000, 15_000_000, 300_000, 3_750_000]), 300 + 450 + 180 + 1125);
        assert_eq!([[0; 4], [1; 4], [970; 4], [971; 4]].map(cost), [0, 1, 1, 2]);
    }

    #[test]
    fn each_part_of_a_call_has_the_weights_of_its_model() {
        let measure = Measure::Weights(vec![row("", [0, 10_000, 0, 0]), row("big", [0, 120_000, 0, 0])]);
        assert_eq!(measure.cost(&[(TOKENS, "small"), (TOKENS, "big")]), 4, "0.3 and 3.6");
        assert_eq!(Measure::Total.cost(&[(TOKENS, "small"), (TOKENS, "big")]), 2060);
    }

    #[test]
    fn no_cost_exceeds_the_largest_limit() {
        let tokens = Tokens { input: u64::MAX, output: u64::MAX, cached: u64::MAX, cache_write: u64::MAX };
        for measure in [Measure::Total, Measure::Weights(vec![row("", [u64::MAX; 4])])] {
            assert_eq!(measure.cost(&[(tokens, "")]), Limit::LIMIT_MAX);
        }
    }
}
