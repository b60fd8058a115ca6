//! What a request spends besides hits. Needs [`ACCOUNTS`](crate::base::level::ACCOUNTS).

use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// Amounts by unit, such as tokens or micro-dollars. Clones share them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Costs(Option<Arc<[(String, u64)]>>);

impl Costs {
    /// Maximum number of units in a request.
    pub const UNITS_MAX: usize = 8;
    /// Maximum size of a unit's name.
    pub const UNIT_BYTES_MAX: usize = 63;

    /// Whether it names no unit. A cost of 0 names one.
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    pub fn get(&self, unit: &str) -> Option<u64> {
        self.iter().find(|(name, _)| *name == unit).map(|(_, cost)| cost)
    }

    /// In the order of the units' names.
    pub fn iter(&self) -> impl Iterator<Item = (&str, u64)> {
        self.0.as_deref().unwrap_or_default().iter().map(|(unit, cost)| (unit.as_str(), *cost))
    }
}

/// The units must differ.
impl<Unit: Into<String>> FromIterator<(Unit, u64)> for Costs {
    fn from_iter<I: IntoIterator<Item = (Unit, u64)>>(costs: I) -> Self {
        let mut costs: Vec<_> = costs.into_iter().map(|(unit, cost)| (unit.into(), cost)).collect();
        costs.sort_unstable();
        Self((!costs.is_empty()).then(|| costs.into()))
    }
}
