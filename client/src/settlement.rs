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
    /// It has each reserved unit, because nodes charge the reserved cost for one that a settlement does not name.
    costs: BTreeMap<String, u64>,
}

impl Usage {
    /// Nothing is counted yet.
    pub fn of(check: &Check) -> Self {
        Self { hits: None, costs: check.units().map(|unit| (unit.to_owned(), 0)).collect() }
    }

    /// The work never began, so the hits go back too.
    pub fn cancelled(check: &Check) -> Self {
        Self { hits: Some(0), ..Self::of(check) }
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

    /// The body of the settlement. Nodes before 0.4 refuse the field `costs`.
    pub fn body(&self) -> Value {
        match self.hits {
            _ if self.costs.is_empty() => json!({ "hits": self.hits() }),
            Some(hits) => json!({ "hits": hits, "costs": self.costs }),
            None => json!({ "costs": self.costs }),
        }
    }
}
