//! What a reservation has used, and what the nodes charged for it. It sends nothing.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::Check;

/// What became of the hits of a reservation, or of its cost in one unit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Settlement {
    /// Hits that were used.
    pub charged: u64,
    /// Reserved hits that are available again.
    pub refunded: u64,
    /// Hits that were charged beyond a limit.
    pub overdrawn: u64,
}

/// What became of the hits and of each cost of a reservation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct SettlementByUnit {
    /// For the limits without a unit.
    #[serde(flatten)]
    pub hits: Settlement,
    /// For each unit of the reservation's limits.
    #[serde(default)]
    pub costs: BTreeMap<String, Settlement>,
    /// The units that none of its limits has. Their costs were not charged.
    #[serde(default)]
    pub unused_costs: Vec<String>,
}

/// What the holder of a reservation has counted.
#[derive(Debug, Default)]
pub(crate) struct Usage {
    /// `None` until hits are counted.
    hits: Option<u64>,
    /// Only the units that were counted.
    costs: BTreeMap<String, u64>,
    reserved_units: Vec<String>,
}

impl Usage {
    /// Nothing is counted yet.
    pub fn of(check: &Check) -> Self {
        Self { reserved_units: check.units().map(str::to_owned).collect(), ..Self::default() }
    }

    /// The work never began, so the hits go back too.
    pub fn cancelled(check: &Check) -> Self {
        Self { hits: Some(0), costs: zeros(check.units()), ..Self::of(check) }
    }

    /// Takes back [`cancelled`](Self::cancelled).
    pub fn begin(&mut self) {
        (self.hits, self.costs) = (None, BTreeMap::new());
    }

    pub fn add(&mut self, hits: u64) {
        self.hits = Some(self.hits().saturating_add(hits));
    }

    pub fn add_cost(&mut self, unit: &str, cost: u64) {
        self.costs.insert(unit.to_owned(), self.cost(unit).saturating_add(cost));
    }

    pub fn hits(&self) -> u64 {
        self.hits.unwrap_or(0)
    }

    pub fn cost(&self, unit: &str) -> u64 {
        self.costs.get(unit).copied().unwrap_or(0)
    }

    pub fn costs(&self) -> &BTreeMap<String, u64> {
        &self.costs
    }

    /// Whether all hits go back only because the holder has counted nothing.
    pub fn refunds_by_default(&self) -> bool {
        self.hits.is_none() && self.costs.is_empty() && self.reserved_units.is_empty()
    }

    /// The reserved units that stay charged, because only something else was counted.
    pub fn uncounted_units(&self) -> Vec<&str> {
        let has_counted = self.hits.is_some() || !self.costs.is_empty();
        let units = self.reserved_units.iter().map(String::as_str);
        units.filter(|unit| has_counted && !self.costs.contains_key(*unit)).collect()
    }

    /// The body of the settlement. Nodes charge as reserved what it does not name. Those before 0.4 refuse `costs`.
    pub fn body(&self) -> Value {
        match (self.hits, self.costs.is_empty()) {
            (Some(hits), true) => json!({ "hits": hits }),
            (Some(hits), false) => json!({ "hits": hits, "costs": self.costs }),
            (None, false) => json!({ "costs": self.costs }),
            (None, true) if self.reserved_units.is_empty() => json!({ "hits": 0 }),
            (None, true) => json!({ "costs": zeros(self.reserved_units.iter().map(String::as_str)) }),
        }
    }
}

fn zeros<'a>(units: impl Iterator<Item = &'a str>) -> BTreeMap<String, u64> {
    units.map(|unit| (unit.to_owned(), 0)).collect()
}
