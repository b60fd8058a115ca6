//! Converts the costs of a `QuotaBinding`.

use std::collections::BTreeSet;

use quorate_limits::binding::{BindingCost, CostSource, Measure, ModelUsage, Weights};
use quorate_limits::{Costs, Limit};
use serde_json::Number;

use super::checks::{Errors, TEXT_BYTES_MAX, check_unit, header_name};
use super::limits::hits_spec;
use crate::error::quoted;
use crate::spec::binding_cost::{
    MODEL_BYTES_MAX, NAME_OR_WEIGHTS, NO_NAME, NO_RESERVE, NO_VALUE, NOT_FOR_CONSTANT, ONE_DEFAULT_ROW,
    ONLY_FOR_CONSTANT, ONLY_FOR_MODEL_USAGE, TOKEN_KINDS, WEIGHT_TOO_SMALL,
};
use crate::spec::{CostFrom, CostSpec, ONLY_WITH_MODEL_USAGE, QuotaBindingSpec, WeightsSpec};

const MILLION: f64 = 1e6;

pub(super) fn costs(binding: &QuotaBindingSpec, errors: &mut Errors) -> Vec<BindingCost> {
    errors.check_count("spec.costs", binding.costs.len(), 0, Costs::UNITS_MAX);
    if binding.costs.iter().all(|cost| cost.from != CostFrom::ModelUsage) {
        let options =
            [("askForUsage", binding.ask_for_usage == Some(false)), ("allowUnmetered", binding.allow_unmetered)];
        for (field, _) in options.into_iter().filter(|(_, is_set)| *is_set) {
            errors.add(&format!("spec.{field}"), ONLY_WITH_MODEL_USAGE);
        }
    }
    let mut seen = BTreeSet::new();
    let convert = |(i, spec): (usize, &CostSpec)| {
        let path = format!("spec.costs[{i}]");
        check_unit(&format!("{path}.unit"), &spec.unit, errors);
        if !seen.insert(spec.unit.clone()) {
            errors.add(&format!("{path}.unit"), format!("{} is a duplicate; name each unit once", quoted(&spec.unit)));
        }
        refuse_fields_of_other_sources(&path, spec, errors);
        let reserve = reserve(&path, spec, errors);
        BindingCost { unit: spec.unit.clone(), reserve, source: source(&path, spec, reserve, binding, errors) }
    };
    binding.costs.iter().enumerate().map(convert).collect()
}

fn refuse_fields_of_other_sources(path: &str, spec: &CostSpec, errors: &mut Errors) {
    let is_constant = spec.from == CostFrom::Constant;
    let is_of_model = spec.from == CostFrom::ModelUsage;
    for (field, is_wrong, message) in [
        ("reserve", spec.reserve.is_some() && is_constant, NOT_FOR_CONSTANT),
        ("name", spec.name.is_some() && is_constant, NOT_FOR_CONSTANT),
        ("name", spec.name.is_some() && spec.weights.is_some() && is_of_model, NAME_OR_WEIGHTS),
        ("value", spec.value.is_some() && !is_constant, ONLY_FOR_CONSTANT),
        ("atLeast", spec.at_least.is_some() && !is_of_model, ONLY_FOR_MODEL_USAGE),
        ("weights", spec.weights.is_some() && !is_of_model, ONLY_FOR_MODEL_USAGE),
    ] {
        if is_wrong {
            errors.add(&format!("{path}.{field}"), message);
        }
    }
}

/// What is charged when the request arrives.
fn reserve(path: &str, spec: &CostSpec, errors: &mut Errors) -> u64 {
    let (field, given, missing, meaning) = match spec.from {
        CostFrom::Constant => ("value", spec.value, NO_VALUE, "what each request is charged"),
        _ => ("reserve", spec.reserve, NO_RESERVE, "what a request is charged if its cost cannot be read"),
    };
    let path = format!("{path}.{field}");
    let Some(given) = given else {
        errors.add(&path, missing);
        return 0;
    };
    amount(&path, given, 1, meaning, errors)
}

fn amount(path: &str, given: i64, min: u64, meaning: &str, errors: &mut Errors) -> u64 {
    let max = Limit::LIMIT_MAX;
    u64::try_from(given).ok().filter(|amount| (min..=max).contains(amount)).unwrap_or_else(|| {
        errors.add(path, format!("{given} is out of bounds; give {min} to {max}: {meaning}"));
        0
    })
}

fn source(path: &str, spec: &CostSpec, reserve: u64, binding: &QuotaBindingSpec, errors: &mut Errors) -> CostSource {
    let name_path = format!("{path}.name");
    let name = |errors: &mut Errors| {
        match &spec.name {
            Some(name) => errors.check_text(&name_path, name, 1, TEXT_BYTES_MAX),
            None => errors.add(&name_path, NO_NAME),
        }
        spec.name.clone().unwrap_or_default()
    };
    match spec.from {
        CostFrom::ResponseJson => CostSource::ResponseJson(json_pointer(&name_path, &name(errors), errors)),
        CostFrom::ResponseHeader => {
            CostSource::ResponseHeader(header_name(&name_path, &name(errors), "write it like X-Tokens-Used", errors))
        }
        CostFrom::Constant => CostSource::Constant,
        CostFrom::ModelUsage => CostSource::ModelUsage(ModelUsage {
            measure: measure(path, spec, errors),
            at_least: spec.at_least.map_or(reserve, |given| {
                let meaning = "the least that a call is charged if it ends without its final usage";
                amount(&format!("{path}.atLeast"), given, 0, meaning, errors)
            }),
            asks_for_usage: binding.ask_for_usage.unwrap_or(true),
            allows_unmetered: binding.allow_unmetered,
        }),
    }
}

/// A pointer of RFC 6901. Its length is checked already.
fn json_pointer(path: &str, pointer: &str, errors: &mut Errors) -> String {
    let remedy = if !pointer.is_empty() && !pointer.starts_with('/') {
        Some("put a slash before each field, as in /usage/total_tokens")
    } else if pointer.split('~').skip(1).any(|rest| !rest.starts_with(['0', '1'])) {
        Some("within the name of a field, write ~0 for ~ and ~1 for /")
    } else {
        None
    };
    if let Some(remedy) = remedy {
        errors.add(path, format!("{} is not a JSON pointer; {remedy}", quoted(pointer)));
    }
    pointer.to_owned()
}

fn measure(path: &str, spec: &CostSpec, errors: &mut Errors) -> Measure {
    match (&spec.weights, spec.name.as_deref()) {
        (Some(rows), _) => Measure::Weights(weights(&format!("{path}.weights"), rows, errors)),
        (None, None | Some("total")) => Measure::Total,
        (None, Some("input")) => Measure::Input,
        (None, Some("output")) => Measure::Output,
        (None, Some("cached")) => Measure::Cached,
        (None, Some(other)) => {
            errors.add(&format!("{path}.name"), format!("{} {TOKEN_KINDS}", quoted(other)));
            Measure::Total
        }
    }
}

fn weights(path: &str, rows: &[WeightsSpec], errors: &mut Errors) -> Vec<Weights> {
    errors.check_count(path, rows.len(), 0, Weights::ROWS_MAX);
    if rows.iter().filter(|row| row.model.is_none()).count() != 1 {
        errors.add(path, ONE_DEFAULT_ROW);
    }
    let mut seen = BTreeSet::new();
    let convert = |(i, row): (usize, &WeightsSpec)| {
        let path = |field: &str| format!("{path}[{i}].{field}");
        if let Some(model) = &row.model {
            errors.check_text(&path("model"), model, 1, MODEL_BYTES_MAX);
            if !seen.insert(model.clone()) {
                errors.add(&path("model"), format!("{} is a duplicate; name each model once", quoted(model)));
            }
        }
        let mut weight = |field: &str, given: &Number| millionths(&path(field), given, errors);
        let input = weight("input", &row.input);
        Weights {
            model: row.model.clone().unwrap_or_default(),
            input,
            output: weight("output", &row.output),
            cached: row.cached.as_ref().map_or(input, |given| weight("cached", given)),
            cache_write: row.cache_write.as_ref().map_or(input, |given| weight("cacheWrite", given)),
        }
    };
    rows.iter().enumerate().map(convert).collect()
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "its bounds are checked")]
#[expect(clippy::cast_precision_loss, reason = "the largest weight is exact")]
fn millionths(path: &str, given: &Number, errors: &mut Errors) -> u64 {
    let weight = given.as_f64().unwrap_or(f64::NAN);
    let max = Weights::UNITS_MAX;
    if !(0.0..=max as f64).contains(&weight) {
        errors.add(path, format!("{given} is out of bounds; give 0 to {max}: what one token costs"));
    } else if weight > 0.0 && weight < MILLION.recip() {
        errors.add(path, format!("{given} {WEIGHT_TOO_SMALL}"));
    }
    (weight * MILLION).round() as u64
}

/// The spec that parses to this cost. It leaves out defaults.
pub(super) fn cost_spec(cost: &BindingCost) -> CostSpec {
    let amount = Some(hits_spec(cost.reserve));
    let of = |from, name: Option<&str>| CostSpec {
        unit: cost.unit.clone(),
        reserve: amount,
        from,
        name: name.map(str::to_owned),
        weights: None,
        at_least: None,
        value: None,
    };
    match &cost.source {
        CostSource::ResponseJson(pointer) => of(CostFrom::ResponseJson, Some(pointer)),
        CostSource::ResponseHeader(name) => of(CostFrom::ResponseHeader, Some(name)),
        CostSource::Constant => CostSpec { reserve: None, value: amount, ..of(CostFrom::Constant, None) },
        CostSource::ModelUsage(ModelUsage { measure, at_least, .. }) => {
            let (name, weights) = match measure {
                Measure::Total => (None, None),
                Measure::Input => (Some("input"), None),
                Measure::Output => (Some("output"), None),
                Measure::Cached => (Some("cached"), None),
                Measure::Weights(rows) => (None, Some(rows.iter().map(weights_spec).collect())),
            };
            let at_least = (*at_least != cost.reserve).then(|| hits_spec(*at_least));
            CostSpec { weights, at_least, ..of(CostFrom::ModelUsage, name) }
        }
    }
}

#[expect(clippy::cast_precision_loss, reason = "the largest weight is exact")]
fn weights_spec(row: &Weights) -> WeightsSpec {
    let number = |millionths: u64| {
        let fractional =
            Number::from_f64(millionths as f64 / MILLION).filter(|_| !millionths.is_multiple_of(Weights::ONE));
        fractional.unwrap_or_else(|| (millionths / Weights::ONE).into())
    };
    let unless_default = |millionths: u64| (millionths != row.input).then(|| number(millionths));
    WeightsSpec {
        model: Some(row.model.clone()).filter(|model| !model.is_empty()),
        input: number(row.input),
        output: number(row.output),
        cached: unless_default(row.cached),
        cache_write: unless_default(row.cache_write),
    }
}
